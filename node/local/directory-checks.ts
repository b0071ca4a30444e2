/**
 * A data directory serves one topic and one cluster. Each function throws StartError when a node is
 * started with another.
 */

import { readTopic, writeTopic } from '../../directory/directory.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { parseTopic } from '../../options/topic.ts'
import { StartError } from './start-error.ts'

export function claimTopic(path: string, topic: string): void {
  const { text } = parseTopic(topic)
  const known = readTopic(nodeDisk, path)
  if (known === null) return writeTopic(nodeDisk, path, text)
  if (known === text) return
  throw new StartError(
    'wrong-cluster',
    `The data in ${path} belongs to another topic. Start it with that topic, or name another ` +
      'directory with --data.',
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
