/** What a host learns about the requests that are faster at the owner of a database. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { isPlaceable } from '../../../../functions/workerd/placement/placement.ts'
import { QueryCounts } from '../../../../functions/workerd/placement/query-counts.ts'
import { Routes } from '../../../../functions/workerd/placement/routes.ts'

const HEAVY = { database: 'main', saved: 9 }

test('a new URL follows its shape, and the queries of other requests cannot keep it away', () => {
  const routes = new Routes()
  for (const url of ['/a', '/b']) routes.learn('GET', url, HEAVY)
  assert.equal([routes.databaseFor('GET', '/c'), routes.databaseFor('PUT', '/c')], ['main', null])
  for (const url of ['/a', '/c']) routes.learn('GET', url, { ...HEAVY, isDoubtful: true })
  assert.equal([routes.databaseFor('GET', '/a'), routes.databaseFor('GET', '/c')], ['main', null])
})

test('a flood of URLs displaces only those that are not in use', () => {
  const routes = new Routes()
  routes.learn('GET', '/old/page', HEAVY)
  for (let at = 0; at < 5000; at++) {
    routes.learn('GET', `/flood?${at}`, { database: '', saved: -1 })
    routes.learn('GET', '/used/page', HEAVY)
  }
  assert.equal(
    ['/old/page', '/used/page'].map((url) => routes.databaseFor('GET', url)),
    [null, 'main'],
  )
})

test('a count is exact only if its request has overlapped no other', () => {
  const counts = new QueryCounts()
  const query = { database: 'main', owner: '127.0.0.1:23000' }
  counts.add(query)
  const first = counts.begin()
  counts.add(query)
  assert.equal(first(), { queries: [{ ...query, count: 1 }], isExact: true })
  const second = counts.begin()
  counts.end()
  assert.equal([first().isExact, second()], [false, { queries: [], isExact: false }])
})

test('no request moves for a version without mayMove, or for one that may depend on its machine', () => {
  const DB = { type: 'd1', database: 'main' }
  const moves = (more: object, env = {}, allowed: string[] = []) =>
    isPlaceable({ allowed, bindings: { workerd: { env: { DB, ...env } }, ...more } } as never)
  const marked = { mayMove: true }
  assert.ok(moves(marked, { SELF: { type: 'service', service: null } }))
  assert.not(moves({}))
  assert.not(moves(marked, { OTHER: { type: 'service', service: 'printer' } }))
  assert.not(moves(marked, {}, ['127.0.0.1:631']))
})

test.run()
