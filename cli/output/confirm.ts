/** Asks for confirmation before a command that no other command can undo. */

import { joined, type Text } from '../../base/pure/advice.ts'
import { escapeControls } from '../../base/text/escape.ts'
import type { Loss } from '../../protocol/status.ts'
import {
  CommandError,
  type Invocation,
  type Io,
  report,
  switchFlag,
  textFlag,
  withClusterFlags,
} from '../command.ts'
import { IN_SHELL } from '../stdio.ts'

/** What a command is about to do. */
export interface Plan {
  /** Sentences that say what is lost, such as "This removes the user ada." */
  readonly what: readonly Text[]
  /** The losses that a dry run has returned. They are shown after `what`. */
  readonly losses?: readonly Loss[]
  /** The fields that `--dry-run --json` prints beside `dryRun` and `plan`. */
  readonly value?: object
  /**
   * Marks a command that scripts may run without `--yes`, even when they are started from a
   * terminal. Such a command does not ask with `--json` or with redirected output.
   */
  readonly wasUnasked?: boolean
  /** Skips the prompt, because nothing is lost, or only the one item that the user has named. */
  readonly isMinor?: boolean
}

/**
 * Shows the plan and asks for confirmation, as `confirmOnTerminal` does. Call it before the first
 * change. With `--dry-run` it prints the plan and returns false, and the command must then end with
 * exit code 0.
 */
export async function mayProceed(invocation: Invocation, plan: Plan): Promise<boolean> {
  if (reportsDryRun(invocation, plan)) return false
  if (plan.isMinor) return true
  if (!plan.wasUnasked || needsPlan(invocation))
    await confirmOnTerminal(invocation, linesOfPlan(plan))
  return true
}

function linesOfPlan({ what, losses = [] }: Plan): Text[] {
  return [...what, ...losses.flatMap(({ text }) => text.split('\n'))]
}

/**
 * Whether the plan of a `wasUnasked` command would be shown: in a dry run, or to a user on a
 * terminal. If not, the command can skip computing a costly plan.
 */
export function needsPlan(invocation: Invocation): boolean {
  if (switchFlag(invocation, 'dry-run')) return true
  return !invocation.json && invocation.io.stdout.isTTY === true && isAsked(invocation)
}

/** With `--dry-run`, prints the plan and returns true. It never asks. */
export function reportsDryRun(invocation: Invocation, plan: Plan): boolean {
  if (!switchFlag(invocation, 'dry-run')) return false
  const { value, lines } = dryRunOf(plan)
  report(invocation, value, lines)
  return true
}

/** Returns what a dry run prints: `value` with --json, and otherwise `lines`. */
export function dryRunOf(plan: Plan): { value: object; lines: Text[] } {
  const what = linesOfPlan(plan)
  const value = { losses: plan.losses, ...plan.value }
  return {
    value: { ...value, dryRun: true, plan: what },
    lines: [...what.map((line) => escapeControls(line, 'layout')), 'Nothing was changed.'],
  }
}

/**
 * Requires the user to type `word` on a terminal, or to pass `--confirm <word>`. Throws
 * CommandError `not-confirmed` otherwise.
 */
export async function confirm(
  invocation: Invocation,
  { word, what }: { readonly word: string; readonly what: readonly Text[] },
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
    joined([...what, `Confirm with: --confirm ${word}`], '\n'),
  )
}

/**
 * Asks the user to type `yes` before a step such as removing a member, and throws CommandError
 * `not-confirmed` for any other answer. It returns without asking if `--yes` is given or stdin is
 * not a terminal. Otherwise, with `--json`, it throws instead of asking.
 */
export async function confirmOnTerminal(
  invocation: Invocation,
  what: readonly Text[],
): Promise<void> {
  const { io, json } = invocation
  if (!isAsked(invocation)) return
  if (!json) return ask(io, 'yes', what)
  const hint = joined([...what, 'Confirm with: --yes'], '\n')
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
export async function offer({ io }: Invocation, what: Text, question: string): Promise<boolean> {
  const typed = await prompt(io, [what], `${question} [Y/n] `)
  if (typed !== null) return !/^no?$/i.test(typed)
  throw new CommandError('not-confirmed', 'the question was not answered, so nothing was changed')
}

/** Prints `what`, and throws unless the user then types `word`. */
async function ask(io: Io, word: string, what: readonly Text[]): Promise<void> {
  if ((await prompt(io, what, `Type ${word} to go on: `)) === word) return
  throw new CommandError('not-confirmed', `"${word}" was not typed, so nothing was changed`)
}

/** Returns null after Ctrl-C or Ctrl-D. Uses stderr when stdout is a file or a pipe. */
async function prompt(io: Io, what: readonly Text[], question: string): Promise<string | null> {
  if (io.env[IN_SHELL]) {
    process.send?.(
      question.startsWith('Type yes') ? what : [...what, question.replace(' [Y/n] ', '')],
    )
    return new Promise((resolve) =>
      process.once('message', (isYes) => resolve(isYes ? 'yes' : 'no')),
    )
  }
  const output = io.stdout.isTTY === true ? io.stdout : io.stderr
  for (const line of what) output.write(`${escapeControls(withClusterFlags(io, line), 'layout')}\n`)
  // Imported lazily, because most commands never ask.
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
