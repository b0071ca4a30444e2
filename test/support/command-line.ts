/** Parses command lines in this process, without running them. */
import { CommanderError } from 'commander'
import { failureOf, type Io } from '../../cli/command.ts'
import { nameOf } from '../../cli/declaration.ts'
import { parseCommandLine } from '../../cli/program.ts'

export interface Parsed {
  /** The command with its action, then `[arguments]` and `--flag=value`. Null if nothing runs. */
  readonly meaning: string | null
  readonly code: number
  readonly stdout: string
  /** It includes the message and the hint of a thrown error. */
  readonly stderr: string
}

/** `line` has the words after `raft-p2p`, none with a space in it. */
export async function parsed(line: string, env: Io['env'] = {}): Promise<Parsed> {
  const printed = { stdout: '', stderr: '' }
  const stream = (name: keyof typeof printed) => ({
    write: (text: string) => (printed[name] += text),
  })
  const io = { stdout: stream('stdout'), stderr: stream('stderr'), env } as unknown as Io
  try {
    const { spec, invocation } = await parseCommandLine(line.split(' ').filter(Boolean), io)
    const flags = Object.entries(invocation.flags)
      .filter(([, value]) => value !== undefined)
      .map(([flag, value]) => (value === true ? `--${flag}` : `--${flag}=${value}`))
    const args = invocation.args.map((text) => `[${text}]`)
    return { meaning: [nameOf(spec), ...args, ...flags.sort()].join(' '), code: 0, ...printed }
  } catch (error) {
    if (error instanceof CommanderError)
      return { meaning: null, code: error.exitCode === 0 ? 0 : 2, ...printed }
    const { exitCode, message, hint } = failureOf(error)
    return { meaning: null, code: exitCode, ...printed, stderr: `${message}\n${hint ?? ''}` }
  }
}
