/**
 * A topic with text around it, such as quotes, can be read in two ways
 * (protocol/secure/written-topic.ts): the `meant` reading strips that text, and the `former`
 * reading of version 0.1.0 does not. This module chooses the former reading if this host has a data
 * directory that was made under it, because under the meant reading that node would start blank, in
 * another cluster.
 */

import { statSync } from 'node:fs'
import { resolve } from 'node:path'
import { plainFields } from '../base/pure/advice.ts'
import { INPUT_BYTES_MAX, readFileBytes } from '../base/text/read.ts'
import type { Log } from '../options/log.ts'
import { parseTopic } from '../protocol/secure/topic.ts'
import {
  FORMER_WARNING,
  fileNameError,
  meantTopic,
  type WrittenTopic,
  writtenTopic,
} from '../protocol/secure/written-topic.ts'
import { listNodes } from './local-nodes.ts'
import { nodeDisk } from './node-disk.ts'
import { readTopic } from './stored-topic.ts'

export interface DataLocation {
  /** The directory that the user named. */
  readonly data: string | null
  readonly dataRoot: string
}

export interface SettledTopic {
  /** The topic under the chosen reading, as text that `parseTopic` accepts. */
  readonly topic: string
  /** The reading that was chosen. It is `plain` when there is only one. */
  readonly reading: 'plain' | 'meant' | 'former'
}

/**
 * Reads a topic that was given directly as a string, and detects the mistake of passing the name of
 * a topic file instead.
 */
export function topicInText(text: string): WrittenTopic {
  const written = writtenTopic(text)
  const isMistake = written.meant === text && parseTopic(text).isPhrase && namesTopicFile(text)
  return isMistake ? { text, meant: fileNameError(), former: text } : written
}

/**
 * Guesses whether `path` is a topic file. It must exist, and either have a dot, a slash or "topic"
 * in its path, or hold a generated topic.
 */
function namesTopicFile(path: string): boolean {
  try {
    if (!statSync(path).isFile()) return false
    if (/[./]|topic/i.test(path)) return true
    return !parseTopic(meantTopic(writtenTopic(readFileBytes(path, INPUT_BYTES_MAX.topic))))
      .isPhrase
  } catch {
    return false
  }
}

/**
 * Chooses the former reading if this host has a data directory made under that reading, and
 * otherwise the meant one. Throws TopicError.
 */
export async function settleTopic(
  written: WrittenTopic,
  location: DataLocation,
): Promise<SettledTopic> {
  const { former } = written
  if (former !== null && (await hasDataOf(former, location)))
    return { topic: former, reading: 'former' }
  return { topic: meantTopic(written), reading: former === null ? 'plain' : 'meant' }
}

/**
 * Whether this host has data of the topic. If the `data` directory has a topic, only that directory
 * counts.
 */
export async function hasDataOf(topic: string, { data, dataRoot }: DataLocation): Promise<boolean> {
  const { text } = parseTopic(topic)
  const own = data === null ? null : topicOfDirectory(resolve(data))
  if (own !== null) return own === text
  return (await listNodes(nodeDisk, dataRoot)).some(({ path }) => topicOfDirectory(path) === text)
}

/**
 * Also returns null for a directory that cannot be read. The code that opens it later reports the
 * error.
 */
function topicOfDirectory(path: string): string | null {
  try {
    return readTopic(nodeDisk, path)
  } catch {
    return null
  }
}

export function logReading(log: Log, { reading }: SettledTopic): void {
  if (reading === 'former') log('warn', 'topic.misread', plainFields({ detail: FORMER_WARNING }))
  if (reading !== 'meant') return
  const detail = 'the text around the topic is left out; version 0.1.0 reads it as another cluster'
  log('info', 'topic.unwrapped', { detail })
}
