/**
 * Cron expressions in time zones, against the rules of Vixie cron, and the dialect that
 * docs/guide/locks.md describes.
 */
import { Cron } from 'croner'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { utcTicks } from '../../../client/coordination/cron-expression.ts'
import { type Ticks, ticksOf } from '../../../client/coordination/ticks.ts'

const MINUTE_MS = 60_000
const DAY_MS = 24 * 60 * MINUTE_MS

function read(given: string | Ticks, timezone?: string): Promise<Ticks> {
  return ticksOf(given, async (expression) => utcTicks(Cron, expression), timezone)
}

async function next(expression: string, after: string, count: number, timezone?: string) {
  const ticks = await read(expression, timezone)
  let at: Date | null = new Date(after)
  return Array.from({ length: count }, () => {
    at = at && ticks.nextRun(at)
    return at?.toISOString().slice(0, 16)
  }).join(' ')
}

const test = suite('ticks')

test('a daily time runs once on the days on which the clocks change', async () => {
  const spring = await next('30 2 * * *', '2026-03-28T00:00Z', 3, 'Europe/Berlin')
  assert.is(spring, '2026-03-28T01:30 2026-03-29T01:00 2026-03-30T00:30')
  const autumn = await next('30 2 * * *', '2026-10-24T00:00Z', 3, 'Europe/Berlin')
  assert.is(autumn, '2026-10-24T00:30 2026-10-25T00:30 2026-10-26T01:30')
  // Across several changes of the offset.
  assert.is(await next('30 2 25 10 *', '2025-10-25T12:00Z', 1, 'Europe/Berlin'), '2026-10-25T00:30')
  assert.is(await next('0 9 29 2 *', '2026-01-01T00:00Z', 1, 'Asia/Kolkata'), '2028-02-29T03:30')
})

test('an interval stays even while an hour repeats', async () => {
  const hourly = await next('@hourly', '2026-11-01T04:30Z', 3, 'America/New_York')
  assert.is(hourly, '2026-11-01T05:00 2026-11-01T06:00 2026-11-01T07:00')
  const eachSecond = await read('* * * * * *', 'Europe/Vienna')
  assert.equal(eachSecond.nextRun(new Date('2025-10-26T00:59:59Z')), new Date('2025-10-26T01:00Z'))
})

// Stored schedules may have these expressions, which croner refuses. The ticks are those of 0.7.0.
for (const [expression, ticks] of Object.entries({
  '0 1-24/12 * * *': '2026-01-01T01:00 2026-01-01T13:00 2026-01-02T01:00',
  '1-60/30 * * * *': '2026-01-01T00:01 2026-01-01T00:31 2026-01-01T01:01',
  '0 0 2,5-40/20 * *': '2026-01-02T00:00 2026-01-05T00:00 2026-01-25T00:00',
  '0 0 1 feb-13/6 *': '2026-02-01T00:00 2026-08-01T00:00 2027-02-01T00:00',
  '0 0 * * MON-8/3': '2026-01-04T00:00 2026-01-05T00:00 2026-01-08T00:00',
  '0 0 * * sun-9/5#2': '2026-01-09T00:00 2026-01-11T00:00 2026-02-08T00:00',
  '0 0 13 * +5-9/6': '2026-02-13T00:00 2026-03-13T00:00 2026-11-13T00:00',
  '0 0 0 1 1 * 2027-10005/3000': '2027-01-01T00:00 5027-01-01T00:00 8027-01-01T00:00',
  '0 0 0 1 1,2 * 2027-2030/10000': '2027-01-01T00:00 2027-02-01T00:00 ',
  '2027-02-30T08:00': '2027-03-02T08:00  ',
  '2027-04-31T08:00:00+02:00': '2027-05-01T06:00  ',
})) {
  test(`"${expression}" is accepted, although it goes beyond a field`, async () => {
    assert.is(await next(expression, '2026-01-01T00:00Z', 3), ticks)
  })
}

test('a range that is clamped keeps its pattern, and a step beyond its field is refused', async () => {
  assert.is((await read('0 1-24/2 * * *')).getPattern?.(), '0 1-24/2 * * *')
  for (const expression of ['0 0-24/2 * * *', '0 1-24 * * *', '0 1-24/0 * * *', '0 9-8/2 * * *'])
    assert.throws(() => utcTicks(Cron, expression))
})

const CHANGES = [
  ['America/New_York', '2026-03-08T07:00Z', '2026-11-01T06:00Z'],
  // At midnight; by half an hour; by two hours; by a whole day.
  ['America/Santiago', '2026-04-05T03:00Z', '2026-09-06T04:00Z'],
  ['Australia/Lord_Howe', '2026-04-04T15:00Z', '2026-10-03T15:30Z'],
  ['Antarctica/Troll', '2026-03-29T01:00Z', '2026-10-25T01:00Z'],
  ['Pacific/Apia', '2011-12-30T10:00Z'],
] as const
const STEP_MS = 15 * MINUTE_MS
const FIXED: Readonly<Record<string, RegExp>> = {
  '0 0 * * *': /00:00/,
  '30 23 * * *': /23:30/,
  '15,45 1,2 * * *': /0[12]:[14]5/,
}
const WILD: Readonly<Record<string, RegExp>> = { '30 * * * *': /:30/, '*/15 1-2 * * *': /0[12]:/ }

/**
 * As the daemon does it: wake, read the local clock, and run fixed jobs for the local times that it
 * has not handled yet.
 */
function daemon(shown: readonly number[], matches: RegExp, isFixed: boolean): boolean[] {
  const isDue = (localMs: number) => matches.test(new Date(localMs).toISOString().slice(11, 16))
  let handledMs = (shown[0] ?? 0) - STEP_MS
  return shown.map((localMs) => {
    if (!isFixed) return isDue(localMs)
    let runs = false
    for (; handledMs < localMs; handledMs += STEP_MS) runs ||= isDue(handledMs + STEP_MS)
    return runs
  })
}

test('the next tick is that of a daemon, from every moment around a change', async () => {
  for (const [timeZone, ...changes] of CHANGES) {
    const clock = new Intl.DateTimeFormat('sv', {
      timeZone,
      dateStyle: 'short',
      timeStyle: 'short',
    })
    for (const change of changes) {
      const startMs = Date.parse(change) - 12 * STEP_MS
      const moments = Array.from(
        { length: (2 * DAY_MS) / STEP_MS },
        (_, at) => startMs + at * STEP_MS,
      )
      const shown = moments.map((ms) => Date.parse(`${clock.format(ms).replace(' ', 'T')}Z`))
      assert.is.not(
        (shown[12] ?? 0) - (shown[11] ?? 0),
        STEP_MS,
        `${timeZone} changes at ${change}`,
      )
      for (const [expression, matches] of Object.entries({ ...FIXED, ...WILD })) {
        const runs = daemon(shown, matches, expression in FIXED)
        const ticks = await read(expression, timeZone)
        for (const [at, ms] of moments.slice(0, 24).entries()) {
          const wanted = moments[runs.indexOf(true, at + 1)]
          assert.is(
            ticks.nextRun(new Date(ms))?.getTime(),
            wanted,
            `${expression} ${timeZone} ${ms}`,
          )
        }
      }
    }
  }
})

test('the dialect is as documented', async () => {
  const firsts = {
    '0 0 13 * FRI': '2026-01-02T00:00',
    '0 0 13 * +FRI': '2026-02-13T00:00',
    '0 0 */10 * 1': '2026-01-05T00:00',
    '0 0 * * 7': '2026-01-04T00:00',
    '0 0 L feb ?': '2026-02-28T00:00',
    '0 0 15W 2 *': '2026-02-16T00:00',
    '0 0 * * 5#2': '2026-01-09T00:00',
    '0 0 * * 5L': '2026-01-30T00:00',
    '0 5-59/15 0 1 1 * 2030': '2030-01-01T00:05',
    '@weekly': '2026-01-04T00:00',
  }
  for (const [expression, first] of Object.entries(firsts)) {
    assert.is(await next(expression, '2026-01-01T00:00Z', 1), first, expression)
  }
})

test('one date is local, unless it has an offset', async () => {
  assert.is(await next('2030-01-01T10:00:00', '2026', 1, 'Asia/Tokyo'), '2030-01-01T01:00')
  assert.is(await next('2030-01-01T10:00:00Z', '2026', 1, 'Asia/Tokyo'), '2030-01-01T10:00')
})

test('refuses what never matches, but not what has ended', async () => {
  const refusal = (given: string | Ticks, timezone?: string) => read(given, timezone).catch(String)
  for (const never of ['0 0 31 4 *', '0 0 30 2 *', new Cron('0 0 31 4,6 *', { utcOffset: 0 })]) {
    assert.match(String(await refusal(never)), /^TypeError.*matches no date/)
  }
  for (const other of ['5/15 * * * *', '0 22-2 * * *', '@reboot']) {
    assert.match(String(await refusal(other)), /^TypeError/)
  }
  assert.match(
    String(await refusal('@daily', 'Europe/Bonn')),
    /"Europe\/Bonn" is not a known time zone/,
  )
  const object = new Cron('0 3 * * *', { utcOffset: 0 })
  assert.match(String(await refusal(object, 'Asia/Tokyo')), /^TypeError.*to the Cron object/)
  assert.is((await read('0 0 0 1 1 * 2020')).nextRun(new Date()), null)
})

test('the time zone is part of what names the ticks, and spacing is not', async () => {
  assert.is((await read(' 0  3 * * * ')).getPattern?.(), '0 3 * * *')
  assert.is((await read('@daily', 'Asia/Tokyo')).getPattern?.(), '0 0 * * * Asia/Tokyo')
})

test.run()
