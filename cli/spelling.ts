/**
 * Finds the command or action that a typed word means, on the command line and in the shell. A
 * declared name or alias always wins over another spelling, so `backup ls` is not `backup list`.
 */
import { type CommandSpec, type Entry, wordOf } from './declaration.ts'

const SYNONYMS: readonly (readonly string[])[] = [
  ['list', 'ls'],
  ['remove', 'rm'],
]

/**
 * A command with actions is a noun, and is accepted in the singular and in the plural. Other
 * commands are not: `keys` must not run `key`, which makes a key pair.
 */
export function entryNamed<One extends Entry>(
  word: string,
  entries: readonly One[],
): One | undefined {
  return (
    declaredAs(word, entries) ??
    entries.find((entry) => {
      const name = wordOf(entry)
      const isNoun = entry.actions !== undefined
      return areSynonyms(word, name) || (isNoun && (word === `${name}s` || `${word}s` === name))
    })
  )
}

/**
 * Matches an action in any letter case, but not in another grammatical number. `user tokens ada`
 * reads like a listing but would revoke her token, and `undo key a` would restore all keys that
 * begin with `a`.
 */
export function actionNamed(
  typed: string,
  actions: readonly CommandSpec[],
): CommandSpec | undefined {
  const word = typed.toLowerCase()
  return declaredAs(word, actions) ?? actions.find((one) => areSynonyms(word, wordOf(one)))
}

export function declaredAs<One extends Entry>(
  word: string,
  entries: readonly One[],
): One | undefined {
  return entries.find((entry) => wordOf(entry) === word || entry.alias === word)
}

function areSynonyms(one: string, other: string): boolean {
  return SYNONYMS.some((words) => words.includes(one) && words.includes(other))
}
