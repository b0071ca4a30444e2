/** The file in which a data directory keeps its topic. */
import { isGenerated, TOPIC_PREFIX } from '../protocol/secure/topic.ts'
import { readSmall } from './directory.ts'
import type { HostDisk } from './disk.ts'
import { TOPIC_FILE } from './file-names.ts'

/**
 * Stores the topic. It is a secret, so the file has mode 0600, and the topic appears in no path
 * name.
 */
export function writeTopic(disk: HostDisk, directory: string, topic: string): void {
  disk.replace(topicPath(directory), new TextEncoder().encode(`${topic}\n`))
}

/** Returns null when the topic file is missing, or is plainly damaged. */
export function readTopic(disk: HostDisk, directory: string): string | null {
  const text = topicFileText(disk, directory)
  if (text === null) return null
  const topic = text.replace(/\n$/, '')
  // Only a generated topic has a checksum. A phrase counts as truncated if it lacks its final line
  // break.
  if (isGenerated(topic)) return topic
  const isSpoilt =
    topic.startsWith(TOPIC_PREFIX) || isGenerated(TOPIC_PREFIX + topic.slice(TOPIC_PREFIX.length))
  return isSpoilt || topic === text || topic === '' ? null : topic
}

/** Returns the raw text of the topic file, even if it is not a valid topic. */
export function topicFileText(disk: HostDisk, directory: string): string | null {
  const bytes = readSmall(disk, topicPath(directory))
  return bytes === null ? null : new TextDecoder().decode(bytes)
}

export function topicPath(directory: string): string {
  return `${directory}/${TOPIC_FILE}`
}
