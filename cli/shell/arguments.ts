/** Parses the arguments in a line of the shell. Invalid arguments throw UsageError. */

import { UsageError } from '../../base/command-error.ts'
import type { Expected } from '../../client/client.ts'
import type { FlagSpec } from '../../options/config.ts'
import type { Work } from '../output/types.ts'
import { type LineReader, type Word, wholeNumber } from '../output/words.ts'

/** Returns the parser of a command that takes no arguments. */
export function alone(run: Work): (line: LineReader) => Work {
  return (line) => {
    if (!line.atEnd) throw new UsageError('this command takes no arguments')
    return run
  }
}

/** Returns the text of each argument, after checking their number. */
export function textsOf(
  words: readonly Word[],
  { min, max }: { readonly min: number; readonly max: number },
): string[] {
  if (words.length >= min && words.length <= max) return words.map(({ text }) => text)
  const wanted = `${min === max ? max : `${min} to ${max}`} argument${min === 1 && max === 1 ? '' : 's'}`
  throw new UsageError(`this command takes ${wanted}, but has ${words.length}`)
}

export function keyFrom(line: LineReader): Word {
  const key = line.word()
  if (key === null || key.bytes.length === 0)
    throw new UsageError('a key is missing: write it after the command')
  return key
}

/** Parses the leading flags, each with its value if it takes one, and then the key. */
export function flagsAndKeyFrom(
  line: LineReader,
  specs: readonly FlagSpec[],
): { key: Uint8Array; given: Map<string, string | undefined> } {
  const given = new Map<string, string | undefined>()
  for (;;) {
    const { quoted, text, bytes } = keyFrom(line)
    const spec = specs.find(({ flag }) => !quoted && text === `--${flag}` && !given.has(flag))
    if (spec === undefined) return { key: bytes, given }
    given.set(spec.flag, spec.takes === null ? undefined : line.word()?.text)
  }
}

export function onlyKeyFrom(line: LineReader): Uint8Array {
  const key = keyFrom(line)
  endAfterKey(line)
  return key.bytes
}

export function endAfterKey(line: LineReader): void {
  if (line.atEnd) return
  throw new UsageError('this command takes one key', 'Write a key with spaces in quotes: "a key"')
}

/** Parses the condition of CAS: `key expected`, `--absent key` or `--revision N key`. */
export function comparisonFrom(line: LineReader): { key: Uint8Array; expected: Expected } {
  const first = keyFrom(line)
  if (!first.quoted && first.text === '--absent') {
    return { key: keyFrom(line).bytes, expected: null }
  }
  if (!first.quoted && first.text === '--revision') {
    const revision = wholeNumber(line.word()?.text, '--revision')
    return { key: keyFrom(line).bytes, expected: { revision } }
  }
  const expected = line.word()
  if (expected === null) throw new UsageError('CAS needs the expected value and a new one')
  return { key: first.bytes, expected: expected.bytes }
}

/** Parses an optional prefix followed by named values, as in `users/ LIMIT 10`. */
export function rangeFrom<Name extends string>(
  words: readonly Word[],
  command: string,
  names: readonly Name[],
): { prefix: Uint8Array; named: { [name in Name]?: string } } {
  const nameAt = (at: number): Name | undefined => {
    const { quoted = true, text = '' } = words[at] ?? {}
    return names.find((name) => !quoted && text.replace(/^--/, '').toUpperCase() === name)
  }
  const named: { [name in Name]?: string } = {}
  let at = nameAt(0) === undefined ? 1 : 0
  const prefix = at === 0 ? undefined : words[0]
  for (; at < words.length; at += 2) {
    const name = nameAt(at)
    if (name === undefined || named[name] !== undefined) {
      const wanted = ['a prefix', ...names.map((one) => `${one} n`)]
      throw new UsageError(
        `${command} takes ${wanted.slice(0, -1).join(', ')} and ${wanted.at(-1)}`,
        'Quote a prefix that has spaces',
      )
    }
    named[name] = words[at + 1]?.text ?? ''
  }
  return { prefix: prefix?.bytes ?? new Uint8Array(0), named }
}

/** Removes the switch from `words`, and returns whether it was there. */
export function takeSwitch(words: Word[], name: string): boolean {
  const at = words.findIndex(({ quoted, text }) => !quoted && text.toLowerCase() === name)
  if (at !== -1) words.splice(at, 1)
  return at !== -1
}
