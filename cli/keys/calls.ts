/**
 * The commands for a state machine that was made with `defineMachine`: `call` changes its state,
 * `ask` reads it. Both print JSON.
 */
import { CommandError, EXIT } from '../../base/command-error.ts'
import { RaftError } from '../../protocol/errors.ts'
import type { ShellClient, View } from '../output/types.ts'
import { jsonLine } from './keys.ts'

export interface CallArguments {
  readonly name: string
  /** Each argument is parsed as JSON, or passed as a string if it is not valid JSON. */
  readonly args: readonly string[]
}

export async function callFunction(
  client: ShellClient,
  how: 'call' | 'ask',
  { name, args }: CallArguments,
  view: View,
): Promise<number> {
  try {
    const result = await client[how](name, args.map(argumentOf), { signal: view.signal })
    await view.print(jsonLine(result))
    return EXIT.ok
  } catch (error) {
    const isRefusal = error instanceof RaftError && error.code === 'command-failed'
    throw isRefusal ? new CommandError(error.code, `${name}: ${error.message}`) : error
  }
}

function argumentOf(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return text
  }
}
