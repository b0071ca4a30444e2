/** The check of `--health PATH`. */
import { request } from 'node:http'
import { SYSTEM_CLOCK } from '../client/coordination/clock.ts'
import type { Gate } from '../hosting/gate.ts'
import type { Targets } from './launcher.ts'

const PROBE_MS = 2000
const ANSWER_MS_MAX = 5000
const MISSES_MAX = 3
/** A program may migrate its data before it first answers. */
export const START_MS_MAX = 600_000

export interface Probe {
  readonly targets: Targets
  readonly port: number
  readonly path: string
}

/** Whether a GET gets a status below 400 in time. */
export async function answers({ targets, port, path }: Probe): Promise<boolean> {
  const dialled = await targets.dial(port)
  if (dialled === null) return false
  return new Promise<boolean>((resolve) => {
    const signal = AbortSignal.timeout(ANSWER_MS_MAX)
    request({ path, signal, createConnection: () => dialled.socket }, (answer) =>
      resolve(Number(answer.on('error', () => {}).statusCode) < 400),
    )
      .on('error', () => resolve(false))
      .end()
  }).finally(() => dialled.socket.destroy())
}

/** Resolves when the program hangs, or with null when the signal aborts. */
export async function untilHung(
  probe: Probe,
  gate: Gate,
  signal: AbortSignal,
): Promise<{ readonly how: string; readonly wellMs: number } | null> {
  const ageMs = SYSTEM_CLOCK.measure()
  let wellMs: number | null = null
  for (let misses = 0; !signal.aborted; await SYSTEM_CLOCK.wait(PROBE_MS, signal)) {
    if (await answers(probe)) [misses, wellMs] = [0, ageMs()]
    else if (wellMs !== null || ageMs() > START_MS_MAX) misses++
    if (misses === MISSES_MAX && !signal.aborted)
      return { how: `does not answer ${probe.path}`, wellMs: wellMs ?? 0 }
    // A program that waits for the cluster in a sync is not at fault.
    const waitedMs = SYSTEM_CLOCK.measure()
    await gate.opened().catch(() => {})
    if (waitedMs() > PROBE_MS) misses = 0
  }
  return null
}
