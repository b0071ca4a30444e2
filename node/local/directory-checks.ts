/**
 * A data directory serves one topic and one cluster. Each function throws StartError when a node is
 * started with another.
 */

import { advice, joined, locally, type Text } from '../../base/pure/advice.ts'
import { archivesIn, holdsDrill, holdsNode } from '../../directory/directory.ts'
import { INVITATION_FILE } from '../../directory/file-names.ts'
import { formerTopics, setFormerTopics } from '../../directory/former-topics.ts'
import { moveInvitation } from '../../directory/invitation-file.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { readTopic, topicFileText, topicPath, writeTopic } from '../../directory/stored-topic.ts'
import { dataFlag, pastable } from '../../options/data-flag.ts'
import { parseTopic } from '../../options/topic.ts'
import { copyId, succeeds } from '../founding/succession.ts'
import { type IdentityRecord, readIdentity } from '../storage/identity.ts'
import { isOnlyMember } from './damage-remedy.ts'
import { StartError } from './start-error.ts'

/**
 * Checks that the directory belongs to this topic. It may take another topic while it holds no
 * node, as after `rejoin`. So may a restored directory before its first start: a restore, unless it
 * is a *drill* (a trial copy made by `backup restore --drill`), lists the old topic in
 * former-topics.json.
 */
export function checkTopic(path: string, topic: string): void {
  const known = readTopic(nodeDisk, path)
  const { text } = parseTopic(topic)
  if (known === text || !holdsNode(nodeDisk, path)) return
  if (known === null) return checkRemains(path, text)
  if (!formerTopics(nodeDisk, path).includes(known))
    throw new StartError('wrong-cluster', otherTopicText(path))
}

/**
 * A damaged topic file is written anew if what is left of it fits the given topic (rule 67). Under
 * another topic the node would meet none of its members.
 */
function checkRemains(path: string, topic: string): void {
  const remains = [...(topicFileText(nodeDisk, path) ?? '').replace(/\0+$/, '')]
  const wanted = [...`${topic}\n`]
  if (remains.filter((one, at) => one !== wanted[at]).length <= 1) return
  throw new StartError(
    'wrong-cluster',
    `The file ${topicPath(path)} is damaged, and what is left of it does not fit the given topic. ${anewText(path)}`,
  )
}

function anewText(path: string): string {
  return `If you are sure that the given topic is this node's own, delete that file and start again: rm ${pastable(topicPath(path))}`
}

export function claimTopic(path: string, topic: string): void {
  checkTopic(path, topic)
  const { text } = parseTopic(topic)
  const known = readTopic(nodeDisk, path)
  const former = formerTopics(nodeDisk, path)
  if (known !== text) {
    if (known !== null) setFormerTopics(nodeDisk, path, [...former, known])
    moveInvitation(nodeDisk, path, text)
    writeTopic(nodeDisk, path, text)
  }
  if (!former.includes(text)) return
  const others = formerTopics(nodeDisk, path).filter((one) => one !== text)
  setFormerTopics(nodeDisk, path, others)
}

function otherTopicText(path: string): Text {
  if (holdsDrill(nodeDisk, path))
    return advice`The data in ${path} is a drill. It has a topic of its own, so that it never meets the living cluster. Start it with: ${drillCommand(path)}`
  return joined([
    `The data in ${path} belongs to another topic, which is stored in ${topicPath(path)}. Start it with that topic, or name another `,
    'directory with --data. If its cluster was restored on another machine under this topic, keep ',
    advice`this directory, which has the data of files, and first run: ${locally(`rejoin ${dataFlag(path)}`)}\n`,
    `That file may also be damaged. ${anewText(path)}`,
  ])
}

/** A drill takes a free port, because programs expect the real cluster on the usual one. */
export function drillCommand(path: string): Text {
  return locally(
    `join --topic-file ${pastable(`${path}/${INVITATION_FILE}`)} ${dataFlag(path)} --listen 127.0.0.1:0`,
  )
}

/**
 * Checks that an invitation names this directory's cluster. It also fits a cluster that was
 * recovered or restored from the invited one.
 */
export function checkInvite(path: string, identity: IdentityRecord, topic: string): void {
  const { clusterId } = identity
  const invited = parseTopic(topic).clusterId
  if (invited === null || clusterId === null || invited === clusterId) return
  if (
    [clusterId, copyId(clusterId)].some((id) => succeeds(id, invited)) ||
    hasReplaced(path, identity, invited)
  )
    return
  const rejoin = locally(`rejoin ${dataFlag(path)}`)
  const keep = advice`To keep this data, start the node with what \`${locally(`invite ${dataFlag(path)}`)}\` prints.`
  const remedy = succeeds(invited, clusterId)
    ? advice`That cluster was made from this one by a recovery or restore. To archive this data and join it, first run: ${rejoin}`
    : isOnlyMember(identity)
      ? advice`No other node has this data. ${keep} To join the other cluster, name another directory with --data.`
      : advice`${keep} To archive it and join the other cluster, first run: ${rejoin}`
  throw new StartError(
    'wrong-cluster',
    advice`This data directory belongs to cluster ${clusterId}, but the invitation is to ${invited}. ${remedy}`,
  )
}

/**
 * Whether a recovery or restore in this directory has replaced the invited cluster. The ids do not
 * show that for a directory that was recovered in format 4, or after the restore of a backup that
 * is older than the invited cluster.
 */
function hasReplaced(path: string, identity: IdentityRecord, invited: string): boolean {
  const { bound } = identity.founding
  if (bound?.how !== 'joined' || `${bound.foundingSet}` !== identity.publicKey) return false
  return archivesIn(nodeDisk, path).some((archive) => {
    try {
      return readIdentity(nodeDisk, archive)?.clusterId === invited
    } catch {
      return false
    }
  })
}
