/** The pure parts of the dashboard. test/process/web/dashboard.test.ts has the page. */
import fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Histogram } from '../../../base/pure/histogram.ts'
import { newestBackupAgeMs } from '../../../diagnosis/backups.ts'
import { Exposition } from '../../../node/metrics/exposition.ts'
import { toBytes } from '../../../protocol/kv/transaction.ts'
import type { NodeStatus } from '../../../protocol/status.ts'
import { Rates } from '../../../web/dashboard/rates.ts'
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
  const [out, commit] = [new Exposition('raft_p2p_server_'), new Histogram()]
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
  const [follower, alone] = [status('follower', 3, 3, 2), status('candidate', 4, null, 1)]
  assert.is(bestInformed([status('leader', 2, 1, 3), alone, follower]), follower)
  assert.is.not(bestInformed([alone, status('follower', 3, null, 2)]), alone)
})

dashboard('text and hex give back the same bytes, and JSON the same document', () => {
  const property = fc.property(fc.uint8Array(), fc.json(), (bytes, json) => {
    for (const format of ['Text', 'Hex'] as const) {
      const text = formatValue(bytes, format)
      if (text !== null) assert.equal(parseValue(text, format), bytes)
    }
    assert.is(JSON.stringify(JSON.parse(formatValue(toBytes(json), 'JSON') ?? '')), json)
  })
  fc.assert(property, { seed: 1 })
  assert.is(formatValue(toBytes('[9007199254740993]'), 'JSON'), '[\n  9007199254740993\n]')
  assert.is(bestFormat(toBytes('a\r\nb')), 'Hex')
  assert.equal([parseValue('0', 'Hex'), parseValue('{', 'JSON')], [null, null])
})

dashboard('labels show invisible characters, and previews end between characters', () => {
  assert.is(labelOf(toBytes('a\u202eb')), 'a\\u{202e}b')
  assert.is(labelOf(Uint8Array.of(0xff, 0)), '0xff00')
  assert.match(previewOf(toBytes('€'.repeat(99))), /^€+…$/)
})

dashboard.run()
