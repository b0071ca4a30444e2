/**
 * The cluster of a simulated volume: the real client, gateway and state machine for the keys, and a
 * map for the bucket. It runs one request at a time, and checks what each one has changed.
 */

import { EventEmitter, once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import * as assert from 'uvu/assert'
import type { Client } from '../../../client/client.ts'
import type { Dice } from '../../../node/testing/dice.ts'
import { decodeMessage, encodeMessage } from '../../../protocol/objects.ts'
import type { KvItem } from '../../../protocol/protocol.ts'
import { decodeManifest } from '../../../volumes/log/manifest.ts'
import { decodeEntry, VolumeStore } from '../../../volumes/store.ts'

const NAME = 'sim'
/** A pause that waits for the primary ends after this time, because there may be none. */
const PAUSE_MS_MAX = 400

export class InjectedFault extends Error {}

/** One run of `raft-p2p run` on a machine. */
export interface Process {
  readonly stop: AbortController
  /** The lease that it was granted last. */
  lease?: number
  /** It is no longer the primary, and has not been told. */
  isDeposed?: boolean
  pause?: Promise<unknown>
}

export interface ClusterEvents {
  /** No request runs until its promise resolves. */
  newBase(): Promise<void>
  count(what: string): void
  fail(error: unknown): void
}

type Request = () => Promise<unknown>

export class Cluster {
  /** Its requests have no faults, and do not wait for those of the machines. */
  readonly store: VolumeStore
  readonly #client: Client
  readonly #dice: Dice
  readonly #events: ClusterEvents
  readonly #bucket = new Map<string, Uint8Array>()
  #keys = new Map<string, KvItem>()
  #baseFiles: string[] = []
  #last: Promise<unknown> = Promise.resolve()
  readonly #late: Promise<unknown>[] = []
  /** Emits `step` at each transaction of a primary, and `base` at each new base. */
  readonly #progress = new EventEmitter().setMaxListeners(0)
  #lastSequence = 0
  /** The files that keys name, and one of them that is lost. The primary then lives on. */
  #named: string[] = []
  #lost: string | null = null
  /** The leases of the primaries that were killed or deposed. */
  readonly #doomed = new Set<number | undefined>()

  constructor(client: Client, dice: Dice, events: ClusterEvents) {
    this.#client = client
    this.#dice = dice
    this.#events = events
    this.store = this.#storeWith((_name, request) => request())
  }

  storeOf(process: Process): VolumeStore {
    return this.#storeWith((name, request) => this.#send(process, name, request))
  }

  /** Ends the process's lease, as the cluster does some time after the process is gone. */
  async expire({ lease }: Process): Promise<void> {
    await this.#inTurn(() => this.#revoke(lease))
  }

  /** `lease` is that of a primary that has the whole log. */
  mayLoseFile(lease: number): void {
    if (this.#dice.below(25) !== 0) return
    void this.#inTurn(async () => {
      if (this.#lost !== null || this.#doomed.has(lease)) return
      if (this.#item('primary')?.lease !== lease) return
      if (this.#named.length === 0) return
      this.#lost = this.#dice.pick(this.#named)
      this.#bucket.delete(this.#lost)
    })
  }

  async settle(): Promise<void> {
    await Promise.all(this.#late)
  }

  #storeWith(send: (name: string, request: Request) => Promise<unknown>): VolumeStore {
    const client = this.#client
    const bucket = this.#bucket
    async function* each(name: string, items: AsyncIterable<unknown> | Iterable<unknown>) {
      for await (const item of items) yield await send(name, async () => item)
    }
    const files = {
      async *list() {
        yield* (await send('inventory', async () =>
          [...bucket.keys()].map((key) => ({ key })),
        )) as object[]
      },
      put: (_: string, key: string, bytes: Uint8Array) =>
        send('put', async () => bucket.set(key, Uint8Array.from(bytes))),
      get: (_: string, key: string) =>
        send('get', async () => {
          const bytes = bucket.get(key)
          return bytes === undefined ? null : { bytes: async () => bytes.slice() }
        }),
    }
    const admin = (_: string, request: Uint8Array) => {
      const { type, keys } = decodeMessage(request).head as { type: string; keys: string[] }
      if (type === 'check')
        return send('check', async () => encodeMessage({ damaged: [], next: null }))
      return send(type === 'list' ? 'files' : 'delete', async () => {
        if (type === 'list')
          return encodeMessage({
            files: [...bucket.keys()].map((key) => ({ key, version: 1 })),
            next: null,
          })
        for (const key of keys) bucket.delete(key)
        return encodeMessage({})
      })
    }
    const overrides: Partial<Record<keyof Client, unknown>> = {
      files,
      admin,
      watch: (...args: Parameters<Client['watch']>) => each('watch', client.watch(...args)),
      listBytes: (...args: Parameters<Client['listBytes']>) => ({
        // biome-ignore lint/suspicious/noThenProperty: a listing is awaited for its first page.
        then: (resolve: () => void, reject: () => void) =>
          send('list', async () => client.listBytes(...args)).then(resolve, reject),
        [Symbol.asyncIterator]: () => each('item', client.listBytes(...args)),
      }),
    }
    const get = (_: Client, name: keyof Client & string): unknown =>
      overrides[name] ??
      ((...args: unknown[]) => send(name, () => Reflect.apply(client[name] as never, client, args)))
    return new VolumeStore(new Proxy(client, { get }), NAME)
  }

  async #send(process: Process, name: string, request: Request): Promise<unknown> {
    const dice = this.#dice
    const { signal } = process.stop
    const apply = (): Promise<unknown> => this.#inTurn(() => this.#apply(process, name, request))
    // A renewal would tell a deposed primary the truth.
    if (name === 'keepLease') return
    if (name.endsWith('Lease') || name === 'item') return apply()
    const lagOdds = name === 'list' ? 5 : 40
    if (!this.#isPrimary(process) && dice.below(lagOdds) === 0) await this.#pause('base')
    else if (dice.below(10) === 0) await sleep(dice.magnitude(1, 20))
    // A primary that lists the bucket is about to delete files.
    await this.#strike(process, name === 'files' ? 6 : 80)
    await process.pause
    signal.throwIfAborted()
    const fault = name === 'watch' ? undefined : ['lost', 'late', 'unanswered'][dice.below(60)]
    if (fault === 'late')
      this.#late.push(this.#pause('step', dice.between(1, 3)).then(apply).catch(ignore))
    const result = fault === 'lost' || fault === 'late' ? null : await apply()
    await this.#strike(process, 80)
    signal.throwIfAborted()
    if (fault === undefined) return result
    this.#events.count(`${fault} request`)
    throw new InjectedFault(`the request is ${fault}`)
  }

  /** Kills or deposes a primary in one of `odds` calls. A replica is killed less often. */
  async #strike(process: Process, odds: number): Promise<void> {
    const dice = this.#dice
    const isPrimary = this.#isPrimary(process)
    if (dice.below(isPrimary ? odds : 400) !== 0) return
    if (isPrimary && this.#lost !== null) return
    this.#doomed.add(process.lease)
    if (!isPrimary || dice.below(3) === 0) {
      this.#events.count(isPrimary ? 'killed primary' : 'killed replica')
      return process.stop.abort(new InjectedFault('the process is killed'))
    }
    this.#events.count('deposed primary')
    process.isDeposed = true
    await this.#inTurn(async () => {
      // An ended lease fails a transaction by itself. After a mere delete, only the term does.
      const isLeaseKept = dice.below(2) === 0
      if (isLeaseKept) await this.#client.delete(this.store.keys.primary)
      await this.#revoke(isLeaseKept ? undefined : process.lease)
      if (dice.below(3) > 0) process.pause = this.#pause('base')
    })
  }

  async #pause(event: 'step' | 'base', count = 1): Promise<void> {
    for (let left = count; left > 0; left--)
      await Promise.race([once(this.#progress, event), sleep(PAUSE_MS_MAX)])
  }

  #isPrimary({ lease }: Process): boolean {
    return lease !== undefined && lease === this.#item('primary')?.lease
  }

  async #apply(process: Process, name: string, request: Request): Promise<unknown> {
    const result = await request()
    if (name === 'grantLease') process.lease = (result as { lease: number }).lease
    if (name === 'delete') this.#events.count('removed files')
    if (name === 'revokeLease') await this.#readKeys()
    if (name === 'txn' || name === 'delete') await this.#check(process).catch(this.#events.fail)
    return result
  }

  async #check(process: Process): Promise<void> {
    const revisions = (): string => `${[...this.#keys].map(([key, one]) => key + one.revision)}`
    const before = { revisions: revisions(), base: this.#text('base'), step: this.#text('step') }
    const wasPrimary = this.#isPrimary(process)
    await this.#readKeys()
    const isChanged = revisions() !== before.revisions
    const isNewBase = this.#text('base') !== before.base
    if (isChanged) assert.ok(this.#isPrimary(process), 'only the primary changes keys')
    if (isChanged && wasPrimary)
      assert.is(+this.#text('step'), +before.step + 1, 'transactions apply once, and in order')
    if (isNewBase) {
      const { file } = JSON.parse(this.#text('base'))
      const { packs } = await decodeManifest(this.#bucket.get(file) as Uint8Array)
      if (packs.some(([name]) => name.startsWith('log/')))
        this.#events.count('base that points into the log')
      this.#baseFiles = [file, ...packs.map(([name]) => name)]
    }
    const entries = [...this.#keys]
      .filter(([key]) => key.startsWith(this.store.keys.log))
      .map(([, item]) => decodeEntry(item))
    const { sequence = 0 } = entries.at(-1) ?? {}
    assert.ok(sequence <= this.#lastSequence + 1, 'the log has no gap')
    this.#lastSequence = Math.max(this.#lastSequence, sequence)
    const logFiles = entries.flatMap((entry) => ('file' in entry ? entry.file : []))
    this.#named = [...this.#baseFiles, ...logFiles]
    if (this.#lost !== null && !this.#named.includes(this.#lost)) {
      this.#events.count('repaired loss')
      this.#lost = null
    }
    const missing = this.#named.filter((file) => file !== this.#lost && !this.#bucket.has(file))
    assert.equal(missing, [], 'each file that a key names exists')
    if (isNewBase && this.#lost === null) await this.#events.newBase()
    if (isChanged) this.#progress.emit(isNewBase ? 'base' : 'step')
  }

  async #revoke(lease: number | undefined): Promise<void> {
    if (lease !== undefined) await this.#client.revokeLease(lease).catch(ignore)
    await this.#readKeys()
  }

  async #readKeys(): Promise<void> {
    const keys = new Map<string, KvItem>()
    for await (const item of this.#client.listBytes(this.store.prefix))
      keys.set(`${Buffer.from(item.key)}`, item)
    this.#keys = keys
  }

  #item(key: keyof VolumeStore['keys']): KvItem | undefined {
    return this.#keys.get(this.store.keys[key])
  }

  #text(key: keyof VolumeStore['keys']): string {
    return `${Buffer.from(this.#item(key)?.value ?? [])}`
  }

  #inTurn(request: Request): Promise<unknown> {
    const result = this.#last.then(request)
    this.#last = result.catch(ignore)
    return result
  }
}

function ignore(): void {}
