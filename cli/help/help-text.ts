/** The part of `--help` that follows the flags or the actions. */
import { existsSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { type Entry, wordOf } from '../declaration.ts'
import { lasting } from '../installation.ts'

const UNITS: Readonly<Record<string, string>> = {
  D: 'D is a duration such as 250ms, 2s, 10m or 1h; a bare number is milliseconds.',
  BYTES: 'BYTES is a size such as 1048576, 512KiB, 64MiB or 1GiB.',
}

/**
 * Returns the last lines of a short help. `command` is the command's name, and is omitted for the
 * help of the whole program.
 */
export function shortHelpEnd(command?: string): string {
  const root = import.meta.url.endsWith('.ts') ? '../..' : '../../..'
  const manual = join(dirname(fileURLToPath(import.meta.url)), root, 'docs/README.md')
  return [
    '',
    command ? `All flags: raft-p2p ${command} --help-all` : 'All commands: raft-p2p --help-all',
    // The container image has no manual.
    ...(existsSync(manual) ? [`The manual: ${lasting(manual)}`] : []),
  ].join('\n')
}

export function exampleLines(examples: readonly string[] = []): string[] {
  const lines = examples.map((line) => `  raft-p2p ${line}`)
  return lines.length === 0 ? [] : ['', 'Examples:', ...lines]
}

/**
 * Returns the text below the flags. It explains only the placeholders, such as D, of the flags for
 * which `isListed` is true.
 */
export function helpBelow(entry: Entry, isListed: (flag: string) => boolean = () => true): string {
  const { usage, actions = [], notes = [] } = entry
  if (!('load' in entry)) {
    const more = `The flags of an action: raft-p2p ${wordOf(entry)} <action> --help`
    return ['', ...notes, more].join('\n')
  }
  const taken = new Set(
    Object.keys(entry.flags)
      .filter(isListed)
      .map((flag) => flag.split(' ')[1] ?? ''),
  )
  const lines = [
    ...[...taken].flatMap((takes) => UNITS[takes] ?? []),
    ...(/[<[]ids?\b/.test(usage)
      ? ["An id is a member's number, its name, or the first digits of its key."]
      : []),
    ...notes,
  ]
  return [
    ...listUnder('Forms:', Object.entries(entry.forms ?? {})),
    ...listUnder(
      'Actions:',
      actions.map((one) => [one.usage, one.help]),
    ),
    ...exampleLines(entry.examples),
    ...(lines.length === 0 ? [] : ['', ...lines]),
  ].join('\n')
}

function listUnder(heading: string, rows: readonly (readonly [string, string])[]): string[] {
  const width = Math.max(0, ...rows.map(([term]) => term.length))
  const lines = rows.map(([term, help]) => `  ${term.padEnd(width)}  ${help}`)
  return lines.length === 0 ? [] : ['', heading, ...lines]
}
