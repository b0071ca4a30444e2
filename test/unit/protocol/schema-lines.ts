/** Lists what members must agree on about catalog and user changes, one fact in each line. */

import * as assert from 'uvu/assert'
import { CHANGES, OUTCOMES } from '../../../node/state/catalog/changes.ts'
import { chunkName, KEYS } from '../../../node/state/catalog/records.ts'
import { USERS_LEVEL } from '../../../protocol/levels.ts'
import type { Field, Guard } from '../../../protocol/schema.ts'
import { CHANGE_OUTCOMES, USER_CHANGE } from '../../../protocol/users.ts'

const SAMPLES = [true, null, ['a', 'b'], chunkName('a'.repeat(24), 0)]

/** Finds the range of numbers that `accepts` takes, if it begins at 64 or below. */
function rangeOf(what: string, max: number, accepts: (number: number) => boolean): string[] {
  const first = Array.from({ length: 65 }, (_, at) => at).find(accepts)
  if (first === undefined) return []
  let last = first
  let refused = max + 1
  while (refused - last > 1) {
    const middle = last + Math.floor((refused - last) / 2)
    if (accepts(middle)) last = middle
    else refused = middle
  }
  return [`${what} ${first}..${last === max ? '' : last}`]
}

/** Describes an ordinary guard by what it accepts, so that a changed limit changes its line. */
function describe(path: string, guard: Guard): string {
  const accepted = [
    ...rangeOf('integer', Number.MAX_SAFE_INTEGER, guard),
    ...rangeOf('text', 2 ** 22, (length) => guard('a'.repeat(length))),
  ]
  if (accepted.length === 0)
    accepted.push(...SAMPLES.filter(guard).map((one) => `like ${JSON.stringify(one)}`))
  assert.ok(
    accepted.length > 0 && !guard({}),
    `${path} must be built with protocol/schema.ts, or accept one of SAMPLES`,
  )
  return accepted.join(' or ')
}

function checked(path: string, level: unknown): number {
  assert.ok(Number.isInteger(level), `${path} must have a feature level, but has ${level}`)
  return level as number
}

/** A part is never older than what contains it, so its line has the higher of both levels. */
function linesOf(path: string, level: number, guard: Guard, said = ''): string[] {
  const { form } = guard
  const line = (what: string): string => `level ${level} ${path}: ${said}${what}`
  const inner = (name: string, own: unknown) => Math.max(level, checked(`${path}.${name}`, own))
  switch (form?.kind) {
    case undefined:
      return [line(describe(path, guard))]
    case 'optional':
      return linesOf(path, level, form.present, `${said}optional `)
    case 'list':
      return linesOf(path, level, form.item, `${said}up to ${form.lengthMax} of `)
    case 'choice':
      return [
        line('choice'),
        ...Array.from(
          form.levels,
          ([name, own]) => `level ${inner(`${name}`, own)} ${path} = ${name}`,
        ),
      ]
    case 'record':
      return [
        line('record'),
        ...[...form.fields].flatMap(([name, field]) => {
          const since = inner(name, field[0])
          assert.ok(
            since === level || field[1](undefined),
            `${path}.${name} must be optional, because entries of level ${level} lack it`,
          )
          return linesOf(`${path}.${name}`, since, field[1])
        }),
      ]
  }
}

export function schemaLines(): string[] {
  const keyOf = (key: unknown) => (typeof key === 'function' ? key([1, 2], 'B', 'C') : key)
  return [
    ...Object.entries<Field>(CHANGES).flatMap(([type, field]) =>
      linesOf(`catalog ${type}`, checked(type, field[0]), field[1]),
    ),
    ...linesOf('user change', USERS_LEVEL, USER_CHANGE),
    ...OUTCOMES.map((name, code) => `catalog outcome ${code}: ${name}`),
    ...CHANGE_OUTCOMES.map((name, code) => `user outcome ${code}: ${name}`),
    ...Object.entries(KEYS).map(([name, key]) => `row ${name}: ${JSON.stringify(keyOf(key))}`),
  ]
}
