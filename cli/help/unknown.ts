/** The error for an unknown command. It must never suggest a command that destroys data. */
import { CommandError } from '../command.ts'

/** Users type what is suggested. These commands remove data or a member, or stop a node. */
const NEVER_SUGGESTED = new Set(['del', 'leave', 'recover', 'rejoin', 'restore', 'stop'])

/** `group`: the word before, such as `snapshot`, or empty. */
export function unknownCommand(
  name: string,
  { names, group }: { readonly names: readonly string[]; readonly group: string },
): CommandError {
  const near = names
    .map((known) => ({ known, typos: distance(name, known) }))
    .filter(({ known, typos }) => typos <= Math.min(2, known.length / 3))
    .sort((a, b) => a.typos - b.typos)[0]?.known
  // `leavee` is not meant to be `leader` either.
  const nearest = near === undefined || NEVER_SUGGESTED.has(near) ? null : near
  const full = [group, name].filter((word) => word !== '').join(' ')
  return new CommandError(
    'usage',
    `there is no command ${full}${nearest === null ? '' : `. Did you mean ${nearest}?`}`,
    `See: raft-p2p ${group === '' ? '' : `${group} `}--help`,
  )
}

/** Letters to add, leave out, replace or swap with their neighbour until one word is the other. */
function distance(from: string, to: string): number {
  let beforeLast: number[] = []
  let last = Array.from({ length: to.length + 1 }, (_, at) => at)
  for (let i = 1; i <= from.length; i++) {
    const row = [i]
    for (let j = 1; j <= to.length; j++) {
      const isSame = from[i - 1] === to[j - 1]
      const isSwapped = from[i - 1] === to[j - 2] && from[i - 2] === to[j - 1]
      row[j] = Math.min(
        (last[j] ?? 0) + 1,
        (row[j - 1] ?? 0) + 1,
        (last[j - 1] ?? 0) + (isSame ? 0 : 1),
        isSwapped ? (beforeLast[j - 2] ?? 0) + 1 : Number.POSITIVE_INFINITY,
      )
    }
    beforeLast = last
    last = row
  }
  return last[to.length] ?? 0
}
