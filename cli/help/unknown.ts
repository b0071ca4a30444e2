/** The error for an unknown command. It must never suggest a command that destroys data. */
import { distance } from '../../base/options/nearest.ts'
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
