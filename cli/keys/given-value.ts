/** The value of `put` and `append`: the words of the command line, stdin, or a file. */
import { createReadStream } from 'node:fs'
import { readStreamBytes } from '../../base/text/read.ts'
import { VALUE_BYTES_CEILING } from '../../options/config.ts'
import { CommandError, type Invocation, textFlag, UsageError } from '../command.ts'

export async function givenValue(invocation: Invocation): Promise<string | Uint8Array> {
  const [, ...words] = invocation.args
  const file = textFlag(invocation, 'file')
  if ((file === null) === (words.length === 0)) {
    throw new UsageError(
      `give the value in one way: as words, as - for stdin, or by --file FILE; found ${file === null ? 'no value' : 'both words and --file'}`,
    )
  }
  const text = words.join(' ')
  if ((file ?? text) === '-') return bytesIn(invocation.io.stdin, 'stdin')
  return file === null ? text : bytesIn(createReadStream(file), file)
}

/**
 * Reads the stream, but fails beyond the largest value that any node accepts, because the stream
 * may never end.
 */
async function bytesIn(stream: AsyncIterable<Uint8Array>, name: string): Promise<Uint8Array> {
  return readStreamBytes(stream, name, VALUE_BYTES_CEILING).catch((error: CommandError) => {
    if (error.code !== 'too-large') throw error
    const what = `${name} has more than ${VALUE_BYTES_CEILING} bytes, and no node accepts such a value`
    throw new CommandError('too-large', what, 'Split it into several values')
  })
}
