/** Says what `config set` does to the restore points. */
import type { Client } from '../../client/client.ts'
import { askFiles } from '../../client/file-requests.ts'
import { counted } from '../../diagnosis/objects.ts'
import type { Settings } from '../../options/settings.ts'
import { ifKnown } from './calls.ts'
import { pointLines } from './points.ts'

export interface PointLoss {
  /** The numbers of the points that go, or null if the node cannot say. */
  readonly ids: readonly number[] | null
  /** It is empty if none goes. */
  readonly lines: readonly string[]
}

export async function pointLossOf(
  client: Pick<Client, 'admin' | 'status'>,
  { restorePoints, restorePointsShare }: Settings,
): Promise<PointLoss> {
  if (!(await client.status()).points?.count) return { ids: [], lines: [] }
  const wanted = {
    schedule: restorePoints as string | undefined,
    percent: restorePointsShare as number | undefined,
  }
  const plan = await ifKnown(askFiles(client, 'planPoints', wanted))
  if (plan === null)
    return {
      ids: null,
      lines: ['This may remove restore points. A node of 0.4.0 cannot say which.'],
    }
  const { head: all } = await askFiles(client, 'points', {})
  const linesOf = (ids: readonly number[], when: string): string[] =>
    ids.length === 0
      ? []
      : [
          `This removes ${counted(ids.length, 'restore point')} for good, ${when}:`,
          ...pointLines(all.filter(({ id }) => ids.includes(id))),
        ]
  const { atOnce, later } = plan.head
  return {
    ids: [...atOnce, ...later].sort((a, b) => a - b),
    lines: [...linesOf(atOnce, 'at once'), ...linesOf(later, 'from the age of a week')],
  }
}
