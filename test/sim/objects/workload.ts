/**
 * The requests of clients, made inside a node as a front end does. Every write has an ETag of its
 * own, by which a read knows its bytes.
 */

import type { Condition } from '../../../node/state/catalog/conditions.ts'
import { CHUNK_BYTES, type Extent, INLINE_BYTES_MAX } from '../../../node/state/catalog/records.ts'
import { Dice } from '../../../node/testing/dice.ts'
import { ObjectError } from '../../../objects/errors.ts'
import type { Caller } from '../../../objects/host.ts'
import { gather, type OpenObject } from '../../../objects/store.ts'
import { pause } from '../apps/app-context.ts'
import { SimFailure, wrong } from '../failure.ts'
import type { Operation } from '../history.ts'
import { checkLinearizable, explain } from '../linear/linearizable.ts'
import type { ObjectNode } from './object-node.ts'
import { chunksOf, type Download } from './oracle.ts'
import type { Site } from './site.ts'

export const ROOT: Caller = { rights: () => ({ read: [''], write: [''] }), isAdmin: () => true }
export const BUCKET = 'bucket'
const bucket = BUCKET
const attributes = { headers: [] }
/** The low keys are written often, and the high ones live through many faults. */
const KEYS = 24
/** The period of the data is prime, so that a chunk in the wrong place shows. */
const PERIOD = 65_521
const PATTERN = new Dice(1)
const DATA = Buffer.alloc(
  2 * CHUNK_BYTES + 2 * PERIOD,
  Uint8Array.from({ length: PERIOD }, () => PATTERN.next()),
)

type Request = (node: ObjectNode, key: string) => Promise<unknown>

export class Workload {
  /** Whether requests may fail. */
  hasFaults = false
  /** The machine whose requests may fail in any case. */
  excused: string | null = null
  readonly #site: Site
  readonly #dice: Dice
  readonly #history: Operation[] = []
  readonly #written = new Map<string, readonly Buffer[]>()
  readonly #requests: Readonly<Record<string, readonly [weight: number, Request]>> = {
    'inline put': [8, (node, key) => this.#put(node, key, this.#draw(0, INLINE_BYTES_MAX))],
    'put of one chunk': [24, (node, key) => this.#put(node, key, this.#drawChunk())],
    'put of several chunks': [
      1,
      (node, key) =>
        this.#put(node, key, this.#draw(CHUNK_BYTES, this.#dice.pick([1, 1, 2]) * CHUNK_BYTES + 2)),
    ],
    'conditional put': [10, (node, key) => this.#swap(node, key)],
    copy: [10, (node, key) => this.#copy(node, key)],
    'multipart upload': [6, (node, key) => this.#multipart(node, key)],
    delete: [8, (node, key) => this.#delete(node, key)],
    download: [10, (node, key) => this.#download(node, key, 0)],
    'slow download': [10, (node, key) => this.#download(node, key, 6000)],
  }
  readonly #weighted = Object.entries(this.#requests).flatMap(([what, [weight, request]]) =>
    Array.from({ length: weight }, () => ({ what, request })),
  )

  constructor(site: Site) {
    this.#site = site
    this.#dice = site.world.dice
  }

  createBucket(): void {
    this.start('bucket', ({ store }) => store.createBucket(ROOT, bucket, {}))
  }

  startAny(): void {
    const { what, request } = this.#dice.pick(this.#weighted)
    const key = this.#drawKey()
    this.start(what, (node) => request(node, key))
  }

  /** A put absorbs another object, as when the log of a database is merged. */
  startMove(): void {
    const from = this.#drawKey()
    const key = this.#drawKey()
    const data = this.#draw(1, 2 * INLINE_BYTES_MAX)
    this.start('move', async (node) => {
      const opened = await this.#openObject(node, from)
      opened?.close()
      if (opened === null || from === key) return
      const absorbs = [{ key: from, version: opened.object.version }]
      const content = { size: data.length, etag: this.#name([data]) }
      const payload = { ...content, bytes: slowly(data, 2000), digest: () => content }
      await this.#record({ op: 'cas', key: from, value: null, expected: opened.object.etag }, () =>
        this.#record({ op: 'put', key, value: content.etag }, () =>
          node.store.put(ROOT, { bucket, key, attributes, condition: {}, absorbs }, payload),
        ),
      )
    })
  }

  /** Writes an object that is not in the history, because a restore will forget it. */
  startForgotten(): void {
    const data = this.#drawChunk()
    const digest = () => ({ size: data.length, etag: 'forgotten' })
    const request = { bucket, key: `forgotten/${this.#dice.hex(8)}`, attributes, condition: {} }
    this.start('put after the backup', ({ store }) =>
      store.put(ROOT, request, { size: null, bytes: [data], digest }),
    )
  }

  readAll(): void {
    for (let at = 1; at <= KEYS; at++)
      this.start('download', (node) => this.#download(node, `k${at}`, 0))
  }

  /** Runs a request at any member. */
  start(what: string, request: (node: ObjectNode) => Promise<unknown>): void {
    const { nodes, world } = this.#site
    if (nodes.length === 0) return
    const node = this.#dice.pick(nodes)
    // A copy or a move fails whenever another request replaces its source.
    const mayFail = this.hasFaults || ['copy', 'move'].includes(what) || node.name === this.excused
    const failed = (error: unknown): void => {
      if (!(error instanceof ObjectError)) return world.failed(error)
      world.tell(() => `${node.name}: a ${what} fails: ${error.message}`)
      world.count(`refused: ${error.code}`)
      if (!mayFail)
        world.failed(
          new SimFailure(
            'liveness',
            'healthy',
            `a ${what} fails without a fault: ${error.message}`,
          ),
        )
    }
    node.launch(what, () => request(node).then(() => world.count(what), failed))
  }

  checkHistory(): void {
    const result = checkLinearizable(this.#history)
    if (result.ok === false) wrong('linearizable', explain(result))
    if (result.ok === true) this.#site.world.count('a history is linearizable')
  }

  #put(node: ObjectNode, key: string, data: Buffer, expected?: string | null): Promise<void> {
    const dice = this.#dice
    const etag = this.#name([data])
    let condition: Condition = {}
    if (expected !== undefined)
      condition = expected === null ? { noneMatch: ['*'] } : { match: [expected] }
    const payload = {
      size: dice.below(4) === 0 ? null : data.length,
      bytes: slowly(data, dice.magnitude(1, 4000)),
      digest: () => ({ size: data.length, etag }),
    }
    return this.#record(
      { op: expected === undefined ? 'put' : 'cas', key, value: etag, expected: expected ?? null },
      () => node.store.put(ROOT, { bucket, key, attributes, condition }, payload),
    )
  }

  async #swap(node: ObjectNode, key: string): Promise<void> {
    const opened = await this.#openObject(node, key)
    opened?.close()
    await this.#put(node, key, this.#draw(1, 2 * INLINE_BYTES_MAX), opened?.object.etag ?? null)
  }

  async #copy(node: ObjectNode, key: string): Promise<void> {
    const from = this.#drawKey()
    const opened = await this.#openObject(node, from)
    if (opened === null) return
    opened.close()
    const { object } = opened
    const etag = this.#name(this.#written.get(object.etag) ?? [])
    const source = { bucket, key: from, version: object.version }
    await pause(this.#dice.magnitude(1, 3000))
    await this.#record({ op: 'put', key, value: etag }, () =>
      node.store.copy(
        ROOT,
        { bucket, key, attributes, condition: {}, source },
        { ...object, etag },
      ),
    )
  }

  /**
   * It may replace a part, leave one out, or abort. After a failure its parts stay, as they do
   * until an upload expires.
   */
  async #multipart({ store, host }: ObjectNode, key: string): Promise<void> {
    const dice = this.#dice
    const path = { bucket, key, upload: host.randomId() }
    const nowMs = store.timestamp()
    const summary = { createdMs: nowMs, activeMs: nowMs }
    await store.change(ROOT, { type: 'createUpload', ...path, summary, attributes })
    const parts = new Map<number, Extent & { readonly data: Buffer }>()
    for (let left = dice.between(1, 6); left > 0; left--) {
      const number = dice.between(1, 6)
      const data = this.#drawChunk()
      const content = { size: data.length, etag: 'part', modifiedMs: nowMs }
      await store.transfers.write(path, [data], async ({ blob }) => {
        // A busy node may take a while between the last chunk and the commit.
        await pause(dice.magnitude(1, 8000))
        await store.change(ROOT, { type: 'putPart', ...path, number, content, blob })
        parts.set(number, { blob: blob.id, size: data.length, data })
      })
    }
    if (dice.below(5) === 0) return store.change(ROOT, { type: 'abortUpload', ...path })
    const kept = [...parts.values()].slice(parts.size > 1 ? dice.below(2) : 0)
    const etag = this.#name(kept.map(({ data }) => data))
    const extents = kept.map(({ blob, size }) => ({ blob, size }))
    const content = {
      size: extents.reduce((sum, { size }) => sum + size, 0),
      etag,
      modifiedMs: nowMs,
    }
    await this.#record({ op: 'put', key, value: etag }, () =>
      store.change(ROOT, { type: 'completeUpload', ...path, content, extents, condition: {} }),
    )
  }

  #delete({ store }: ObjectNode, key: string): Promise<void> {
    return this.#record({ op: 'delete', key, value: null }, () =>
      store.change(ROOT, { type: 'delete', bucket, objects: [{ key, condition: {} }] }),
    )
  }

  /** A slow download reads its object in two ranges, and waits before each. */
  async #download(node: ObjectNode, key: string, waitMsMax: number): Promise<void> {
    const { oracle, world } = this.#site
    const download: Download = {
      node: node.name,
      chunks: [],
      isExcused: false,
      isRunning: () => node.app.isAlive,
    }
    oracle.downloads.add(download)
    oracle.checkDownload(download)
    let opened: OpenObject | null = null
    try {
      opened = await this.#openObject(node, key)
      if (opened === null) return
      const { etag, size, extents } = opened.object
      download.chunks = chunksOf(extents)
      const middle = waitMsMax === 0 ? size : this.#dice.between(0, size)
      const pieces: Buffer[] = []
      for (const range of [
        { start: 0, end: middle },
        { start: middle, end: size },
      ]) {
        await pause(this.#dice.between(0, waitMsMax))
        pieces.push(await gather(opened.read(range)))
      }
      if (!Buffer.concat(pieces).equals(Buffer.concat(this.#written.get(etag) ?? [])))
        wrong('whole', `${node.name} has read other bytes of ${key} than write ${etag} has stored`)
      if (extents.length > 0 && oracle.catalog?.summary(bucket, key)?.etag !== etag)
        world.count('a download outlives its object')
    } finally {
      oracle.downloads.delete(download)
      opened?.close()
    }
  }

  async #openObject({ store }: ObjectNode, key: string): Promise<OpenObject | null> {
    const { timeline } = this.#site.world
    const callUs = timeline.nowUs
    const opened = await store.open(ROOT, { bucket, key }).catch((error: ObjectError) => {
      if (error.code === 'NoSuchKey') return null
      throw error
    })
    this.#history.push({
      ...{ client: 0, op: 'get', key, value: null, expected: null, status: 'ok' },
      ...{ callUs, returnUs: timeline.nowUs, output: opened?.object.etag ?? null },
    })
    return opened
  }

  /** A write stays unknown in the history unless it is acknowledged, or its condition fails. */
  async #record(
    what: Pick<Operation, 'op' | 'key' | 'value'> & Partial<Operation>,
    write: () => Promise<unknown>,
  ): Promise<void> {
    const { timeline, tell, count } = this.#site.world
    const called = { client: 0, expected: null, output: null, callUs: timeline.nowUs, ...what }
    const at = this.#history.push({ ...called, returnUs: null, status: 'unknown' }) - 1
    const status = await write().then(
      () => 'ok' as const,
      (error: ObjectError) => {
        if (what.op !== 'cas' || !['PreconditionFailed', 'NoSuchKey'].includes(error.code))
          throw error
        count('a condition fails')
        return 'fail' as const
      },
    )
    tell(() => `${what.op} ${what.key} ${what.value}: ${status}`)
    this.#history[at] = { ...called, returnUs: timeline.nowUs, status }
  }

  /** Returns a new ETag for this data. */
  #name(data: readonly Buffer[]): string {
    const etag = `w${this.#written.size}`
    this.#written.set(etag, data)
    return etag
  }

  #drawKey(): string {
    return `k${this.#dice.magnitude(1, KEYS)}`
  }

  #drawChunk(): Buffer {
    return this.#draw(INLINE_BYTES_MAX + 1, INLINE_BYTES_MAX + 1000)
  }

  /** Returns data of the smallest size, the largest, or one between them. */
  #draw(bytesMin: number, bytesMax: number): Buffer {
    const dice = this.#dice
    const start = dice.below(PERIOD)
    return DATA.subarray(
      start,
      start + dice.pick([bytesMin, bytesMax, dice.between(bytesMin, bytesMax)]),
    )
  }
}

/**
 * Holds the last byte back, so that the earlier chunks lie on the disks while the blob is pending.
 */
async function* slowly(data: Buffer, waitMs: number): AsyncGenerator<Uint8Array> {
  yield data.subarray(0, -1)
  await pause(waitMs)
  yield data.subarray(-1)
}
