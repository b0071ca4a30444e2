/** The snapshot for `etcdctl` and HTTP, whose clients would not show a warning about it. */
import { advice, onCluster } from '../../../base/pure/advice.ts'
import type { ErrorBody } from '../../../protocol/protocol.ts'
import type { Backup, Service } from '../../service.ts'
import type { Call } from './call.ts'
import { Refusal, refuse } from './refusal.ts'

/** Rejects if the file would lack assets. The caller closes the result. */
export async function completeBackup(call: Call, service: Service): Promise<Backup> {
  const backup = await call.ask<Backup | ErrorBody>('read', (answer) => service.backup(answer))
  if ('code' in backup) throw new Refusal(backup)
  const { lacks } = backup.info
  if (lacks === undefined) return backup
  backup.close()
  throw refuse(
    'unsafe',
    advice`the snapshot would lack ${lacks}. Start the members that are down, or deploy the site again. \`files check\` lists lost assets, and \`files rm\` removes those of earlier versions. To save the rest: ${onCluster('snapshot save snapshot.raft')}`,
  )
}
