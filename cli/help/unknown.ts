/** The errors for an unknown command or action. They must never suggest one that destroys data. */

import { UsageError } from '../../base/command-error.ts'
import { distance } from '../../base/options/nearest.ts'
import { advice, locally, onCluster, type Text } from '../../base/pure/advice.ts'
import { type Entry, nameOf, wordOf } from '../declaration.ts'

/**
 * These remove data, a member or a credential, or stop a node. They are never suggested, because
 * users run suggestions without checking.
 */
export const NEVER_SUGGESTED = new Set([
  ...['del', 'leave', 'recover', 'rejoin', 'stop', 'abandon', 'break', 'off', 'prune', 'remove'],
  ...['replace', 'restore', 'revoke', 'rm', 'rotate', 'uninstall', 'unset', 'user token'],
  ...['purge', 'salvage', 'mend', 'unshare'],
])

/**
 * Hints for the words that other tools have as commands. Where the right command destroys
 * something, the hint names only its help.
 */
const FOREIGN_WORDS: ReadonlyMap<string, Text> = new Map([
  [
    'logs',
    advice`An app's log: ${onCluster('functions logs <name>')}\nA node logs to its stderr, and a service to the journal.`,
  ],
  [
    'restore',
    advice`To take back a mistake, see: ${locally('undo --help')}\nTo begin a new cluster from a backup, see: ${locally('backup restore --help')}`,
  ],
  [
    'rm',
    advice`For a key, see: ${locally('del --help')}\nFor a file, see: ${locally('files rm --help')}\nFor an app, see: ${locally('functions remove --help')}`,
  ],
])

export function unknownCommand(word: string, table: readonly Entry[]): UsageError {
  // For `keys`, suggest `list`. The closest match would be `key`, which is about the node's key
  // pair.
  const meant = word === 'keys' ? 'list' : word
  return new UsageError(
    `there is no command ${word}${suggestion(meant, table)}`,
    FOREIGN_WORDS.get(word) ?? advice`See: ${locally('--help-all')}`,
  )
}

export function unknownAction(word: string, entry: Entry): UsageError {
  // Do not echo anything but a plain word. It may be a secret in the wrong place, such as the
  // webhook in `alerts <url>`.
  if (!/^[a-z-]{1,20}$/i.test(word)) return missingAction(entry)
  const name = wordOf(entry)
  return new UsageError(
    `there is no command ${name} ${word}${suggestion(word, entry.actions ?? [])}`,
    advice`The actions are ${actionsText(entry)}. See: ${locally(`${name} --help`)}`,
  )
}

export function missingAction(entry: Entry): UsageError {
  const name = wordOf(entry)
  return new UsageError(
    `${name} takes one of the actions ${actionsText(entry)}, but none of them was given`,
    advice`See: ${locally(`${name} --help`)}`,
  )
}

function actionsText({ actions = [] }: Entry): string {
  return actions.map(wordOf).join(', ')
}

function suggestion(word: string, entries: readonly Entry[]): string {
  const near = entries
    .map((entry) => ({ entry, typos: distance(word, wordOf(entry)) }))
    .filter(({ entry, typos }) => typos <= Math.min(2, wordOf(entry).length / 3))
    .sort((a, b) => a.typos - b.typos)[0]?.entry
  // If the best match is destructive, suggest nothing: the second best, such as `leader` for
  // `leavee`, would be wrong.
  if (near === undefined || [wordOf(near), nameOf(near)].some((one) => NEVER_SUGGESTED.has(one)))
    return ''
  return `. Did you mean ${wordOf(near)}?`
}
