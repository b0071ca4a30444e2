/** Where hints put backups and their key. That depends on how the answering node is run. */
import { onMember } from '../base/pure/advice.ts'
import { commandThere, type Launch, runsInContainer } from '../protocol/launch.ts'
import type { NodeStatus } from '../protocol/status.ts'
import { type Step, step } from './finding.ts'

interface Places {
  /** Null if there is no folder that is meant for backups. */
  readonly folder: string | null
  /** Every hint names this file, or a user who follows two of them would have two keys. */
  readonly keyFile: string
}

/** In the image, only the volumes last and can be written to. docker-compose.yml mounts both. */
export function backupPlaces(launch: Launch, directory: string): Places {
  const isInImage = runsInContainer(launch) && directory.startsWith('/data/')
  return {
    folder: launch.by === 'compose' ? '/backups' : null,
    keyFile: isInImage ? '/data/backup.key' : '~/raft-p2p-backup.key',
  }
}

/**
 * Returns the step that sets a schedule. The reader may be at a laptop, whose folders the cluster
 * cannot write to, so the command is one for a member.
 */
export function scheduleStep(status: NodeStatus, purpose: string, flags = ''): Step {
  const own = status.reports?.find(({ memberId }) => memberId === status.memberId)
  const launch = own?.launch ?? { by: 'join' }
  const { folder, keyFile } = backupPlaces(launch, own?.directory ?? '')
  const words = `backup schedule ${folder ?? '<target>'} --key-file ${keyFile}${flags}`
  return folder === null
    ? step(`${purpose}. On a member, name a folder of another disk, or an S3 URL`, onMember(words))
    : step(
        `${purpose}. RAFT_P2P_BACKUPS in .env puts ${folder} on another disk`,
        commandThere(launch, words),
      )
}
