/**
 * A Host for one node with no log: a change is applied at once. Its clocks move only in `run`, or
 * when a test sets the wall clock.
 */

import { Readable } from 'node:stream'
import { FEATURE_LEVEL } from '../../../node/members/feature-level.ts'
import type { Catalog } from '../../../node/state/catalog/catalog.ts'
import { type Change, decodeOutcomes, encodeChange } from '../../../node/state/catalog/changes.ts'
import { KvMachine } from '../../../node/state/kv/kv.ts'
import { Dice } from '../../../node/testing/dice.ts'
import { Timeline } from '../../../node/testing/timeline.ts'
import type { ChunkDisk, ClusterView, Host, HostSettings } from '../../../objects/host.ts'
import { ID_DIGITS } from '../../../protocol/object-names.ts'
import { absent, edited, namesIn } from '../../sim/objects/cached-files.ts'

export class FakeHost implements Host {
  machine = new KvMachine()
  readonly files = new Map<string, Uint8Array>()
  readonly warnings: string[] = []
  /** Each successful read and write of a file. */
  readonly accesses: { readonly atMs: number; readonly bytes: number }[] = []
  cluster: ClusterView = {
    self: 1,
    isLeader: true,
    members: [{ memberId: 1, isReachable: true }],
  }
  limits: HostSettings = {
    awayMs: 600_000,
    goneMs: 86_400_000,
    initial: {},
    restorePoints: null,
    pointsPercent: 50,
    shareBytes: 2 ** 20,
    stateBytesMax: 2 ** 22,
    repairBytesPerSecond: 2 ** 20,
    scrubIntervalMs: 2 ** 40,
  }
  wallMs = 0
  notes: Host['notes'] = { scrubbed: undefined }
  room = { freeBytes: 2 ** 30, isCramped: false, isLogFull: false }
  /** It runs once, between the next write's decision and its place in the log. */
  beforeWrite: (() => void) | null = null
  ask: Host['ask'] = () => Promise.reject(new Error('no other member answers'))
  tell: Host['tell'] = (member, question) => this.ask(member, question)
  readonly #level: number
  readonly #timeline = new Timeline()
  readonly #dice = new Dice(1)

  readonly disk: ChunkDisk = {
    write: async (path, pieces) => void this.files.set(path, this.#accessed(Buffer.concat(pieces))),
    edit: async (path, edit) => {
      this.files.set(path, edited(this.files.get(path) ?? absent(path), edit))
    },
    read: async (path, range) =>
      this.#accessed((this.files.get(path) ?? absent(path)).subarray(range?.start, range?.end)),
    remove: async (path) => void this.files.delete(path),
    list: async (folder) => namesIn(this.files.keys(), folder),
    path: '/chunks',
    check: async () => ({ sizeBytes: 0, roomBytes: 2 ** 50 }),
    accept: async () => {},
  }

  constructor(level = FEATURE_LEVEL) {
    this.#level = level
    this.machine.useLevel(level)
  }

  get catalog(): Catalog {
    return this.machine.catalog as Catalog
  }

  /** Applies a change, and throws unless it is done. */
  change(change: Change, inline?: Uint8Array): void {
    const [outcome] = decodeOutcomes(this.machine.apply(encodeChange(change, inline)))
    if (outcome !== 'done') throw new Error(`${change.type} is refused: ${outcome}`)
  }

  /** Replaces the state by what a snapshot of it restores. */
  restart(): void {
    const restorer = this.machine.restorer()
    for (const piece of this.machine.pieces()) restorer.write(piece)
    this.machine = restorer.finish()
    this.machine.useLevel(this.#level)
  }

  /** Lets this much time pass on the monotonic clock. */
  async run(ms: number): Promise<void> {
    let isOver = false
    this.#timeline.after(1000 * ms, () => {
      isOver = true
    })
    do await new Promise((resolve) => setImmediate(resolve))
    while (!isOver && this.#timeline.step())
  }

  view(): ClusterView {
    return this.cluster
  }

  settings(): HostSettings {
    return this.limits
  }

  logRoom = () => ({ lackBytes: 0, isShared: false })

  keysFingerprint = async () => ''

  /** The bytes that stand for a snapshot. */
  snapshot: Uint8Array = Uint8Array.of(1)

  openTables: Host['openTables'] = async () => ({
    ...{ clusterId: '', index: 0, estimatedBytes: this.snapshot.length },
    spans: Readable.from([{ content: this.snapshot }]),
    close() {},
  })

  stateRoom() {
    return this.room
  }

  async catchUpDurably(): Promise<void> {}

  async lastKnown(): Promise<{ ageMs: number }> {
    return { ageMs: 0 }
  }

  async catchUp(): Promise<void> {}

  async read<T>(look: (catalog: Catalog) => T): Promise<T> {
    return look(this.catalog)
  }

  async write(operation: Uint8Array): Promise<Uint8Array> {
    this.beforeWrite?.()
    this.beforeWrite = null
    return this.machine.apply(operation)
  }

  randomId(): string {
    return this.#dice.hex(ID_DIGITS)
  }

  nowMs(): number {
    return this.#timeline.nowMs
  }

  wallClockMs(): number {
    return this.wallMs
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) =>
      this.#timeline.after(Math.max(0, Math.ceil(1000 * ms)), resolve),
    )
  }

  warn(what: string, detail: string): void {
    this.warnings.push(`${what}: ${detail}`)
  }

  #accessed(bytes: Uint8Array): Uint8Array {
    this.accesses.push({ atMs: this.nowMs(), bytes: bytes.length })
    return bytes
  }
}
