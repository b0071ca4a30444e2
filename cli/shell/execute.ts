/** Runs one line of the shell and shows its result or its failure. Never throws. */

import pc from 'picocolors'
import { EXIT, failureOf, failureText, shownFailure } from '../../base/command-error.ts'
import { type Command, plainCommand, render } from '../../base/pure/advice.ts'
import { escapeControls } from '../../base/text/escape.ts'
import { jsonLine } from '../keys/keys.ts'
import type { DotCommand, ShellClient, View } from '../output/types.ts'
import { findCommand, type LineReaders } from './dispatch.ts'

/** A hint that suggests one of these commands shows it in the shell's syntax, such as `STATUS`. */
const OWN_COMMAND = /^(status|members|leader)\b(?! -)/

/**
 * The context that all lines of one shell run in. It is unrelated to a client's session in the log.
 */
export interface Session {
  readonly client: ShellClient
  readonly view: View
  readonly printError: (text: string) => Promise<void>
  readonly readers: LineReaders
  readonly dotCommands: ReadonlyMap<string, DotCommand>
}

export interface LineEnd {
  readonly exitCode: number
  /** The line asked to leave the shell. */
  readonly leave: boolean
}

export async function execute(
  session: Session,
  line: string,
  signal: AbortSignal,
): Promise<LineEnd> {
  const { client, view, readers, dotCommands } = session
  try {
    const found = findCommand(line, readers, dotCommands)
    if (found.remark !== undefined) view.remark(`warning: ${found.remark}`)
    if (found.type !== 'run') return { exitCode: EXIT.ok, leave: found.type === 'leave' }
    return { exitCode: await found.run(client, { ...view, signal }), leave: false }
  } catch (error) {
    return { exitCode: await showFailure(session, error), leave: false }
  }
}

function inShell(command: Command): string {
  if (command.on !== 'cluster' || !OWN_COMMAND.test(command.words)) return plainCommand(command)
  return command.words.replace(OWN_COMMAND, (name) => name.toUpperCase())
}

async function showFailure({ view, printError }: Session, error: unknown): Promise<number> {
  const failure = failureOf(error)
  const { exitCode, ...shown } = failure
  if (view.json) await view.print(jsonLine(shown))
  else {
    const { red, yellow } = pc.createColors(view.color)
    const text = failureText(shownFailure(error, (one) => render(one, inShell)))
    const [first = '', ...more] = escapeControls(text, 'layout').split('\n')
    await printError([(exitCode === EXIT.absent ? yellow : red)(first), ...more].join('\n'))
  }
  return exitCode
}
