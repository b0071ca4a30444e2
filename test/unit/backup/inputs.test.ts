/** How times, targets and retentions are read. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { addressOf } from '../../../backup/targets/kinds.ts'
import {
  joinedRetention,
  parseRetention,
  portableRetention,
  retained,
  retentionWarning,
} from '../../../base/retention.ts'
import type { Invocation } from '../../../cli/command.ts'
import { whenOf } from '../../../cli/undo/when.ts'

test('--at takes a number or a time, and no date that does not exist', () => {
  const read = (at: string) => whenOf({ flags: { at } } as unknown as Invocation)
  assert.equal(
    ['7', '2027-01-31 14:00:05', '2027-01-31', '2027-01-31t14:00:00.5+01:00'].map(read),
    [
      { id: 7 },
      { untilMs: +new Date(2027, 0, 31, 14, 0, 5, 999) },
      { untilMs: +new Date(2027, 1, 1) - 1 },
      { untilMs: Date.UTC(2027, 0, 31, 13, 0, 0, 500) },
    ],
  )
  for (const text of ['2027-02-30', '2027-01-31T25:00', '01/02/2027', 'yesterday', '-1'])
    assert.throws(() => read(text), /--at takes/)
})

test('a target that looks remote never becomes a folder', () => {
  const keys = { AWS_ACCESS_KEY_ID: 'a', AWS_SECRET_ACCESS_KEY: 'b' }
  const read = (given: string, env: Record<string, string> = keys) => addressOf(given, env).location
  assert.equal(
    [
      read('/mnt/a:b/'),
      read('s3:https://h/b/p'),
      read('s3://b/p', { ...keys, AWS_ENDPOINT_URL: 'http://h:1/' }),
      read('https://b.s3.example.org'),
    ],
    ['/mnt/a:b', 'https://h/b/p', 'http://h:1/b/p', 'https://b.s3.example.org/'],
  )
  for (const given of [
    'me@nas:b',
    'sftp://h/b',
    's3://b',
    'https://h',
    'http://127.0.0.1:9000',
    'https://a:b@h/b',
    'https://h/b?x',
  ])
    assert.throws(() => read(given), /HOST\/BUCKET/)
  assert.throws(() => read('https://h/b', {}), /AWS_ACCESS_KEY_ID/)
})

test('a retention keeps at least one of each period, and at most 500', () => {
  assert.equal(parseRetention('1h:1d, 7d:30d'), [
    { everyMs: 3_600_000, count: 24 },
    { everyMs: 604_800_000, count: 4 },
  ])
  for (const text of ['', '7', '1d:1h', '1h:1d,', '1h:1d:2d', '1s:1d', '0s:1d', '24:7'])
    assert.is(parseRetention(text), null, text)
})

test('weeks, months and years are stored as days, and a bare m gets a warning', () => {
  assert.is(portableRetention('1w:1y, 1mo : 2 Years,30m:2weeks'), '7d:365d, 30d: 730d,30m:14d')
  assert.equal(
    parseRetention('1w:1y,1mo:1y')?.map(({ count }) => count),
    [52, 12],
  )
  assert.is(parseRetention('1M:12M'), null)
  const warned = (text: string) => retentionWarning(text) !== null
  assert.equal(['1m:12m', '1d:7d,1m:6m', '15m:1d', '1min:12min', '1mo:12mo'].filter(warned), [
    '1m:12m',
    '1d:7d,1m:6m',
  ])
})

test('two retentions are joined within the limits', () => {
  assert.is(joinedRetention('1d:14d,7d:84d', '24h:7d,7d:700d,1h:1d'), '1d:14d,7d:700d,1h:1d')
  assert.is(joinedRetention('1d:14d', '7d:3500d'), '7d:3500d')
})

test('a clock that jumps back and forth pushes out one period at most', () => {
  const items = [1, 2, 3, 11, 3, 11, 3, 11, 3].map((day) => ({ day }))
  const kept = retained(items, [{ everyMs: 1, count: 3 }], ({ day }) => day)
  assert.equal(
    items.filter((one) => !kept.has(one)),
    [{ day: 1 }],
  )
})

test.run()
