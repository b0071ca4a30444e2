/** The error for an unknown command. It must never suggest a command that destroys data. */
import { distance } from '../../base/options/nearest.ts'
import { CommandError } from '../command.ts'

/**
 * These commands remove data or a member, or stop a node. They are never suggested, because users
 * run suggestions without checking.
 */
const NEVER_SUGGESTED = new Set(['abandon', 'del', 'leave', 'recover', 'rejoin', 'restore', 'stop'])

/** `group` is the preceding word, such as `snapshot`, or empty for a top-level command. */
export function unknownCommand(
  name: string,
  { names, group }: { readonly names: readonly string[]; readonly group: string },
): CommandError {
  const near = names
    .map((known) => ({ known, typos: distance(name, known) }))
    .filter(({ known, typos }) => typos <= Math.min(2, known.length / 3))
    .sort((a, b) => a.typos - b.typos)[0]?.known
  // If the best match is destructive, suggest nothing: the second best, such as `leader` for
  // `leavee`, would be wrong.
  const nearest = near === undefined || NEVER_SUGGESTED.has(near) ? null : near
  const full = [group, name].filter((word) => word !== '').join(' ')
  return new CommandError(
    'usage',
    `there is no command ${full}${nearest === null ? '' : `. Did you mean ${nearest}?`}`,
    `See: raft-p2p ${group === '' ? '' : `${group} `}--help`,
  )
}
