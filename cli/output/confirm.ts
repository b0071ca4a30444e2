/** Asks for confirmation before a command that no other command can undo. */
import { CommandError, type Invocation, type Io, switchFlag, textFlag } from '../command.ts'
import { IN_SHELL } from '../stdio.ts'

/**
 * Requires the user to type `word` on a terminal, or to pass `--confirm <word>`. Throws
 * CommandError `not-confirmed` otherwise.
 */
export async function confirm(
  invocation: Invocation,
  { word, what }: { readonly word: string; readonly what: readonly string[] },
): Promise<void> {
  const given = textFlag(invocation, 'confirm')
  if (given === word) return
  const { io, json } = invocation
  if (given === null && io.stdin.isTTY === true && !json) return ask(io, word, what)
  throw new CommandError(
    'not-confirmed',
    given === null
      ? 'this needs a confirmation, which cannot be asked for in a script or with --json'
      : `${given} is not the expected value of --confirm`,
    [...what, `Confirm with: --confirm ${word}`].join('\n'),
  )
}

/**
 * Asks the user to type `yes` before a step such as removing a member, and throws CommandError
 * `not-confirmed` for any other answer. It returns without asking if `--yes` is given or stdin is
 * not a terminal. Otherwise, with `--json`, it throws instead of asking.
 */
export async function confirmOnTerminal(
  invocation: Invocation,
  what: readonly string[],
): Promise<void> {
  const { io, json } = invocation
  if (!isAsked(invocation)) return
  if (!json) return ask(io, 'yes', what)
  const hint = [...what, 'Confirm with: --yes'].join('\n')
  throw new CommandError(
    'not-confirmed',
    'this needs a confirmation, which cannot be asked for with --json',
    hint,
  )
}

export function isAsked(invocation: Invocation): boolean {
  const { io } = invocation
  return (io.stdin.isTTY === true || io.env[IN_SHELL] === 'asks') && !switchFlag(invocation, 'yes')
}

/** Asks a question to which Enter means yes. Ctrl-C and Ctrl-D throw `not-confirmed`. */
export async function offer({ io }: Invocation, what: string, question: string): Promise<boolean> {
  const typed = await prompt(io, [what], `${question} [Y/n] `)
  if (typed !== null) return !/^no?$/i.test(typed)
  throw new CommandError('not-confirmed', 'the question was not answered, so nothing was changed')
}

/** Prints `what`, and throws unless the user then types `word`. */
async function ask(io: Io, word: string, what: readonly string[]): Promise<void> {
  if ((await prompt(io, what, `Type ${word} to go on: `)) === word) return
  throw new CommandError('not-confirmed', `"${word}" was not typed, so nothing was changed`)
}

/** Returns null after Ctrl-C or Ctrl-D. Uses stderr when stdout is a file or a pipe. */
async function prompt(io: Io, what: readonly string[], question: string): Promise<string | null> {
  if (io.env[IN_SHELL]) {
    process.send?.(
      question.startsWith('Type yes') ? what : [...what, question.replace(' [Y/n] ', '')],
    )
    return new Promise((resolve) =>
      process.once('message', (isYes) => resolve(isYes ? 'yes' : 'no')),
    )
  }
  const output = io.stdout.isTTY === true ? io.stdout : io.stderr
  for (const line of what) output.write(`${line}\n`)
  // Loaded late: most commands never ask.
  const { createInterface } = await import('node:readline/promises')
  const terminal = createInterface({ input: io.stdin, output })
  try {
    const typed = await terminal.question(question).catch(() => null)
    if (typed === null) output.write('\n')
    return typed?.trim() ?? null
  } finally {
    terminal.close()
  }
}
