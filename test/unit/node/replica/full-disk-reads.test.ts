/**
 * Who serves linearizable reads while a full disk leaves the cluster without a leader (rule 69).
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { get, put, start, valueIn } from '../../../support/raft/raft-replicas.ts'

function filled(size: number) {
  const { cluster, leader, session } = start({ size })
  let id = 1
  const ask = (request: ReturnType<typeof get>) => {
    leader.replica.request(++id, request)
    return cluster.answerOf(leader, id)
  }
  assert.ok(ask(put({ session, sequence: 1 }, 'key', 'acknowledged')).ok)
  for (const node of cluster.nodes) node.fullDisk = true
  assert.not.ok(ask(put({ session, sequence: 2 }, 'key', 'refused')).ok)
  return { cluster, leader, ask }
}

function refusalIn(answer: ReturnType<ReturnType<typeof filled>['ask']>): string {
  return answer.ok ? `it answers ${valueIn(answer)}` : answer.error.message
}

test('the only voter does', () => {
  assert.is(valueIn(filled(1).ask(get('key'))), 'acknowledged')
})

test('it does not after a restart that has forgotten the last commit', () => {
  const { cluster, leader, ask } = filled(1)
  cluster.crash(leader)
  cluster.restart(leader)
  cluster.tick(50)
  assert.match(refusalIn(ask(get('key'))), 'the disk of this node is full')
})

test('one of three voters does not, and names its disk', () => {
  assert.match(refusalIn(filled(3).ask(get('key'))), 'the disk of this node is full')
})

test.run()
