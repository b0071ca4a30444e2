/** Reads the file that `--topic-file` names. */

import { CommandError } from '../../base/command-error.ts'
import { advice, locally } from '../../base/pure/advice.ts'
import { INPUT_BYTES_MAX, isMissing, readFileBytes } from '../../base/text/read.ts'
import { type WrittenTopic, writtenTopic } from '../../protocol/secure/written-topic.ts'

const HINT = advice`Make one with: ${locally('topic')} > FILE`

/** Reads a topic file. Call it only once, because the file may be a pipe. Throws CommandError. */
export function topicInFile(path: string): WrittenTopic {
  const bytes = readTopicBytes(path)
  const written = writtenTopic(bytes, `the topic file ${path}`)
  if (/^[\s\0\xfe\xff]*$/.test(bytes.toString('latin1')) && written.former === null) {
    throw new CommandError('topic-file', `the topic file ${path} is empty`, HINT)
  }
  return written
}

function readTopicBytes(path: string): Buffer {
  try {
    return readFileBytes(path, INPUT_BYTES_MAX.topic)
  } catch (error) {
    if (!isMissing(error)) throw error
    // Do not echo the path if it looks like a topic, which is a secret.
    const shown = /^rp1\w{20}/i.test(path)
      ? 'of that name: give a topic without --topic-file'
      : path
    throw new CommandError('topic-file', `there is no topic file ${shown}`, HINT)
  }
}
