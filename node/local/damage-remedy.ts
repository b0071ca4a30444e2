/**
 * What to do about damaged data. It depends on whether another member has a copy: `rejoin` on the
 * only member would leave an empty cluster.
 */

import {
  advice,
  adviceOf,
  commandsIn,
  joined,
  locally,
  onMachine,
  partsOf,
  type Text,
  withoutStop,
} from '../../base/pure/advice.ts'
import type { Disk } from '../../directory/disk.ts'
import { StorageError } from '../../directory/storage-error.ts'
import { dataFlag } from '../../options/data-flag.ts'
import { type IdentityRecord, readIdentity } from '../storage/identity.ts'

const DAMAGE_CODES: readonly string[] = ['corrupt-log', 'corrupt-snapshot', 'storage-lost']

/**
 * Whether no other node has this one's data. A removed node may have stopped while it replayed its
 * log, and then knows only the first members.
 */
export function isOnlyMember({ members, publicKey, removed }: IdentityRecord): boolean {
  return !removed && members.length === 1 && members[0]?.nodeKey === publicKey
}

export function salvageCommand(directory: string): Text {
  return locally(`recover --salvage ${dataFlag(directory)}`)
}

/**
 * The message of a failure, followed by a remedy if it reports damage and names none. Its commands
 * name the directory, because without that they may take another node of this machine.
 */
export function withRemedy(
  { code, message }: { readonly code: string; readonly message: Text },
  disk: Disk,
  directory: string,
): Text {
  if (!DAMAGE_CODES.includes(code) || commandsIn(message).length > 0)
    return joined(
      partsOf(message).map((part) =>
        typeof part !== 'string' && part.on === 'node'
          ? locally(`${part.words} ${dataFlag(directory)}`)
          : adviceOf([part]),
      ),
    )
  const alone = joined([
    advice`restore a backup with \`${locally('backup restore <target> --key-file <file> --data <new directory>')}\`, or a snapshot file with `,
    advice`\`${locally('snapshot restore <file> --data <new directory>')}\`, or keep the intact part with `,
    advice`\`${salvageCommand(directory)}\`, which first shows what is lost`,
  ])
  const remedy = isAloneIn(disk, directory)
    ? advice`This node is the only member of its cluster, so no other node has the data: ${alone}.`
    : joined([
        advice`If the other members have a quorum, \`${locally(`rejoin ${dataFlag(directory)}`)}\` archives this data, and the node enters as a new member. If they have `,
        advice`none, run \`${onMachine('another member', 'recover')}\` on one of them. If no other node has the data, ${alone}.`,
      ])
  return advice`${withoutStop(message)}. ${remedy}`
}

function isAloneIn(disk: Disk, directory: string): boolean {
  try {
    const identity = readIdentity(disk, directory)
    return identity !== null && isOnlyMember(identity)
  } catch (error) {
    if (error instanceof StorageError) return false
    throw error
  }
}
