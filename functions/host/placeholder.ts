/**
 * Takes the place of the host inside the node while the cluster has no function, which saves the
 * memory of a process. It publishes what a host without functions would, so that `deploy` knows
 * this machine's engines and waits for its host. It never runs a function or reads a request.
 */

import { setTimeout as pause } from 'node:timers/promises'
import type { Client } from '../../client/node.ts'
import { linkedSignal, onAbort } from '../../client/signals.ts'
import { type Access, accessOf, confirmAlways } from '../../hosting/access.ts'
import { FUNCTIONS_PREFIX } from '../../protocol/app-storage.ts'
import { decodeRecordText } from '../store/record.ts'
import { functionNames } from '../store/versions.ts'
import { findWorkerd } from '../workerd/binary.ts'
import { leaseOnceServed } from './majority.ts'
import { announce, HOSTS_PREFIX } from './presence.ts'
import { reportToNode } from './problems.ts'

export interface PlaceholderParts {
  /** Connects as an administrator. */
  readonly connect: () => Promise<Client>
  /** The URL of the shared port. */
  readonly url: string
  /** It is called when there is work for a host, and must call `retire`. */
  readonly needed: () => void
}

const RECONNECT_MS = 500
const FIRST_RETRY_MS = 20
const CLOSE_MS_MAX = 2000

export class Placeholder {
  /** Whether a linearizable read has shown that there is no function. */
  wasEmpty = false
  readonly #parts: PlaceholderParts
  readonly #retired = new AbortController()
  #lease: number | null = null

  constructor(parts: PlaceholderParts) {
    this.#parts = parts
    void this.#followAlways()
  }

  /**
   * Ends all writes. The published key stays until the host overwrites it, or a `deploy` in between
   * would not wait for this machine.
   */
  retire(): void {
    this.#retired.abort()
  }

  /** Also removes the published key, unless a host has taken it over. */
  async close(): Promise<void> {
    this.retire()
    const lease = this.#lease
    if (lease === null) return
    const revoked = this.#parts
      .connect()
      .then((client) => client.revokeLease(lease).finally(() => client.close()))
    await Promise.race([revoked.catch(() => {}), pause(CLOSE_MS_MAX)])
  }

  async #followAlways(): Promise<void> {
    // The first round ends at once if a new cluster draws its secret, and a `deploy` may follow.
    for (let waitMs = FIRST_RETRY_MS; !this.#retired.signal.aborted; waitMs *= 2) {
      const round = linkedSignal(this.#retired.signal)
      // `#follow` ends when the tokens are rotated, or when its lease ends. The next call publishes
      // the key anew.
      await this.#follow(round.signal).catch(() => {})
      round.abort()
      await pause(Math.min(waitMs, RECONNECT_MS))
    }
  }

  async #follow(signal: AbortSignal): Promise<void> {
    const client = await this.#parts.connect()
    if (signal.aborted) return client.close()
    onAbort(signal, () => client.close())
    const access = await accessOf(client)
    const searching = linkedSignal(signal)
    this.#searchOwnState(access, searching.signal).catch(() => {})
    await Promise.all([
      this.#standIn(access, searching, signal),
      confirmAlways(access, signal),
      reportToNode(access, () => ({ problem: null, functions: [] }), signal),
    ])
  }

  /**
   * Sites need no majority, so stale reads look for them until a majority answers. The reads are
   * repeated, because a node that has just started may still be applying its log.
   */
  async #searchOwnState(access: Access, signal: AbortSignal): Promise<void> {
    for (; ; await pause(RECONNECT_MS, null, { signal })) {
      const names = await functionNames(access, { consistency: 'stale' }).catch(() => [])
      if (names.length > 0) return this.#parts.needed()
    }
  }

  async #standIn(access: Access, searching: AbortController, signal: AbortSignal): Promise<void> {
    const { client } = access
    const lease = await leaseOnceServed(access, async () => {}, signal)
    this.#lease = lease.id
    if ((await functionNames(access)).length > 0) return this.#parts.needed()
    this.wasEmpty = true
    searching.abort()
    const { name: node } = await client.status()
    const hasWorkerd = typeof findWorkerd() === 'string'
    const { url } = this.#parts
    const presence = { node, url, hasWorkerd, functions: {} }
    const revision = await announce(access, presence, lease.id)
    // The watch would miss a function that was stored after the earlier listing and before that
    // revision, so list the functions again.
    if ((await functionNames(access)).length > 0) return this.#parts.needed()
    await Promise.all([lease.lost(), this.#watch(client, revision, signal)])
  }

  /**
   * Any change other than that of a host's key is part of a function or a request to the hosts, so
   * a host is needed.
   */
  async #watch(client: Client, revision: number, signal: AbortSignal): Promise<void> {
    for await (const { key } of client.watch(FUNCTIONS_PREFIX, { from: revision + 1, signal })) {
      if (!decodeRecordText(key).startsWith(HOSTS_PREFIX)) return this.#parts.needed()
    }
  }
}
