/**
 * The payload of a `command` entry: all commands that the leader took in one turn of its event loop, in their order, each `u32 length,
 * command`. Pure.
 */
import { ByteReader, ByteWriter, MalformedError } from '../../protocol/bytes.ts'
import { PAYLOAD_BYTES_MAX } from '../raft/entry-codec.ts'
import { mark } from '../raft/marks.ts'

const LENGTH_BYTES = 4
/** A turn with more writes makes several entries. So an Append stays small, and a larger command has an entry of its own. */
export const RUN_BYTES_MAX = 512 * 1024
export const COMMAND_BYTES_MAX = PAYLOAD_BYTES_MAX - LENGTH_BYTES

/** What a command takes in an entry. */
export function bytesInRun(command: Uint8Array): number {
  return LENGTH_BYTES + command.length
}

export function encodeRun(commands: readonly Uint8Array[]): Uint8Array {
  const writer = new ByteWriter(commands.reduce((sum, command) => sum + bytesInRun(command), 0))
  for (const command of commands) writer.bytes(command)
  return writer.finish()
}

/** Views of the payload. Bytes behind the last whole command are none: every member leaves out the same. */
export function readRun(payload: Uint8Array): Uint8Array[] {
  const reader = new ByteReader(payload)
  const commands: Uint8Array[] = []
  try {
    while (reader.remaining > 0) commands.push(reader.bytes())
  } catch (error) {
    if (!(error instanceof MalformedError)) throw error
    mark('commands: an entry ends in the middle of one')
  }
  return commands
}
