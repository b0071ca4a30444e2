/**
 * The shell, in which the user types commands such as GET and PUT. On a terminal it is interactive.
 * Otherwise it runs its input as a script. It knows the cluster only through the client it is
 * given, and never ends the process.
 */

import { EXIT } from '../../base/command-error.ts'
import { plain, type Text } from '../../base/pure/advice.ts'
import type { ShellOptions, View } from '../output/types.ts'
import { loadLineReaders } from './dispatch.ts'
import { execute, type Session } from './execute.ts'
import { runInteractive } from './interactive.ts'
import { linesOf } from './script-lines.ts'

export type { DotCommand, ShellClient, ShellOptions } from '../output/types.ts'

const WIDTH_DEFAULT = 80

/**
 * Runs the shell and leaves the client open. Resolves with the exit code, which for a script is
 * that of the first failed command.
 */
export async function runShell(options: ShellOptions): Promise<number> {
  const { input, output, errorOutput } = options
  const isTerminal = input.isTTY === true && output.isTTY === true
  const view: View = {
    json: options.json === true,
    isShell: true,
    isTerminal,
    width: () => output.columns ?? WIDTH_DEFAULT,
    color: options.color,
    print: (text) => write(output, text),
    remark: (line: Text) => void options.errorOutput.write(`${plain(line)}\n`),
    confirm: null,
    cluster: options.cluster,
  }
  const session: Session = {
    client: options.client,
    view,
    printError: (text) => write(errorOutput, text),
    readers: await loadLineReaders(),
    dotCommands: new Map(
      Object.entries(options.dotCommands ?? {}).map(([name, command]) => [
        `.${name.replace(/^\./, '').toLowerCase()}`,
        command,
      ]),
    ),
  }
  // The shell ignores write errors, because the reader may close the pipe early, as `head` does. In
  // the executable, cli.ts still exits on a stdout error.
  const ignore = (): void => {}
  output.on('error', ignore)
  errorOutput.on('error', ignore)
  try {
    if (isTerminal) return await runInteractive(session, options)
    return await runLines(session, input as unknown as AsyncIterable<string | Uint8Array>)
  } finally {
    output.off('error', ignore)
    errorOutput.off('error', ignore)
  }
}

/**
 * Runs a script line by line, and goes on after a failure. Returns the exit code of the first
 * command that failed.
 */
async function runLines(
  session: Session,
  input: AsyncIterable<string | Uint8Array>,
): Promise<number> {
  let first: number = EXIT.ok
  for await (const line of linesOf(input)) {
    const end = await execute(session, line, new AbortController().signal)
    if (first === EXIT.ok) first = end.exitCode
    if (end.leave) break
  }
  return first
}

/**
 * Writes with backpressure. Write errors are ignored, because a closed pipe is not a failure of the
 * command.
 */
function write(stream: NodeJS.WritableStream, text: string | Uint8Array): Promise<void> {
  return new Promise((resolve) => {
    stream.write(text, () => resolve())
  })
}
