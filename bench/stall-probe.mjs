/**
 * Loaded into a node before its program (`node --import`): notes the longest time between two ticks of a timer, in CPU time of the main
 * thread and on the monotonic clock. The signal SIGUSR2 logs both and starts again. Linux only.
 */
import { openSync, readSync } from 'node:fs'

const schedstat = openSync('/proc/thread-self/schedstat', 'r')
const buffer = Buffer.alloc(64)

function clocks() {
  const text = buffer.toString('latin1', 0, readSync(schedstat, buffer, 0, buffer.length, 0))
  return { cpuMs: Number.parseInt(text, 10) / 1e6, wallMs: performance.now() }
}

let last = clocks()
let longest = { cpuMs: 0, wallMs: 0 }

setInterval(() => {
  const now = clocks()
  longest.cpuMs = Math.max(longest.cpuMs, now.cpuMs - last.cpuMs)
  longest.wallMs = Math.max(longest.wallMs, now.wallMs - last.wallMs)
  last = now
}, 1).unref()

process.on('SIGUSR2', () => {
  console.error(JSON.stringify({ event: 'stall', ...longest }))
  longest = { cpuMs: 0, wallMs: 0 }
})
