/**
 * Whose frames count: members that this node knows, members that it has not heard of yet,
 * strangers, and those that were removed.
 */

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { plain } from '../../../../base/pure/advice.ts'
import type { PeerFrame } from '../../../../node/frames.ts'
import { foundingConfiguration } from '../../../../node/raft/configuration.ts'
import {
  type AccessRecord,
  type ConfigurationRecord,
  type PeerIdentity,
  peerIdOf,
} from '../../../../node/raft/types.ts'
import { KnownPeers } from '../../../../node/runtime/known-peers.ts'
import { memberProofs } from '../../../../node/runtime/member-proof.ts'

const known = suite('known peers')

function node(number: number): PeerIdentity & { readonly name: string; readonly urls: string[] } {
  const digit = number.toString(16)
  const nodeKey = digit.repeat(64)
  const storageId = digit.repeat(32)
  return { nodeKey, storageId, name: `n${number}`, urls: [] }
}

const peer = (number: number): string => peerIdOf(node(number))
const REST = { changedAtMs: 0, earlierUntilMs: 0, revoked: false, invites: [] }
const FIRST: AccessRecord = { epoch: 0, secret: 'a'.repeat(64), earlier: [], ...REST }
const SECOND: AccessRecord = { epoch: 1, secret: 'b'.repeat(64), earlier: [FIRST.secret], ...REST }

function recordOf(members: readonly number[], more: Partial<ConfigurationRecord> = {}) {
  const configuration = foundingConfiguration(members.map(node))
  return { clusterId: 'c'.repeat(32), foundingSet: [], settings: {}, configuration, ...more }
}

/** Node 2, which holds this record. */
function lab(record: ConfigurationRecord | null) {
  const sent: [string, PeerFrame][] = []
  const state = { committed: record }
  const peers = new KnownPeers({
    self: peer(2),
    core: () => ({
      committed: state.committed,
      raft: {
        leader: null,
        tracker: { configuration: (state.committed ?? recordOf([1])).configuration },
      },
    }),
    send: (to, frames) => sent.push(...frames.map((frame): [string, PeerFrame] => [to, frame])),
    departingTicks: 5,
  })
  peers.configurationChanged()
  const commit = (next: ConfigurationRecord): void => {
    state.committed = next
    peers.configurationChanged()
  }
  return { peers, sent, commit }
}

known('a member counts, and a stranger is asked for a proof once in a while', () => {
  const { peers, sent } = lab(recordOf([1, 2, 3], { access: FIRST }))
  assert.is(peers.admits(peer(1)), true)
  assert.is(peers.admits(peer(4)), false)
  assert.is(peers.admits(peer(4)), false)
  assert.equal(sent, [[peer(4), { type: 'memberProof', proofs: new Uint8Array(0) }]])
})

known('a member that entered while this node was away shows the secret', () => {
  const { peers } = lab(recordOf([1, 2, 3], { access: FIRST }))
  assert.is(peers.admits(peer(4)), false)
  peers.hear(peer(4), memberProofs(FIRST, peer(4), peer(2)))
  assert.is(peers.admits(peer(4)), true)
  peers.hear(peer(5), memberProofs(SECOND, peer(5), peer(2)))
  assert.is(peers.admits(peer(5)), true, 'the secret was renewed meanwhile')
})

known('a proof of somebody else, for somebody else, or of an earlier epoch is none', () => {
  const { peers } = lab(recordOf([1, 2, 3], { access: SECOND }))
  const bad = [
    memberProofs(SECOND, peer(1), peer(2)),
    memberProofs(SECOND, peer(4), peer(3)),
    memberProofs(SECOND, peer(2), peer(4)),
    memberProofs(FIRST, peer(4), peer(2)),
    new Uint8Array(31),
    new Uint8Array(32 * 40),
  ]
  for (const proofs of bad) {
    peers.hear(peer(4), proofs)
    assert.is(peers.admits(peer(4)), false)
  }
})

known('a removed member is heard until it has handed over, whatever it can show', () => {
  const { peers, commit } = lab(recordOf([1, 2, 3], { access: FIRST }))
  peers.hear(peer(1), memberProofs(FIRST, peer(1), peer(2)))
  commit(recordOf([2, 3], { access: FIRST, removed: [node(1).storageId] }))
  assert.is(peers.admits(peer(1)), true)
  for (let i = 0; i < 5; i++) peers.tick()
  assert.is(peers.admits(peer(1)), false)
})

known('a newcomer without a configuration hears everybody', () => {
  assert.is(lab(null).peers.admits(peer(9)), true)
})

known('only who holds a secret shows it, and not more often than it is asked for', () => {
  const { peers, sent } = lab(recordOf([1, 2], { access: FIRST }))
  for (let i = 0; i < 9; i++) peers.hear(peer(1), new Uint8Array(0))
  assert.equal(sent, [
    [peer(1), { type: 'memberProof', proofs: memberProofs(FIRST, peer(2), peer(1)) }],
  ])
  const without = lab(recordOf([1, 2]))
  without.peers.hear(peer(1), new Uint8Array(0))
  assert.equal(without.sent, [])
})

known('an operator hears of a cluster that this node cannot follow any more', () => {
  const { peers } = lab(recordOf([1, 2, 3], { access: FIRST }))
  peers.admits(peer(4))
  assert.is(peers.alarm, null)
  for (let i = 0; i < 300; i++) peers.tick()
  assert.match(plain(peers.alarm ?? ''), /rejoin/)
})

known.run()
