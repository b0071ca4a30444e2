/**
 * Chooses between the two readings of a written topic (protocol/secure/written-topic.ts) by the data on this machine. A data directory
 * that was made under the former reading keeps it: under the other one its node would start blank, in another cluster.
 */
import { statSync } from 'node:fs'
import { resolve } from 'node:path'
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
import { readTopic } from './directory.ts'
import { listNodes } from './local-nodes.ts'
import { nodeDisk } from './node-disk.ts'

export interface Place {
  /** The directory that the user named. */
  readonly data: string | null
  readonly dataRoot: string
}

export interface SettledTopic {
  /** In the grammar of `parseTopic`. */
  readonly topic: string
  /** `plain`: there is only one. */
  readonly reading: 'plain' | 'meant' | 'former'
}

/** A topic that was given as a text, in which case it may be the name of a topic file by mistake. */
export function topicInText(text: string): WrittenTopic {
  const written = writtenTopic(text)
  const isMistake = written.meant === text && parseTopic(text).isPhrase && namesTopicFile(text)
  return isMistake ? { text, meant: fileNameError(), former: text } : written
}

/** A script that happens to be called like the phrase is none. */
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

/** Throws TopicError. */
export async function settleTopic(written: WrittenTopic, place: Place): Promise<SettledTopic> {
  const { former } = written
  if (former !== null && (await hasDataOf(former, place)))
    return { topic: former, reading: 'former' }
  return { topic: meantTopic(written), reading: former === null ? 'plain' : 'meant' }
}

/** A named directory that has a topic decides alone. */
export async function hasDataOf(topic: string, { data, dataRoot }: Place): Promise<boolean> {
  const { text } = parseTopic(topic)
  const own = data === null ? null : topicOfDirectory(resolve(data))
  if (own !== null) return own === text
  return (await listNodes(nodeDisk, dataRoot)).some(({ path }) => topicOfDirectory(path) === text)
}

/** Null also for a directory that cannot be read: whoever opens it says why. */
function topicOfDirectory(path: string): string | null {
  try {
    return readTopic(nodeDisk, path)
  } catch {
    return null
  }
}

export function logReading(log: Log, { reading }: SettledTopic): void {
  if (reading === 'former') log('warn', 'topic.misread', { detail: FORMER_WARNING })
  if (reading !== 'meant') return
  const detail = 'the text around the topic is left out; version 0.1.0 reads it as another cluster'
  log('info', 'topic.unwrapped', { detail })
}
