/** The copies of the topic that commands keep outside a data directory, and what stays on disk. */
import { truncateSync } from 'node:fs'
import { advice, locally, type Text } from '../../base/pure/advice.ts'
import { dataRoot, hasLeft } from '../../directory/directory.ts'
import { listNodes } from '../../directory/local-nodes.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { readTopic } from '../../directory/stored-topic.ts'
import type { Log } from '../../options/log.ts'
import type { LocalNode } from '../../server/local-node.ts'
import type { Io } from '../command.ts'
import { serviceTopicPath } from '../service/systemd.ts'
import { forgetInvitation } from './kept-invitation.ts'

/** What `service uninstall` says. `topicFile` is the service's copy of the topic. */
export function whatStays(data: string, topicFile: string): Text[] {
  return [
    `The cluster's secret stays in ${data} and in ${topicFile}. Whoever reads it can act as an administrator. The node's keys and files stay too, unencrypted.`,
    advice`Before you give this machine away, run this while the node runs, and then delete both: ${locally('leave')}`,
  ]
}

/**
 * If the node of `directory` has left, erases the topic file of its service, and the invitation
 * that `start` keeps, unless another node of this user needs that.
 */
export async function eraseCopies(env: Io['env'], directory: string): Promise<void> {
  if (!hasLeft(nodeDisk, directory)) return
  const ofService = serviceTopicPath(env, directory)
  // The user of a system service owns this file, but not its folder, and so cannot delete it.
  if (ofService !== null && nodeDisk.stat(ofService) !== null) truncateSync(ofService)
  const root = dataRoot(env)
  const others = (await listNodes(nodeDisk, root)).filter(({ left }) => !left)
  const topics = others.map(({ path }) => readTopic(nodeDisk, path))
  const topic = readTopic(nodeDisk, directory)
  if (topic !== null && !topics.includes(topic)) forgetInvitation(root, topic)
}

/** Runs `eraseCopies` when the node stops, because a program can ask it to leave too. */
export function eraseCopiesWhenLeft(node: LocalNode, env: Io['env'], log: Log): void {
  const { beforeStop, directory } = node
  node.beforeStop = async () => {
    await eraseCopies(env, directory).catch(({ message }: Error) =>
      log('warn', 'file.not-written', { name: 'the copies of the topic', reason: message }),
    )
    return beforeStop()
  }
}
