/** A command that loads the whole state into memory first checks that this machine has enough. */
import { machineMemory } from '../../base/machine-memory.ts'
import { shortageText } from '../../node/runtime/monitors/memory-shortage.ts'
import { mayHold } from '../../options/memory.ts'
import { CommandError, type Invocation, warn } from '../command.ts'

const WAY_OUT = 'Add memory or swap, or run this command on a larger machine'

/** Throws CommandError if the data cannot fit, and warns if it may not. */
export function checkMemory({ io }: Invocation, what: string, bytes: number): void {
  const memory = machineMemory()
  const text = shortageText(what, bytes, memory)
  if (!mayHold(memory, bytes)) throw new CommandError('memory', text, WAY_OUT)
  if (!mayHold(memory, 2 * bytes)) warn(io, `${text} ${WAY_OUT}, if it is killed.`)
}
