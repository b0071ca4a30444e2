/** Runs a command on a terminal, and answers its question as a person would. */
import { CLI, eventually, Running } from '../../support/process/harness.ts'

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
  const line = [process.execPath, CLI, ...args].map((part) => `'${part}'`).join(' ')
  const terminal = new Running({
    command: ['script', '--quiet', '--return', '--command', line, '/dev/null'],
    stdin: true,
  })
  await eventually(
    () => `the question\n${terminal.tail()}`,
    () => terminal.stdout.includes(`Type ${word} to go on: `),
  )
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
