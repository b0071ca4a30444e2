/**
 * Tunes V8 on Node.js. V8 flags affect the whole process, so this is only for a process that runs
 * nothing but a node, a host of functions or `run`. The executable cannot choose its own startup
 * flags, so it uses only flags that V8 rereads at run time.
 */
import { constants, type PerformanceEntry, PerformanceObserver } from 'node:perf_hooks'
import { getHeapSpaceStatistics, getHeapStatistics, setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { DeadBuffers } from './dead-buffers.ts'

/** The cap on each of the young generation's two semi-spaces. */
const SEMI_SPACE_BYTES_MAX = 16 * 1024 * 1024
/**
 * How far the heap may grow before the next full collection, to which V8 adds a semi-space. The sum
 * must stay below 64 MiB: after that many new buffers V8 collects anyway, and then marks on the
 * main thread at every further allocation, which stalls the event loop.
 */
const HEAP_HEADROOM_BYTES = 36 * 1024 * 1024
/** For a heap above this size, V8's own growth policy is kept. */
const SMALL_HEAP_BYTES_MAX = 64 * 1024 * 1024
/** If full collections are further apart than this, heap growth is left to V8. */
const GAP_MS_MIN = 30_000
/**
 * V8 optimises a function once enough of its bytecode has run. A node takes short paths through
 * long functions in each event-loop turn, so they would stay unoptimised for a long time. These
 * flags lower the thresholds. A still lower one for
 * TurboFan makes its threads crowd out the event loop whenever the load changes, as in a failover.
 */
const EARLY_OPTIMISATION = [
  '--invocation-count-for-maglev=100',
  '--invocation-count-for-turbofan=1000',
  '--minimum-invocations-after-ic-update=100',
]

/**
 * Sets the flags that suit any server, such as the host of functions. Returns null on Bun and Deno.
 */
export function tuneV8ForServer(): V8Flags | null {
  if ('Bun' in globalThis || 'Deno' in globalThis) return null
  const flags = new V8Flags([...process.execArgv, process.env.NODE_OPTIONS].join(' '))
  flags.start()
  return flags
}

/** Like `tuneV8ForServer`, but also adapts the garbage collector to a node's load. */
export function tuneV8(): void {
  const flags = tuneV8ForServer()
  if (flags === null) return
  let collect: Collect | undefined
  const deadBuffers = new DeadBuffers({
    bufferBytes: () => getHeapStatistics().external_memory,
    isMarking() {
      observe(observer.takeRecords())
      return isMarking
    },
    collectYoung() {
      collect ??= exposeCollector()
      collect({ type: 'minor' })
    },
  })
  let isMarking = false
  const observe = (entries: readonly PerformanceEntry[]): void => {
    if (entries.length === 0) return
    const young = getHeapSpaceStatistics().find(({ space_name }) => space_name === 'new_space')
    if (young !== undefined) flags.collected(young.space_used_size + young.space_available_size)
    for (const entry of entries) {
      const { kind } = (entry as PerformanceEntry & { detail: { kind: number } }).detail
      if (kind === constants.NODE_PERFORMANCE_GC_INCREMENTAL) isMarking = true
      if (kind === constants.NODE_PERFORMANCE_GC_MINOR) deadBuffers.check()
      if (kind !== constants.NODE_PERFORMANCE_GC_MAJOR) continue
      isMarking = false
      flags.collectedFully(entry.startTime, getHeapStatistics().used_heap_size)
      deadBuffers.wake()
    }
  }
  const observer = new PerformanceObserver((list) => observe(list.getEntries()))
  observer.observe({ entryTypes: ['gc'] })
}

type Collect = (options: { readonly type: 'minor' }) => void

/** Returns V8's `gc` function. Only the context that is made here gets it as a global. */
export function exposeCollector(): Collect {
  if (globalThis.gc !== undefined) return globalThis.gc as Collect
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc') as Collect
  setFlagsFromString('--no-expose-gc')
  return collect
}

export class V8Flags {
  readonly #given: string
  readonly #setFlag: (flag: string) => void
  #mayGrow = true
  #percent = 0
  #collectedFullyMs = Number.NEGATIVE_INFINITY

  /**
   * `given` holds the flags that the process was started with. A flag that the operator set there
   * is never overridden.
   */
  constructor(given: string, setFlag: (flag: string) => void = setFlagsFromString) {
    this.#given = given.replaceAll('_', '-')
    this.#setFlag = setFlag
  }

  start(): void {
    // The objects of requests are long-lived during a log replay or a burst. V8 would then allocate
    // all later ones in the old generation (pretenuring), where they would keep their buffers alive
    // until a full collection.
    this.#set('pretenuring', '--no-allocation-site-pretenuring')
    for (const flag of EARLY_OPTIMISATION) this.#set(flag.slice(0, flag.indexOf('=')), flag)
  }

  /**
   * Called after each collection. Stops the young generation from growing once it nears its cap,
   * and lets it grow again after it has shrunk, as it does on an idle node. Under load V8
   * would grow it to 128 MiB, and retain dead buffers correspondingly longer.
   */
  collected(semiSpaceBytes: number): void {
    const mayGrow = semiSpaceBytes < SEMI_SPACE_BYTES_MAX * 0.75
    if (mayGrow === this.#mayGrow) return
    this.#mayGrow = mayGrow
    this.#set('semi-space', `--semi-space-growth-factor=${mayGrow ? 2 : 1}`)
  }

  /**
   * Called after each full collection. While those are frequent, it sets the heap's headroom (the
   * growth that triggers the next one) to HEAP_HEADROOM_BYTES. V8 counts new buffers against the
   * headroom, which by default is about 8 MiB for a small heap with few new objects. With that
   * default, V8 would collect after every fifty writes of 64 KiB, which takes half of a node's CPU
   * time.
   */
  collectedFully(atMs: number, heapBytes: number): void {
    const isFrequent = atMs - this.#collectedFullyMs < GAP_MS_MIN
    this.#collectedFullyMs = atMs
    const needsHeadroom = isFrequent && heapBytes < SMALL_HEAP_BYTES_MAX
    // 0 restores V8's default.
    const percent = needsHeadroom ? Math.ceil((100 * HEAP_HEADROOM_BYTES) / heapBytes) : 0
    if (percent === this.#percent) return
    this.#percent = percent
    this.#set('heap-growing', `--heap-growing-percent=${percent}`)
  }

  #set(subject: string, flag: string): void {
    if (!this.#given.includes(subject)) this.#setFlag(flag)
  }
}
