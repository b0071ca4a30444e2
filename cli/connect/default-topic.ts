/**
 * One topic for nodes that share a disk and are given no topic, such as the containers of a compose file. The first node makes it. When
 * several start at once, all use the same topic.
 */
import { dirname } from 'node:path'
import { writeWhole } from '../../base/files/atomic-file.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { randomTopic } from '../../options/topic.ts'
import { CommandError } from '../command.ts'

/** Throws CommandError. */
export function ensureTopicFile(path: string): void {
  try {
    if (nodeDisk.stat(path) === null) makeTopic(path)
    // Also when another node has just made the file: the cluster must not exist on disk before its topic does.
    nodeDisk.syncDirectory(dirname(path))
  } catch (error) {
    const reason = (error as Error).message
    throw new CommandError('topic-file', `cannot make the topic file ${path}: ${reason}`)
  }
}

/** The file appears whole or not at all. If another node was faster, its file stays. */
function makeTopic(path: string): void {
  try {
    writeWhole(path, `${randomTopic()}\n`, { isExclusive: true })
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error
  }
}
