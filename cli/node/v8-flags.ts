/**
 * Tunes V8 for a process that is only a node: a flag holds for all of it. A command cannot choose the flags that it starts with, so these
 * are flags that V8 reads again while it runs.
 */
import { constants, type NodeGCPerformanceDetail, PerformanceObserver } from 'node:perf_hooks'
import { getHeapSpaceStatistics, getHeapStatistics, setFlagsFromString } from 'node:v8'

/** The young generation has two semi-spaces of this size. */
const SEMI_SPACE_BYTES_MAX = 16 * 1024 * 1024
/** More is of no use: V8 also collects after this many bytes of new buffers. */
const HEAP_ROOM_BYTES = 64 * 1024 * 1024
/** While full collections are further apart, V8 decides how far the heap grows. */
const GAP_MS_MIN = 2000
/**
 * V8 optimises a function by the share of its bytecode that has run. Each turn of a node takes short paths through long functions, which would
 * stay slow for a long time. These flags lower the thresholds; V8 12 (Node 22) has renamed them.
 */
const EARLY_OPTIMISATION =
  Number(process.versions.v8.split('.')[0]) < 12
    ? ['--interrupt-budget=9000']
    : [
        '--invocation-count-for-maglev=100',
        '--invocation-count-for-turbofan=120',
        '--minimum-invocations-after-ic-update=100',
      ]

export function tuneV8(): void {
  if ('Bun' in globalThis || 'Deno' in globalThis) return
  const flags = new V8Flags([...process.execArgv, process.env.NODE_OPTIONS].join(' '))
  flags.start()
  new PerformanceObserver((list) => {
    const space = getHeapSpaceStatistics().find(({ space_name }) => space_name === 'new_space')
    if (space !== undefined) flags.collected(space.space_used_size + space.space_available_size)
    for (const entry of list.getEntries()) {
      const { kind } = (entry as { detail?: unknown }).detail as NodeGCPerformanceDetail
      if (kind !== constants.NODE_PERFORMANCE_GC_MAJOR) continue
      flags.collectedFully(entry.startTime, getHeapStatistics().used_heap_size)
    }
  }).observe({ entryTypes: ['gc'] })
}

export class V8Flags {
  readonly #given: string
  readonly #setFlag: (flag: string) => void
  #mayGrow = true
  #percent = 0
  #collectedFullyMs = Number.NEGATIVE_INFINITY

  /** `given`: the flags that the process was started with. What an operator has set there stays. */
  constructor(given: string, setFlag: (flag: string) => void = setFlagsFromString) {
    this.#given = given.replaceAll('_', '-')
    this.#setFlag = setFlag
  }

  start(): void {
    // Commands live long while a log is replayed or a burst waits. V8 would conclude that all of them do, and allocate them in the old
    // generation from then on, where they keep their buffers until a full collection.
    this.#set('pretenuring', '--no-allocation-site-pretenuring')
    for (const flag of EARLY_OPTIMISATION) this.#set(flag.slice(0, flag.indexOf('=')), flag)
  }

  /**
   * Bounds the young generation, which grows only in a collection and shrinks again when the node is idle. Under load Node 24 would grow it
   * to 128 MiB, four times as much as Node 20, and keep the dead buffers that it refers to for as much longer.
   */
  collected(semiSpaceBytes: number): void {
    const mayGrow = semiSpaceBytes < SEMI_SPACE_BYTES_MAX * 0.75
    if (mayGrow === this.#mayGrow) return
    this.#mayGrow = mayGrow
    this.#set('semi-space', `--semi-space-growth-factor=${mayGrow ? 2 : 1}`)
  }

  /**
   * Keeps full collections rare under large values. V8 counts new buffers against the room of the heap, and gives a small heap with few new
   * objects about 8 MiB. It then collects after every fifty writes of 64 KiB, which takes half of a node's CPU time.
   */
  collectedFully(atMs: number, heapBytes: number): void {
    const isFrequent = atMs - this.#collectedFullyMs < GAP_MS_MIN
    this.#collectedFullyMs = atMs
    // 0 leaves it to V8, as for a heap that is larger than the room.
    const percent = isFrequent ? 100 * Math.floor(HEAP_ROOM_BYTES / heapBytes) : 0
    if (percent === this.#percent) return
    this.#percent = percent
    this.#set('heap-growing', `--heap-growing-percent=${percent}`)
  }

  #set(subject: string, flag: string): void {
    if (!this.#given.includes(subject)) this.#setFlag(flag)
  }
}
