/**
 * Stores an invitation to the cluster that `start` last ran for this user. The file is outside the
 * data directory, so that a machine which has lost its data still knows that its cluster exists.
 */
import { join } from 'node:path'
import { topicInFile } from '../../client/locate/topic-file.ts'
import { APPLICATION_FOLDER } from '../../directory/directory.ts'
import { INVITATION_FILE } from '../../directory/file-names.ts'
import { writeInvitation } from '../../directory/invitation-file.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { readTopic } from '../../directory/stored-topic.ts'
import { parseTopic } from '../../options/topic.ts'
import { meantTopic, spelledTopic } from '../../protocol/secure/written-topic.ts'
import { identityOf } from '../data/local-data.ts'

/**
 * Returns null if the file is missing or damaged. That is not an error, because a member also has
 * the topic in its data directory.
 */
export function keptInvitation(root: string, name = INVITATION_FILE): string | null {
  try {
    const text = meantTopic(topicInFile(join(root, APPLICATION_FOLDER, name)))
    return parseTopic(text).clusterId === null ? null : text
  } catch {
    return null
  }
}

export function keepInvitation(root: string, invitation: string): void {
  const before = keptInvitation(root)
  if (before === invitation) return
  const folder = join(root, APPLICATION_FOLDER)
  nodeDisk.makeDirectory(folder)
  // Keep the invitation to a different, earlier cluster in a file of its own. After a loss of data,
  // it may be the last copy of that cluster's secret.
  const earlier = before === null ? null : parseTopic(before)
  if (earlier !== null && earlier.text !== parseTopic(invitation).text)
    nodeDisk.replace(
      join(folder, `${earlier.clusterId}.invitation`),
      Buffer.from(`${spelledTopic(before ?? '')}\n`),
    )
  writeInvitation(nodeDisk, folder, invitation)
}

/** Deletes each stored invitation that contains this topic. */
export function forgetInvitation(root: string, topic: string): void {
  const folder = join(root, APPLICATION_FOLDER)
  for (const name of nodeDisk.list(folder).filter((one) => one.endsWith('.invitation'))) {
    const kept = keptInvitation(root, name)
    if (kept !== null && parseTopic(kept).text === topic) nodeDisk.remove(join(folder, name))
  }
}

/**
 * Returns the stored invitation if it belongs to the cluster in the directory `data`, and otherwise
 * the topic in that directory.
 */
export function storedTopic(root: string, data: string): string | null {
  const kept = keptInvitation(root)
  const topic = readTopic(nodeDisk, data)
  if (kept === null) return topic
  const { text, clusterId } = parseTopic(kept)
  const own = identityOf(data)?.clusterId
  // The invitation also stands in for a topic file that is lost or damaged.
  if (topic === null) return clusterId === own ? kept : null
  return text === topic && clusterId === (own ?? clusterId) ? kept : topic
}
