/**
 * An invitation also leads to the cluster that a recovery or restore has made from the invited one.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { copyId, succeeds, successorId } from '../../../../node/founding/succession.ts'
import { Bench } from '../../../support/founding/founding-bench.ts'
import { disk, record } from '../../../support/founding/founding-lab.ts'

const OLD = 'f'.repeat(32)
const CHILD = successorId(OLD, '1'.repeat(32))
const SIBLING = successorId(OLD, '2'.repeat(32))
const GRANDCHILD = successorId(CHILD, '3'.repeat(32))

/**
 * A member of each cluster appears, one a second. Returns the cluster that the invited node joins.
 */
function joined(invited: string, ...clusters: string[]): string | undefined {
  const bench = new Bench(disk(0), { mayFound: false, inviteClusterId: invited })
  for (const [at, clusterId] of clusters.entries()) {
    const peer = disk(at + 1)
    bench.link(peer, clusterId)
    bench.hear(peer, {
      record: record({ seq: 1, bound: { clusterId, foundingSet: [peer.nodeKey], how: 'joined' } }),
    })
    const saved = bench.untilSave(at === clusters.length - 1 ? 20_000 : 1000)
    if (saved !== null) return saved.save.bound?.clusterId
  }
}

test('the ids of later versions must be made the same way', () => {
  assert.is(CHILD, '11111111111111119e3779b97f4a7c14')
  assert.not.ok(succeeds(OLD, OLD))
})

test('a blank node joins the only successor', () => {
  assert.equal([joined(OLD, CHILD), joined(OLD, GRANDCHILD, 'a'.repeat(32))], [CHILD, GRANDCHILD])
})

test('the invited cluster wins, even if it is found later', () => {
  assert.is(joined(OLD, CHILD, OLD), OLD)
})

test('it joins no predecessor, sibling, copy or stranger, and does not choose between successors', () => {
  for (const other of [OLD, SIBLING, 'a'.repeat(32)]) assert.is(joined(CHILD, other), undefined)
  assert.is(joined(OLD, copyId(CHILD)), undefined)
  assert.is(joined(OLD, CHILD, SIBLING), undefined)
})

test.run()
