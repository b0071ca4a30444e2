/** The points before deletes push out no others, neither by their number nor by their size. */

import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { defaultPoint } from '../../../backup/undo/default-point.ts'
import type { Point } from '../../../node/state/catalog/records.ts'
import { fewestOf, type Holding } from '../../../objects/points/holdings.ts'
import { wantedOf } from '../../../objects/points/retention.ts'
import { DELETE_REASONS, type PointInfo } from '../../../protocol/points.ts'

const pointsOf = (...reasons: string[]) =>
  reasons.map((reason, from) => ({ from, stored: { reason, atMs: from } }) as unknown as Point)
const SCRIPT = `${DELETE_REASONS.script}keys a/`
const CONFIRMED = `${DELETE_REASONS.confirmed}keys a/`

test('each kind of point has a limit of its own', () => {
  const points = pointsOf('before the migration 1.sql', CONFIRMED, ...Array(60).fill(SCRIPT))
  const wanted = wantedOf(points, '1h:1d', () => true)
  assert.equal(
    points.filter((one) => !wanted.has(one)),
    points.slice(2, 12),
  )
})

test("a shortage takes the points of scripts' deletes first, except for the latest", () => {
  const points = pointsOf('', SCRIPT, '', SCRIPT)
  const holdings = points.map(
    (one): Holding => ({ points: new Set([one]), bytes: 1, stateBytes: 0, on: new Map() }),
  )
  const going = (count: number) =>
    fewestOf(points, holdings, ({ bytes }) => bytes >= count).map(({ from }) => from)
  assert.equal([going(1), going(3).sort()], [[1], [0, 1, 2]])
})

test("an undo defaults to a delete's point only if that has deleted its subject", () => {
  const chosen = (from: string, ...reasons: string[]) =>
    defaultPoint(
      reasons.map((reason, id) => ({ id, reason }) as PointInfo),
      { kind: 'keys', from },
    )?.id
  assert.equal(
    [
      chosen('a/b', '', SCRIPT, 'before undo'),
      chosen('b/', '', SCRIPT),
      chosen('', '', CONFIRMED),
      chosen('a/', 'on request', SCRIPT),
      chosen('', SCRIPT, CONFIRMED),
      chosen('a/', SCRIPT, ''),
    ],
    [1, 0, 0, 0, 0, 1],
  )
})

test("the point before an app's removal is not that of another app with a longer name", () => {
  const points = ['', 'before the delete of app api'].map(
    (reason, id) => ({ id, reason }) as PointInfo,
  )
  assert.equal(
    ['api', 'api2', 'ap'].map((from) => defaultPoint(points, { kind: 'app', from })?.id),
    [1, 0, 0],
  )
})

test.run()
