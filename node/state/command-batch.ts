/**
 * The payload of a `command` entry: all commands that the leader took in one turn of its event loop, in their order, each `u32 length,
 * command`. Pure.
 */

import { mark } from '../../base/pure/marks.ts'
import { ByteReader, ByteWriter, orNull } from '../../protocol/bytes.ts'
import { type Command, commandFrom } from '../../protocol/protocol.ts'
import { PAYLOAD_BYTES_MAX } from '../raft/entry-codec.ts'

const LENGTH_BYTES = 4
/** A turn with more writes makes several entries. So an Append stays small, and a larger command has an entry of its own. */
export const BATCH_BYTES_MAX = 512 * 1024
export const COMMAND_BYTES_MAX = PAYLOAD_BYTES_MAX - LENGTH_BYTES

/** What a command takes in an entry. */
export function bytesInBatch(command: Uint8Array): number {
  return LENGTH_BYTES + command.length
}

export function encodeCommandBatch(commands: readonly Uint8Array[]): Uint8Array {
  const writer = new ByteWriter(commands.reduce((sum, command) => sum + bytesInBatch(command), 0))
  for (const command of commands) writer.bytes(command)
  return writer.finish()
}

/** Bytes behind the last whole command are none: every member leaves out the same. */
export class CommandBatchReader {
  readonly #reader: ByteReader

  constructor(payload: Uint8Array) {
    this.#reader = new ByteReader(payload)
  }

  /** The bytes of the next command. Null at the end. */
  next(): ByteReader | null {
    const reader = this.#reader
    if (reader.remaining === 0) return null
    const part = orNull(() => reader.part())
    if (part !== null) return part
    mark('commands: an entry ends in the middle of one')
    reader.skip(reader.remaining)
    return null
  }

  /** The next ones, fewer only at the end. Null stands for a malformed one. */
  commands(countMax: number): (Command | null)[] {
    const commands: (Command | null)[] = []
    while (commands.length < countMax) {
      const part = this.next()
      if (part === null) break
      commands.push(orNull(() => commandFrom(part)))
    }
    return commands
  }
}

/** Views of the payload. */
export function readCommandBatch(payload: Uint8Array): Uint8Array[] {
  const batch = new CommandBatchReader(payload)
  const commands: Uint8Array[] = []
  for (let part = batch.next(); part !== null; part = batch.next()) commands.push(part.rest())
  return commands
}
