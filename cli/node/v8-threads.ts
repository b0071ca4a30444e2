/**
 * Lowers the priority of V8's helper threads, which collect garbage and compile. Node.js starts
 * four of them however few cores there are, so on a busy machine they would keep the event loop
 * waiting. This needs Linux, where each thread has its own priority, and Node 24, which names them.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { constants, getPriority, setPriority } from 'node:os'

/**
 * How much nicer the helpers are than the event loop. Together they then get about as much of a
 * core as it does. A larger step delays collections so much that memory grows, and that the event
 * loop waits for the helpers in its pauses.
 */
const NICE_STEP = 5
const THREADS = '/proc/self/task'

export function lowerV8ThreadPriority(): void {
  try {
    const nice = Math.min(getPriority() + NICE_STEP, constants.priority.PRIORITY_LOW)
    for (const thread of readdirSync(THREADS)) {
      const name = readFileSync(`${THREADS}/${thread}/comm`, 'latin1')
      if (name.includes('V8Worker')) setPriority(Number(thread), nice)
    }
  } catch {
    // Other systems have no /proc, and a sandbox may refuse the calls. The node works without them.
  }
}
