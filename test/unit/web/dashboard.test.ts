/** The pure parts of the dashboard. test/process/web/dashboard.test.ts has the page. */
import { Cron } from 'croner'
import * as fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Histogram } from '../../../base/pure/histogram.ts'
import { Exposition } from '../../../node/metrics/exposition.ts'
import { toBytes } from '../../../protocol/kv/transaction.ts'
import { newestBackupAgeMs } from '../../../protocol/points.ts'
import type { NodeStatus } from '../../../protocol/status.ts'
import { Rates } from '../../../web/dashboard/rates.ts'
import { cronWords, retentionWords } from '../../../web/dashboard/schedule-words.ts'
import { bestInformed } from '../../../web/dashboard/statuses.ts'
import {
  bestFormat,
  formatValue,
  labelOf,
  parseValue,
  previewOf,
} from '../../../web/dashboard/values.ts'

/** Each write took 3 ms. */
function scrape(startedAt: number, writes: number): string {
  const out = new Exposition('raft_p2p_server_')
  const commit = new Histogram()
  for (let count = 0; count < writes; count++) commit.add(3)
  out.counter('writes_total', '', writes)
  out.histogram('commit_duration_seconds', '', commit)
  return `${out.text}process_start_time_seconds ${startedAt}\n`
}

const dashboard = suite('dashboard')

dashboard('the last backup is the newest on any target', () => {
  const others = [{ target: '/usb', ageMs: 104_000 }]
  const ages = [
    { ageMs: 180_000, others },
    { ageMs: 5, others },
    { ageMs: null, others },
    { ageMs: null },
  ]
  assert.equal(ages.map(newestBackupAgeMs), [104_000, 5, 104_000, null])
})

dashboard('rates add up over processes, and silence is a gap', () => {
  const rates = new Rates()
  rates.add(scrape(1, 500), 0)
  rates.add(scrape(2, 0), 0)
  assert.is(rates.point(0).writes, null)
  rates.add(scrape(1, 600), 1000)
  rates.add(scrape(2, 100), 2000)
  rates.add(scrape(3, 9000), 2000)
  const { writes, commitMeanMs, commitP99Ms, fsyncP99Ms } = rates.point(2000)
  assert.equal([writes, commitMeanMs?.toFixed(2), commitP99Ms?.toFixed(2)], [150, '3.00', '3.98'])
  assert.is(fsyncP99Ms, null)
  assert.is(rates.point(9000).writes, null)
})

dashboard('the page believes neither a deposed leader nor a node that is cut off', () => {
  const status = (role: string, term: number, leaderId: number | null, alive: number) =>
    ({ role, term, leaderId, quorum: { alive } }) as NodeStatus
  const follower = status('follower', 3, 3, 2)
  const alone = status('candidate', 4, null, 1)
  assert.is(bestInformed([status('leader', 2, 1, 3), alone, follower]), follower)
  assert.is.not(bestInformed([alone, status('follower', 3, null, 2)]), alone)
})

dashboard('text and hex give back the same bytes, and JSON the same document', async () => {
  const property = fc.property(fc.uint8Array(), fc.json(), (bytes, json) => {
    for (const format of ['Text', 'Hex'] as const) {
      const text = formatValue(bytes, format)
      if (text !== null) assert.equal(parseValue(text, format), bytes)
    }
    assert.is(JSON.stringify(JSON.parse(formatValue(toBytes(json), 'JSON') ?? '')), json)
  })
  await fc.assert(property, { seed: 1 })
  assert.is(formatValue(toBytes('[9007199254740993]'), 'JSON'), '[\n  9007199254740993\n]')
  assert.is(bestFormat(toBytes('a\r\nb')), 'Hex')
  assert.equal([parseValue('0', 'Hex'), parseValue('{', 'JSON')], [null, null])
})

dashboard('labels show invisible characters, and previews end between characters', () => {
  assert.is(labelOf(toBytes('a\u202eb')), 'a\\u{202e}b')
  assert.is(labelOf(Uint8Array.of(0xff, 0)), '0xff00')
  assert.match(previewOf(toBytes('€'.repeat(99))), /^€+…$/)
})

dashboard('a schedule is written in exact words, or not at all', () => {
  const words = {
    '0 3 * * *': 'every day at 03:00 UTC',
    '@weekly': 'every Sunday at 00:00 UTC',
    '30 6,18 * * 1-5': 'every Monday to Friday at 06:30 and 18:30 UTC',
    '0 0 * * SAT,7': 'every Sunday and Saturday at 00:00 UTC',
    '0 4 1,15 * *': 'every month on day 1 and 15 at 04:00 UTC',
    '* * * * *': 'every minute',
    '0,20,40 * * * *': 'every 20 minutes',
    '*/10 * * * * *': 'every 10 seconds',
    '0 * * * *': 'every hour',
    '17 */2 * * *': 'every 2 hours from 00:17 UTC',
    '*/5 * * * mon': 'every 5 minutes, every Monday (UTC)',
  }
  for (const [cron, text] of Object.entries(words)) assert.is(cronWords(cron), text)
  const others = `*/7 * * * *;0 */5 * * *;0 0 31 * *;0 0 */2 * *;0 0 1 * 1;0 0 1-31 * 1;0 0 * 6 *
    ;0 0 L * *;0 0 * * FRI#L;0 0 * * 1#2;0 0 * * +1;0 0 * * FRI-SUN;5/15 * * * *;* 3 * * *
    ;30 0 3 * * *;0 0 3 * * * 2030;60 * * * *;2030-01-01T00:00:00Z;constructor;`
  for (const cron of others.split(';')) assert.is(cronWords(cron.trim()), null, cron)
  assert.is(retentionWords('1h:1d,1d:1w'), 'every hour for 1 day, and every day for 7 days')
  assert.is(retentionWords('90m:4h'), 'every 90 minutes for 3 hours')
  assert.is(retentionWords('off'), null)
})

dashboard('expressions with the same words have the same ticks', () => {
  const ticksByWords = new Map<string, string>()
  for (const minute of ['*', '0', '*/30', '0,30', '0-59/30', '*/45', '0,45', '15-59/30', '15,45'])
    for (const hour of ['*', '0-23', '*/12', '0,12', '*/13', '0,13'])
      for (const days of [
        '* * *',
        '* * 0-6',
        '* * 7',
        '* * SUN',
        '* * */3',
        '* * 0,3,6',
        '1 * *',
      ]) {
        const cron = `${minute} ${hour} ${days}`
        const words = cronWords(cron)
        if (words === null) continue
        const ticks = `${new Cron(cron, { utcOffset: 0 }).nextRuns(30, new Date(0)).map(Number)}`
        assert.is(ticks, ticksByWords.get(words) ?? ticks, cron)
        ticksByWords.set(words, ticks)
      }
  assert.ok(ticksByWords.size > 30)
})

dashboard.run()
