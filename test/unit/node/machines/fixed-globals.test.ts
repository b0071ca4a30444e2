/**
 * The globals that a function of `defineMachine` sees. Other hosts and runtimes:
 * test/process/machines/machine-hosts.test.ts.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { withFixedGlobals } from '../../../../node/machines/fixed-globals.ts'
import { Dice } from '../../../../node/testing/dice.ts'

function inZone<T>(zone: string, run: () => T): T {
  const before = process.env.TZ
  process.env.TZ = zone
  try {
    return run()
  } finally {
    if (before === undefined) delete process.env.TZ
    else process.env.TZ = before
  }
}

/** What Date makes of a random time, and of texts near it. */
function readings(seed: number): unknown[] {
  const dice = new Dice(seed)
  const date = new Date(dice.next() * 1000 + dice.below(1000))
  const iso = date.toISOString()
  const [month, day, hours] = [14, 33, 26].map((bound) => `${dice.below(bound)}`.padStart(2, '0'))
  const texts = [
    ...[4, 7, 10, 16, 19, 23, 24].map((length) => iso.slice(0, length)),
    `2030-${month}-${day}T${hours}:00${dice.pick(['', 'Z', '-03:30', '+0100', ':00.12345', ':60'])}`,
    ...[iso.replace('T', ' '), `${date}`, date.toUTCString(), 'soon', ''],
    ...['2030/1/31', '01/02/2030 10:20', 'March 5, 2030 10:20:30', '5 Mar 2030', 'Sept 9 2030'],
  ]
  return [
    ...texts.map((text) => `${text}: ${Date.parse(text)} ${+new Date(text)}`),
    ...[date.getFullYear(), date.getMonth(), date.getDate(), date.getDay(), date.getMinutes()],
    ...[date.toDateString(), date.toTimeString(), date.toLocaleString('en-US')],
    ...[+new Date(date), +new Date(null as never), +new Date(99, 1), `${new Date(Number.NaN)}`],
    ...[date.setDate(1), date.setMonth(6), date instanceof Date],
  ]
}

const fixed = suite('fixed globals')

fixed('Date behaves in any time zone as it does in UTC', () => {
  const seeds = Array.from({ length: 100 }, (_, at) => at + 1)
  const all = () => seeds.map(readings)
  const inUtc = inZone('UTC', all)
  assert.not.equal(inZone('Asia/Kolkata', all), inUtc)
  const found = inZone('Asia/Kolkata', () => withFixedGlobals('command', all))
  for (const [at, expected] of inUtc.entries()) assert.equal(found[at], expected)
})

fixed('a command gets no random numbers; a query does', () => {
  for (const read of [() => Math.random(), () => crypto.randomUUID()]) {
    assert.throws(() => withFixedGlobals<unknown>('command', read), /as an argument/)
    assert.ok(withFixedGlobals<unknown>('query', read))
  }
})

fixed('a command that logs with a timestamp runs, as it did in 0.1.0', () => {
  const before = Date.now()
  assert.ok(withFixedGlobals('command', () => Date.parse(new Date().toISOString())) >= before)
})

fixed('the globals come back, also after an exception', () => {
  const globals = () => [Date, Date.now, Date.prototype.getHours, Intl, Math.random, Object.keys]
  const before = globals()
  assert.throws(() => withFixedGlobals('command', () => Math.random()))
  for (const [at, value] of globals().entries()) assert.is(value, before[at])
})

fixed('structuredClone copies proxies, with their aliases', () => {
  const proxy = new Proxy({ n: 1 }, {})
  const value = [proxy, new Map([[1, proxy]]), new Set([proxy])] as const
  const [first, map, set] = withFixedGlobals('command', () => structuredClone(value))
  assert.equal(first, { n: 1 })
  assert.ok(first !== proxy && map.get(1) === first && set.has(first))
})

fixed.run()
