/**
 * Parses JSON that people write: comments and trailing commas are allowed, and a syntax error has a
 * line and a column. An error never quotes a value, which may be a secret. Import this file lazily,
 * so that not every command loads the parser package at its start.
 */
import { isDeepStrictEqual } from 'node:util'
import { printParseErrorCode, visit } from 'jsonc-parser'
import { CommandError, UsageError } from '../command-error.ts'

export const JSON_DEPTH_MAX = 64
/**
 * The limit on the number of values in one text. It bounds memory: 3 bytes of text can take up to
 * 200 bytes once parsed.
 */
export const JSON_VALUES_MAX = 500_000

const CAUSES: Readonly<Record<string, string>> = {
  InvalidSymbol: 'unexpected character; keys and strings need straight double quotes',
  InvalidCharacter: 'a control character in a string must be escaped',
  InvalidEscapeCharacter: 'invalid escape; write a backslash as \\\\',
  InvalidUnicode: 'invalid \\u escape; write a backslash as \\\\',
  EndOfFileExpected: 'more text follows the value',
}

type Location = readonly [line: number, column: number]

/** An array or object that is not closed yet. */
interface Open {
  readonly members: unknown[] | Map<string, unknown>
  key: string
  keyAt: Location
}

/**
 * `source` names the input in errors, and `firstLine` is the number of the text's first line in it.
 * A key that is given twice with different values is an error. Throws CommandError.
 */
export function parseJsonText(text: string, source: string, firstLine = 1): unknown {
  const top: unknown[] = []
  const outer: Open[] = []
  let open: Open = { members: top, key: '', keyAt: [0, 0] }
  let count = 0

  function refuse(cause: string, [line, column]: Location): never {
    const location = `line ${line + firstLine}, column ${column + 1}`
    throw new UsageError(`${source} is not JSON: ${location}: ${cause}`)
  }
  function add(value: unknown): void {
    const { members, key, keyAt } = open
    if (++count > JSON_VALUES_MAX) {
      const what = `${source} has more than ${JSON_VALUES_MAX} JSON values`
      throw new CommandError('too-large', what, 'Split it')
    }
    if (Array.isArray(members)) members.push(value)
    else if (!members.has(key)) members.set(key, value)
    else if (!isDeepStrictEqual(members.get(key), value)) {
      refuse(`the key ${JSON.stringify(key.slice(0, 64))} is given twice`, keyAt)
    }
  }
  function begin(members: Open['members'], at: Location): void {
    if (outer.length === JSON_DEPTH_MAX) refuse(`nested deeper than ${JSON_DEPTH_MAX} levels`, at)
    outer.push(open)
    open = { members, key: '', keyAt: at }
  }
  function end(): void {
    const { members } = open
    open = outer.pop() ?? open
    add(Array.isArray(members) ? members : Object.fromEntries(members))
  }
  /**
   * Refuses a string with a lone surrogate, which UTF-8 cannot encode: it would be stored as
   * U+FFFD.
   */
  function whole<T>(value: T, at: Location): T {
    const isBroken = typeof value === 'string' && /\p{Surrogate}/u.test(value)
    return isBroken
      ? refuse(
          'a string has half of a surrogate pair: an escape from \\ud800 to \\udfff without its other half',
          at,
        )
      : value
  }

  visit(
    text,
    {
      onObjectBegin: (_offset, _length, line, column) => begin(new Map(), [line, column]),
      onArrayBegin: (_offset, _length, line, column) => begin([], [line, column]),
      onObjectEnd: end,
      onArrayEnd: end,
      onObjectProperty(key, _offset, _length, line, column) {
        open.keyAt = [line, column]
        open.key = whole(key, open.keyAt)
      },
      onLiteralValue: (value, _offset, _length, line, column) => add(whole(value, [line, column])),
      onError(code, _offset, _length, line, column) {
        const name = printParseErrorCode(code)
        refuse(CAUSES[name] ?? name.replaceAll(/\B[A-Z]/g, ' $&').toLowerCase(), [line, column])
      },
    },
    { allowTrailingComma: true },
  )
  return top[0]
}
