/** Transfers leadership before a leader stops. */
import type { Runtime } from '../runtime/runtime.ts'

/**
 * How long a stopping leader waits for the transfer to end its leadership. After that it stops
 * anyway.
 */
const HAND_OVER_MS_MAX = 1500
const HAND_OVER_POLL_MS = 20

/**
 * If this node leads, starts a transfer and waits for it, so that clients need not wait for an
 * election after a planned stop (thesis 3.10).
 */
export async function handOver(runtime: Runtime): Promise<void> {
  if (!runtime.isLeader || !runtime.handOver()) return
  const until = performance.now() + HAND_OVER_MS_MAX
  while (runtime.isLeader && performance.now() < until) {
    await new Promise((resolve) => setTimeout(resolve, HAND_OVER_POLL_MS))
  }
}
