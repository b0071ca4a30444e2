/**
 * Loaded into a node before its program (`node --import`): notes the longest time between two ticks
 * of a timer, on three clocks. `wallMs` is the monotonic clock, `ownMs` leaves out the time that
 * the main thread waited for a free core, and `cpuMs` is that thread's CPU time. The signal SIGUSR2
 * logs them with the spans of all longer stalls, and starts again. Linux only.
 */
import { openSync, readSync } from 'node:fs'

const SPAN_MS_MIN = 10
const schedstat = openSync('/proc/thread-self/schedstat', 'r')
const buffer = Buffer.alloc(64)

function clocks() {
  const text = buffer.toString('latin1', 0, readSync(schedstat, buffer, 0, buffer.length, 0))
  const [cpuNs, queuedNs] = text.split(' ')
  const wallMs = Number(process.hrtime.bigint()) / 1e6
  return { cpuMs: cpuNs / 1e6, ownMs: wallMs - queuedNs / 1e6, wallMs }
}

const spans = []
let last = clocks()
let longest = { cpuMs: 0, ownMs: 0, wallMs: 0 }

setInterval(() => {
  const now = clocks()
  for (const clock in longest) longest[clock] = Math.max(longest[clock], now[clock] - last[clock])
  if (now.wallMs - last.wallMs > SPAN_MS_MIN) spans.push([last.wallMs, now.wallMs])
  last = now
}, 1).unref()

process.on('SIGUSR2', () => {
  console.error(JSON.stringify({ event: 'stall', ...longest, spans: spans.splice(0) }))
  longest = { cpuMs: 0, ownMs: 0, wallMs: 0 }
})
