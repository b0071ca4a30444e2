/** The globals that a function of `defineMachine` sees. Other hosts and runtimes: test/process/machine-hosts.test.ts. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { withFixedGlobals } from '../../node/machines/fixed-globals.ts'
import { Dice } from '../../node/testing/dice.ts'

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

fixed('a command gets no time and no random numbers; a query does', () => {
  for (const read of [() => Date.now(), () => new Date(), () => Date(), () => Math.random()]) {
    assert.throws(() => withFixedGlobals<unknown>('command', read), /as an argument/)
    assert.ok(withFixedGlobals<unknown>('query', read))
  }
})

fixed('the globals come back, also after an exception', () => {
  const globals = () => [Date, Date.now, Date.prototype.getHours, Intl, Math.random, Object.keys]
  const before = globals()
  assert.throws(() => withFixedGlobals('command', () => Date.now()))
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
