/**
 * The payload of a `command` entry: the commands that the leader has gathered into it, in order,
 * each as `u32 length, command`. Pure.
 */

import { mark } from '../../base/pure/marks.ts'
import { ByteReader, ByteWriter, orNull } from '../../protocol/bytes.ts'
import { type Command, commandFrom } from '../../protocol/protocol.ts'
import { PAYLOAD_BYTES_MAX } from '../raft/entry-codec.ts'

const LENGTH_BYTES = 4
/**
 * A larger batch is split into several entries, which keeps each Append small. A single larger
 * command gets an entry of its own. The limit is a quarter above TURN_BYTES (base/turn-budget.ts),
 * because a turn ends with the write that exceeds those. That write would otherwise need another
 * entry, and often another sync.
 */
export const BATCH_BYTES_MAX = 320 * 1024
export const COMMAND_BYTES_MAX = PAYLOAD_BYTES_MAX - LENGTH_BYTES

/** Returns the size of a command in an entry, including its length prefix. */
export function bytesInBatch(command: Uint8Array): number {
  return LENGTH_BYTES + command.length
}

export function encodeCommandBatch(commands: readonly Uint8Array[]): Uint8Array {
  const writer = new ByteWriter(commands.reduce((sum, command) => sum + bytesInBatch(command), 0))
  for (const command of commands) writer.bytes(command)
  return writer.finish()
}

/**
 * Reads a batch. Trailing bytes after the last complete command are ignored, identically on every
 * member.
 */
export class CommandBatchReader {
  readonly #reader: ByteReader

  constructor(payload: Uint8Array) {
    this.#reader = new ByteReader(payload)
  }

  /** Returns a reader over the next command, or null at the end. */
  next(): ByteReader | null {
    const reader = this.#reader
    if (reader.remaining === 0) return null
    const part = orNull(() => reader.part())
    if (part !== null) return part
    mark('commands: an entry ends in the middle of one')
    reader.skip(reader.remaining)
    return null
  }

  /**
   * Decodes the next `countMax` commands, or fewer at the end of the batch. A malformed command
   * becomes null.
   */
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

/** Returns the encoded commands as views of the payload, without copying. */
export function readCommandBatch(payload: Uint8Array): Uint8Array[] {
  const batch = new CommandBatchReader(payload)
  const commands: Uint8Array[] = []
  for (let part = batch.next(); part !== null; part = batch.next()) commands.push(part.rest())
  return commands
}
