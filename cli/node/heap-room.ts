/**
 * Keeps full garbage collections rare under large values. V8 counts new buffers against the room of the heap, and gives a small heap with
 * few new objects about 8 MiB. It then collects after every fifty writes of 64 KiB, which takes half of a node's CPU time.
 */
import { constants, type NodeGCPerformanceDetail, PerformanceObserver } from 'node:perf_hooks'
import { getHeapStatistics, setFlagsFromString } from 'node:v8'

/** More is of no use: V8 also collects after this many bytes of new buffers. */
const ROOM_BYTES = 64 * 1024 * 1024
/** While full collections are further apart, V8 decides. */
const GAP_MS_MIN = 2000

/** For a process that is only a node: the flag holds for all of it. */
export function widenHeapUnderLoad(): void {
  if ('Bun' in globalThis || 'Deno' in globalThis) return
  let lastMs = Number.NEGATIVE_INFINITY
  let percent = 0
  new PerformanceObserver((list) => {
    for (const entry of list.getEntries()) {
      const { kind } = (entry as { detail?: unknown }).detail as NodeGCPerformanceDetail
      if (kind !== constants.NODE_PERFORMANCE_GC_MAJOR) continue
      const isFrequent = entry.startTime - lastMs < GAP_MS_MIN
      lastMs = entry.startTime
      // 0 leaves it to V8, as for a heap that is larger than the room.
      const wanted = isFrequent ? 100 * Math.floor(ROOM_BYTES / heapBytes()) : 0
      if (wanted !== percent) setFlagsFromString(`--heap-growing-percent=${wanted}`)
      percent = wanted
    }
  }).observe({ entryTypes: ['gc'] })
}

function heapBytes(): number {
  return getHeapStatistics().used_heap_size
}
