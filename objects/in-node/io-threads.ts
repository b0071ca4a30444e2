/** Finds the size of the runtime's pool of I/O threads. */
import { readdirSync, readFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'

const THREADS = '/proc/self/task'
const DEFAULT_COUNT = 4

/**
 * UV_THREADPOOL_SIZE may have been set after the pool started, so this counts the threads by their
 * names. Where they have none, as outside Linux, it assumes the default.
 */
export function countIoThreads(): number {
  // Bun has a thread for each core.
  if ('Bun' in globalThis) return availableParallelism()
  try {
    const names = readdirSync(THREADS).map((id) => readFileSync(`${THREADS}/${id}/comm`, 'latin1'))
    return names.filter((name) => name === 'libuv-worker\n').length || DEFAULT_COUNT
  } catch {
    return DEFAULT_COUNT
  }
}
