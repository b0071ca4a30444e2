/** The restore points that are taken before a step that destroys data. */

import { CommandError, failureOf } from '../../base/command-error.ts'
import { advice, messageIn, onCluster, type Text } from '../../base/pure/advice.ts'
import type { PointInfo } from '../../protocol/points.ts'
import type { Client } from '../client.ts'
import { callAdmin } from './call.ts'
import { persistently } from './cluster-calls.ts'

const REFUSED_MS_MAX = 20_000

export class NoPointError extends CommandError {}

/**
 * Takes a restore point with `note` as its reason. `hint` goes into the error, and says how to go
 * on without a restore point.
 */
export async function takePoint(
  client: Client,
  note: string,
  hint: string | null = null,
): Promise<PointInfo> {
  const reason = note.slice(0, 200)
  let lastId: number | undefined
  const attempt = async (): Promise<PointInfo> => {
    const all = await persistently(() => callAdmin(client, 'points.list', {}))
    lastId ??= Math.max(0, ...all.map(({ id }) => id))
    // An earlier attempt may have taken the restore point, and only its answer was lost.
    const taken = all.find((one) => one.id > Number(lastId) && one.reason === reason)
    return taken ?? callAdmin(client, 'points.take', { reason })
  }
  // If a node answers but keeps failing to write the copies, disks or members have failed, and more
  // waiting will not help.
  const givesUp = (error: Error, failingMs: number): boolean =>
    failureOf(error).code === 'overloaded' && failingMs > REFUSED_MS_MAX
  return persistently(attempt, { givesUp }).catch((error) => {
    const { code } = failureOf(error)
    throw new NoPointError(code, advice`no restore point could be taken: ${messageIn(error)}`, hint)
  })
}

/** Takes the restore point before a command that has `--without-point`, and returns its number. */
export async function safetyPoint(client: Client, reason: string): Promise<number> {
  const hint = 'Nothing was changed. To go on without one, add --without-point'
  return (await takePoint(client, reason, hint)).id
}

/** Takes a restore point if the cluster has them turned on, and returns what to tell the user. */
export async function pointBefore(client: Client, what: string, app: string): Promise<Text[]> {
  if (((await client.status()).points?.schedule ?? 'off') === 'off') return []
  const id = await safetyPoint(client, `before ${what}`)
  return [advice`To go back to before ${what}: ${onCluster(`undo app ${app} --at ${id}`)}`]
}
