/** The part of `--help` that follows the flags or the actions. */
import { type Entry, wordOf } from '../declaration.ts'

const UNITS: Readonly<Record<string, string>> = {
  D: 'D is a duration such as 250ms, 2s, 10m or 1h; a bare number is milliseconds.',
  BYTES: 'BYTES is a size such as 1048576, 512KiB, 64MiB or 1GiB.',
}

export function helpBelow(entry: Entry): string {
  const { usage, actions = [], notes = [] } = entry
  if (!('load' in entry)) {
    const more = `The flags of an action: raft-p2p ${wordOf(entry)} <action> --help`
    return ['', ...notes, more].join('\n')
  }
  const taken = new Set(Object.keys(entry.flags).map((flag) => flag.split(' ')[1] ?? ''))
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
    ...(lines.length === 0 ? [] : ['', ...lines]),
  ].join('\n')
}

function listUnder(heading: string, rows: readonly (readonly [string, string])[]): string[] {
  const width = Math.max(0, ...rows.map(([term]) => term.length))
  const lines = rows.map(([term, help]) => `  ${term.padEnd(width)}  ${help}`)
  return lines.length === 0 ? [] : ['', heading, ...lines]
}
