/**
 * Runs the functions of the cluster on this machine: one process each, always of the newest version. It is a program beside the node and uses the
 * client library alone, so that what functions do cannot hold up heartbeats.
 */

import { once } from 'node:events'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { hostname } from 'node:os'
import { setTimeout as pause } from 'node:timers/promises'
import type { Client, WatchEvent } from '../../client/node.ts'
import { linkedSignal } from '../../client/signals.ts'
import { type Access, accessOf, confirmAccess, grantLease, keepLease } from './access.ts'
import { DeployedFunction, type FunctionParts } from './deployed-function.ts'
import { FunctionLogs, READERS_PREFIX } from './logs.ts'
import { announce, type Presence } from './presence.ts'
import { FUNCTIONS_PREFIX, keyOf, nameIn, openRecord, sealRecord, textOf } from './record.ts'
import { functionNames } from './versions.ts'

export interface HostParts extends FunctionParts {
  /** As an administrator. After `token rotate` only a new connection has that role. */
  readonly connect: () => Promise<Client>
}

/** How soon a renewal of the tokens is noticed. */
const TOKENS_MS = 2000
const RECONNECT_MS = 500
const CLOSE_MS_MAX = 2000
/** So long after the start, a request waits until the host knows the functions. */
const LOAD_MS_MAX = 10_000
const PORT_DEFAULT = 7790

export class FunctionHost {
  readonly #parts: HostParts
  readonly #functions = new Map<string, DeployedFunction>()
  readonly #logs = new FunctionLogs()
  readonly #server: Server
  readonly #stop = new AbortController()
  #client: Client | null = null
  #lease: number | null = null
  #markLoaded = (): void => {}
  readonly #loaded = new Promise<void>((resolve) => {
    this.#markLoaded = resolve
    setTimeout(resolve, LOAD_MS_MAX).unref()
  })

  constructor(parts: HostParts) {
    this.#parts = parts
    this.#server = createServer((request, response) => {
      this.#answer(request, response).catch((error: Error) => {
        if (response.headersSent) response.destroy()
        else response.writeHead(502).end(`${error.message}\n`)
      })
    })
  }

  /** Resolves with its URL when it listens. Port null: the default one, or any if that is in use. */
  async start({
    host,
    port,
  }: {
    readonly host: string
    readonly port: number | null
  }): Promise<string> {
    const { client } = await this.#connect()
    const { name: node } = await client.status()
    const listen = (at: number) =>
      once(this.#server.listen({ port: at, host, exclusive: true }), 'listening')
    await (port === null ? listen(PORT_DEFAULT).catch(() => listen(0)) : listen(port))
    const shown = host === '0.0.0.0' || host === '::' ? hostname() : host
    const taken = (this.#server.address() as AddressInfo).port
    const url = `http://${shown.includes(':') ? `[${shown}]` : shown}:${taken}`
    void this.#followAlways({ node, url })
    return url
  }

  async close(): Promise<void> {
    this.#stop.abort()
    const closed = new Promise((resolve) => this.#server.close(resolve))
    this.#server.closeIdleConnections()
    const ended = [...this.#functions.values()].map((one) => one.end())
    const gone = this.#lease === null ? null : this.#client?.revokeLease(this.#lease)
    await Promise.race([Promise.allSettled([closed, gone, ...ended]), pause(CLOSE_MS_MAX)])
    this.#server.closeAllConnections()
    this.#client?.close()
  }

  /** `/fn/hello/...` is a request to the function `hello`. */
  async #answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const name = /^\/fn\/([^/?]+)/.exec(request.url ?? '')?.[1] ?? ''
    await this.#loaded
    const found = this.#functions.get(name)
    if (found === undefined) {
      response.writeHead(404).end('there is no function at this path\n')
      return
    }
    await (await found.process()).answer(request, response)
  }

  async #connect(): Promise<Access> {
    const client = await this.#parts.connect()
    this.#client?.close()
    this.#client = client
    return accessOf(client)
  }

  /** One round for each connection. The functions go on answering between two rounds. */
  async #followAlways(presence: Presence): Promise<void> {
    while (!this.#stop.signal.aborted) {
      const round = linkedSignal(this.#stop.signal)
      const { signal } = round
      try {
        const access = await this.#connect()
        await this.#signAnew(access)
        this.#lease = await grantLease(access.client)
        await Promise.all([
          this.#follow(access, presence, this.#lease, signal),
          keepLease(access.client, this.#lease, signal),
          confirmAlways(access, signal),
        ])
      } catch (error) {
        if (!signal.aborted)
          this.#parts.log('functions', `connecting again: ${(error as Error).message}`)
      }
      round.abort()
      this.#logs.dropReaders()
      await pause(RECONNECT_MS)
    }
  }

  /** After a renewal of the tokens. It signs only what this host accepted before the renewal. */
  async #signAnew({ client, adminToken }: Access): Promise<void> {
    for (const { deployment } of this.#functions.values()) {
      const { record, revision, access } = deployment
      if (access.adminToken === adminToken) continue
      await client.cas(keyOf(record.name), { revision }, sealRecord(record, adminToken))
    }
  }

  async #follow(
    access: Access,
    presence: Presence,
    lease: number,
    signal: AbortSignal,
  ): Promise<void> {
    const { client } = access
    const revision = await announce(access, presence, lease)
    for (const name of new Set([...this.#functions.keys(), ...(await functionNames(access))])) {
      await this.#load(name, access, signal)
    }
    this.#markLoaded()
    await Promise.all([
      each(client.watch(FUNCTIONS_PREFIX, { from: revision + 1, signal }), async ({ key }) => {
        const name = nameIn(textOf(key))
        if (name !== null) await this.#load(name, access, signal)
      }),
      each(client.watch(READERS_PREFIX, { initial: true, signal }), (event) => {
        this.#logs.changed(event, access, presence.node)
      }),
    ])
  }

  /** Starts, replaces or ends the function, as its key says now. */
  async #load(name: string, access: Access, signal: AbortSignal): Promise<void> {
    const item = await access.client.getItem(keyOf(name))
    await confirmAccess(access)
    signal.throwIfAborted()
    const record = item && openRecord(name, textOf(item.value), access.adminToken)
    const present = this.#functions.get(name)
    if (item === null || record === null) {
      if (item !== null) this.#parts.log(name, 'not run: no administrator has signed this version')
      void present?.end()
      this.#functions.delete(name)
      this.#logs.forget(name)
      return
    }
    const deployment = { record, revision: item.revision, access }
    const before = present?.deployment
    if (before?.revision === item.revision && before.access === access) return
    if (present !== undefined) return present.renew(deployment)
    const log = (of: string, line: string): void => {
      this.#parts.log(of, line)
      this.#logs.add(of, line)
    }
    this.#functions.set(name, new DeployedFunction(deployment, { ...this.#parts, log }))
  }
}

async function confirmAlways(access: Access, signal: AbortSignal): Promise<never> {
  for (;;) {
    await pause(TOKENS_MS, null, { signal })
    await confirmAccess(access)
  }
}

async function each(
  events: AsyncIterable<WatchEvent>,
  take: (event: WatchEvent) => unknown,
): Promise<void> {
  for await (const event of events) await take(event)
}
