/**
 * The paths that hints suggest for backups and their key. They depend on how the node is launched.
 */
import { onMember } from '../base/pure/advice.ts'
import { commandThere, type Launch, runsInContainer } from '../protocol/launch.ts'
import type { NodeStatus } from '../protocol/status.ts'
import { type Step, step } from './finding.ts'

export const USUAL_KEY_FILE = '~/raft-p2p-backup.key'

interface Places {
  /** Null unless the node has a folder that is meant for backups, as under Compose. */
  readonly folder: string | null
  /**
   * All hints name the same key file, so that a user who follows two of them does not get two keys.
   */
  readonly keyFile: string
}

/**
 * In the container image, only the volumes /data and /backups are writable and persistent.
 * docker-compose.yml mounts both.
 */
export function backupPlaces(launch: Launch, directory: string): Places {
  const isInImage = runsInContainer(launch) && directory.startsWith('/data/')
  return {
    folder: launch.by === 'compose' ? '/backups' : null,
    keyFile: isInImage ? '/data/backup.key' : USUAL_KEY_FILE,
  }
}

/**
 * Returns the step that sets a backup schedule. The command is to be run on a member, because the
 * reader may be at a laptop, whose folders the cluster cannot write to.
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
