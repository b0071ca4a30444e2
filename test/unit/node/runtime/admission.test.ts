/**
 * Tests when a new node shows its invitation. A member disconnects a peer that shows none in time,
 * and reports that it has none.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { peerIdOf } from '../../../../node/raft/types.ts'
import { Admission, type AdmissionParts } from '../../../../node/runtime/admission.ts'
import type { Link } from '../../../../node/transport/transport.ts'

const invitations = suite('invitation of a new node')

const CLUSTER = 'c'.repeat(32)
const KEY = 'e'.repeat(32)

const identityOf = (digit: string) => ({ nodeKey: digit.repeat(64), storageId: digit.repeat(32) })
const linkTo = (digit: string, clusterId: string | null) =>
  ({ hello: { ...identityOf(digit), clusterId } }) as Link
const shownTo = (digit: string) => [peerIdOf(identityOf(digit)), [{ type: 'invitation', key: KEY }]]

function guest(links: readonly Link[], clusterId: string | null) {
  const sent: unknown[] = []
  const state = { clusterId }
  const admission = new Admission({
    self: identityOf('0'),
    node: { invitation: KEY, heartbeatMs: 100, electionMs: 1000, transport: { links } },
    clusterId: () => state.clusterId,
    replica: () => null,
    send: (...call: unknown[]) => sent.push(call),
  } as unknown as AdmissionParts)
  return { admission, sent, state }
}

invitations('a new link gets it at once, without a tick', () => {
  const links = [linkTo('1', CLUSTER), linkTo('2', CLUSTER)]
  const { admission, sent } = guest(links, CLUSTER)
  admission.consider(links[1] as Link)
  assert.equal(sent, [shownTo('2')])
})

invitations(
  'the links that exist get it when the node is bound, but only those of its cluster',
  () => {
    const links = [linkTo('1', CLUSTER), linkTo('2', null), linkTo('3', 'd'.repeat(32))]
    const { admission, sent, state } = guest(links, null)
    for (const link of links) admission.consider(link)
    assert.equal(sent, [])
    state.clusterId = CLUSTER
    admission.showInvitation()
    assert.equal(sent, [shownTo('1')])
  },
)

invitations.run()
