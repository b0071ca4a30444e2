/**
 * Creates a topic file for nodes that share a disk and are given no topic, such as the containers
 * of a compose file. The first node creates it. When several start at once, all use the same topic.
 */
import { dirname } from 'node:path'
import { writeWhole } from '../../base/files/atomic-file.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { randomTopic } from '../../options/topic.ts'
import { CommandError } from '../command.ts'

/** Throws CommandError. */
export function ensureTopicFile(path: string, topic = randomTopic()): void {
  try {
    if (nodeDisk.stat(path) === null) makeTopic(path, topic)
    // Sync even if another node has just created the file: the topic must be durable before any
    // data of the cluster is.
    nodeDisk.syncDirectory(dirname(path))
  } catch (error) {
    const reason = (error as Error).message
    throw new CommandError('topic-file', `cannot make the topic file ${path}: ${reason}`)
  }
}

/** Creates the file atomically. If another node was faster, its file is kept. */
function makeTopic(path: string, topic: string): void {
  try {
    writeWhole(path, `${topic}\n`, { isExclusive: true })
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error
  }
}
