/**
 * The clients of the soak. Some write each key once, and copy, read and delete such keys. Others
 * race with conditional writes on one key.
 */
import { createCipheriv, hash } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { Random } from '../../../node/raft/random.ts'
import { CHUNK_BYTES, INLINE_BYTES_MAX } from '../../../node/state/catalog/records.ts'
import type { SoakBucket, Target, Version } from './soak-bucket.ts'

const PART_BYTES_MIN = 5 * 1024 * 1024
const PAUSE_MS = 100
/** The racers then move to a new key, which bounds the checker's search. */
const RACES_PER_KEY = 12

export function pick<T>(random: Random, items: readonly T[]): T {
  return items[random.below(items.length)] as T
}

export class Workload {
  /** Rejects at the first wrong answer, and resolves after `stop`. */
  readonly ended: Promise<unknown>
  /** Counts the acknowledged writes. */
  written = 0
  hasEnded = false
  readonly #bucket: SoakBucket
  readonly #endpoints: readonly string[]
  readonly #seed: number
  readonly #bytesMax: number
  /** The keys that were written once and may exist, with their sizes. */
  readonly #sizes = new Map<string, number>()
  /** Those of them that a read has found. */
  readonly #sources = new Map<string, Version>()
  #count = 0
  #races = 0
  #isPaused = false
  #isStopped = false

  /** The clients delete objects while they have more than `bytesMax`. */
  constructor(bucket: SoakBucket, endpoints: readonly string[], seed: number, bytesMax: number) {
    this.#bucket = bucket
    this.#endpoints = endpoints
    this.#seed = seed
    this.#bytesMax = bytesMax
    const steps = [this.#write, this.#write, this.#read, this.#race, this.#race]
    const loop = async (step: (random: Random) => Promise<void>, client: number): Promise<void> => {
      const random = new Random(seed * 100 + client)
      while (!this.#isStopped) {
        if (!this.#isPaused) await step.call(this, random)
        await sleep(PAUSE_MS)
      }
    }
    this.ended = Promise.all(steps.map(loop)).then(() => {
      this.hasEnded = true
    })
  }

  /** Begins no request until `work` has ended. */
  async pausedFor<T>(work: () => Promise<T>): Promise<T> {
    this.#isPaused = true
    const result = await work()
    this.#isPaused = false
    return result
  }

  stop(): void {
    this.#isStopped = true
  }

  async #write(random: Random): Promise<void> {
    const endpoint = pick(random, this.#endpoints)
    if ([...this.#sizes.values()].reduce((sum, size) => sum + size, 0) > this.#bytesMax) {
      const key = pick(random, [...this.#sizes.keys()])
      if (!(await this.#bucket.delete({ endpoint, key }))) return
      this.#sizes.delete(key)
      this.#sources.delete(key)
      return
    }
    const key = `once/${this.#count++}`
    this.#sizes.set(key, await this.#store(random, { endpoint, key }, 2.5 * CHUNK_BYTES))
  }

  async #read(random: Random): Promise<void> {
    if (this.#sizes.size === 0) return
    const key = pick(random, [...this.#sizes.keys()])
    const version = await this.#bucket.get({ endpoint: pick(random, this.#endpoints), key })
    if (version && this.#sizes.has(key)) this.#sources.set(key, version)
  }

  /** Reads the key, and then lets three writers through any nodes rely on what was read. */
  async #race(random: Random): Promise<void> {
    const key = `raced/${Math.floor(this.#races++ / RACES_PER_KEY)}`
    const target = (): Target => ({ endpoint: pick(random, this.#endpoints), key })
    const version = await this.#bucket.get(target())
    if (version === undefined) return
    if (random.below(8) === 0) return void (await this.#bucket.delete(target()))
    const expected = version?.etag ?? null
    const racers = [0, 1, 2].map(() => this.#store(random, { ...target(), expected }, 100_000))
    await Promise.all(racers)
  }

  /** Writes the key in one of the four ways, and returns the size. */
  async #store(random: Random, target: Target, sizeMax: number): Promise<number> {
    const way = random.below(10)
    const counted = async (write: Promise<boolean>, size: number): Promise<number> => {
      if (await write) this.written++
      return size
    }
    if (way < 2 && this.#sources.size > 0) {
      const [source, version] = pick(random, [...this.#sources])
      if (version.size <= 2 * sizeMax)
        return counted(this.#bucket.copy(target, source, version), version.size)
    }
    const body = this.#bytes(random, way < 6 ? INLINE_BYTES_MAX : sizeMax)
    if (way < 9) return counted(this.#bucket.put(target, body), body.length)
    const parts = sizeMax < PART_BYTES_MIN ? [body] : [this.#unique(PART_BYTES_MIN), body]
    return counted(
      this.#bucket.putParts(target, parts, () => pick(random, this.#endpoints)),
      parts.reduce((sum, { length }) => sum + length, 0),
    )
  }

  /** Sizes are multiples of 16, so that no chunk is short enough to equal another by chance. */
  #bytes(random: Random, sizeMax: number): Buffer {
    return this.#unique(16 * (1 + random.below(Math.floor(sizeMax / 16))))
  }

  #unique(size: number): Buffer {
    const key = hash('sha256', `${this.#seed} ${this.#count++}`, 'buffer')
    return createCipheriv('aes-256-ctr', key, Buffer.alloc(16)).update(Buffer.alloc(size))
  }
}
