/**
 * Bounds the young generation of V8 in the process of a node, and keeps new objects in it. Under load Node 24 grows it to 128 MiB, four times as much as Node 20, and
 * keeps the dead buffers that it refers to for as much longer. `--max-semi-space-size` counts only when the process starts, and a
 * command cannot choose its flags. But V8 reads the growth factor each time it grows.
 */
import { PerformanceObserver } from 'node:perf_hooks'
import { getHeapSpaceStatistics, setFlagsFromString } from 'node:v8'

/** It has two semi-spaces of this size. */
const SEMI_SPACE_BYTES_MAX = 16 * 1024 * 1024

/** Leaves the size to an operator who has given V8 one. */
export function tuneYoungGeneration(): void {
  if ('Bun' in globalThis || 'Deno' in globalThis) return
  // Commands live long while a log is replayed or a burst waits. V8 would conclude that all of them do, and allocate them in the old
  // generation from then on, where they keep their buffers until a full collection.
  setFlagsFromString('--no-allocation-site-pretenuring')
  const flags = [...process.execArgv, process.env.NODE_OPTIONS].join(' ')
  if (/semi[-_]space/.test(flags)) return
  let mayGrow = true
  // It grows only in a collection, and shrinks again when the node is idle.
  new PerformanceObserver(() => {
    const space = getHeapSpaceStatistics().find(({ space_name }) => space_name === 'new_space')
    if (space === undefined) return
    const hasRoom = space.space_used_size + space.space_available_size < SEMI_SPACE_BYTES_MAX * 0.75
    if (hasRoom !== mayGrow) setFlagsFromString(`--semi-space-growth-factor=${hasRoom ? 2 : 1}`)
    mayGrow = hasRoom
  }).observe({ entryTypes: ['gc'] })
}
