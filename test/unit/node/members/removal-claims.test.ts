/** When a node believes that it was removed. */

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { plain } from '../../../../base/pure/advice.ts'
import { RemovalClaims } from '../../../../node/members/removal-claims.ts'
import type { Quorum } from '../../../../node/raft/quorum.ts'

const claims = suite('removal claims')

function isBelieved(quorum: Quorum, self: string, speakers: readonly string[]): boolean {
  const heard = new RemovalClaims()
  for (const peer of speakers) heard.hear(peer, 0)
  return heard.isBelieved(quorum, self)
}

const THREE = { incoming: ['n1', 'n2', 'n3'], outgoing: [] }

claims('a majority of the known voters is believed, and nobody else', () => {
  assert.is(isBelieved(THREE, 'n3', ['stranger']), false)
  assert.is(isBelieved(THREE, 'n3', ['n1', 'n1', 'stranger', 'n4', 'n5']), false)
  assert.is(isBelieved(THREE, 'n3', ['n1', 'n2']), true)
  assert.is(isBelieved(THREE, 'n4', ['n2', 'n3']), true, 'a stand-by hears it from the voters')
})

claims('of two voters the other one is enough, because this node does not confirm itself', () => {
  const two = { incoming: ['n1', 'n2'], outgoing: [] }
  assert.is(isBelieved(two, 'n2', ['n1']), true)
  assert.is(isBelieved(two, 'n2', ['n3', 'n4']), false)
  assert.is(isBelieved({ incoming: ['n1'], outgoing: [] }, 'n1', ['n2', 'n3']), false)
})

claims('of a joint configuration both halves must say it', () => {
  const joint = { incoming: ['n2', 'n3', 'n4'], outgoing: ['n1', 'n2', 'n3'] }
  assert.is(isBelieved(joint, 'n1', ['n2', 'n4']), false)
  assert.is(isBelieved(joint, 'n1', ['n2', 'n3']), true)
  assert.is(isBelieved({ incoming: ['n2'], outgoing: ['n1'] }, 'n1', ['n2']), true)
})

claims('without a configuration nobody is believed', () => {
  assert.is(isBelieved({ incoming: [], outgoing: [] }, 'n1', ['n2', 'n3']), false)
})

claims('what nobody repeats is forgotten, and what stays unconfirmed is an alarm', () => {
  const heard = new RemovalClaims()
  heard.hear('n1', 0)
  assert.is(heard.alarm(THREE, 'n3', 50), null, 'the others may speak yet')
  assert.match(plain(heard.alarm(THREE, 'n3', 200) ?? ''), /only 1 of the 2 voters.*rejoin/)
  heard.tick(1000)
  heard.hear('n2', 1000)
  assert.is(heard.isBelieved(THREE, 'n3'), false)
  heard.tick(2000)
  assert.is(heard.alarm(THREE, 'n3', 2000), null)
})

claims.run()
