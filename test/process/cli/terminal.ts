/** Runs a command on a terminal, and answers its question as a person would. */
import { CLI, eventually, Running } from '../../support/process/harness.ts'

/** Starts the command, and resolves when it asks for `word`. */
export async function untilAsked(
  args: readonly string[],
  word = 'yes',
  cli = CLI,
): Promise<Running> {
  const line = [process.execPath, cli, ...args].map((part) => `'${part}'`).join(' ')
  const terminal = new Running({
    command: ['script', '--quiet', '--return', '--command', `exec ${line}`, '/dev/null'],
    stdin: true,
  })
  await eventually(
    () => `the question\n${terminal.tail()}`,
    () => terminal.stdout.includes(`Type ${word} to go on: `),
  )
  return terminal
}

/**
 * Resolves when the command has ended. `word`: what the question must ask for. An `offer` that
 * follows is accepted.
 */
export async function onTerminal(
  args: readonly string[],
  answer: string,
  word = 'yes',
  offer?: string,
): Promise<Running> {
  const terminal = await untilAsked(args, word)
  terminal.write(`${answer}\r`)
  if (offer !== undefined) {
    await eventually(
      () => `the offer\n${terminal.tail()}`,
      () => terminal.stdout.includes(offer),
    )
    terminal.write('\r')
  }
  await terminal.ended()
  return terminal
}
