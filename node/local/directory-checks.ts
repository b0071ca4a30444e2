/**
 * A data directory serves one topic and one cluster. Each function throws StartError when a node is
 * started with another.
 */

import { holdsNode, readTopic, writeTopic } from '../../directory/directory.ts'
import { formerTopics, setFormerTopics } from '../../directory/former-topics.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { parseTopic } from '../../options/topic.ts'
import { StartError } from './start-error.ts'

/**
 * A directory may take another topic while it holds no node, as after `rejoin`. So may a restored
 * one before its first start: `snapshot restore` lists its topic among the former ones.
 */
export function claimTopic(path: string, topic: string): void {
  const { text } = parseTopic(topic)
  const [known, former] = [readTopic(nodeDisk, path), formerTopics(nodeDisk, path)]
  if (known !== null && known !== text && !former.includes(known)) {
    if (holdsNode(nodeDisk, path)) throw new StartError('wrong-cluster', otherTopicText(path))
    setFormerTopics(nodeDisk, path, [...former, known])
  }
  if (known !== text) writeTopic(nodeDisk, path, text)
  if (!former.includes(text)) return
  const others = formerTopics(nodeDisk, path).filter((one) => one !== text)
  setFormerTopics(nodeDisk, path, others)
}

function otherTopicText(path: string): string {
  return (
    `The data in ${path} belongs to another topic. Start it with that topic, or name another ` +
    'directory with --data. If its cluster was restored under this topic, keep this directory, ' +
    'which has the data of files, and first run: raft-p2p rejoin'
  )
}

export function checkInvite(clusterId: string | null, topic: string): void {
  const invited = parseTopic(topic).clusterId
  if (invited === null || clusterId === null || invited === clusterId) return
  throw new StartError(
    'wrong-cluster',
    `This data directory belongs to cluster ${clusterId}, but the invitation is to ${invited}. ` +
      'Name another directory with --data, or archive this data and join that cluster with: raft-p2p rejoin',
  )
}
