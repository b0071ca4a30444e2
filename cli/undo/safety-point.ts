/** The restore points that are taken before a step that destroys data. */
import type { Client } from '../../client/client.ts'
import { askFiles } from '../../client/file-requests.ts'
import type { PointInfo } from '../../protocol/points.ts'
import { CommandError, failureOf } from '../command.ts'

/** A large state takes this long on slow disks and lines. */
const TAKING_MS_MAX = 1_800_000

/** `hint` says how to go on without the point. */
export async function takePoint(
  client: Client,
  reason: string,
  hint: string | null = null,
): Promise<PointInfo> {
  try {
    return (
      await askFiles(
        client,
        'takePoint',
        { reason: reason.slice(0, 200) },
        { timeoutMs: TAKING_MS_MAX },
      )
    ).head
  } catch (error) {
    const { code, message } = failureOf(error)
    throw new CommandError(code, `no restore point could be taken: ${message}`, hint)
  }
}

/** Takes a point if the cluster has them turned on, and returns what to tell the user. */
export async function pointBefore(client: Client, what: string, app: string): Promise<string[]> {
  if (((await client.status()).points?.schedule ?? 'off') === 'off') return []
  const hint = 'Nothing was changed. To go on without one: raft-p2p config set restore-points=off'
  const { id } = await takePoint(client, `before ${what}`, hint)
  return [`To go back to before ${what}: raft-p2p undo app ${app} --at ${id}`]
}
