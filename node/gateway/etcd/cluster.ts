/** What etcd's clients ask about the cluster: MemberList, Status and Alarm. */
import type { MemberStatus, NodeStatus } from '../../service.ts'
import type { Rpc, Unary } from './rpc.ts'
import type { Requests } from './schema.ts'
import { Status } from './status.ts'

const ALARM_GET = 0
const NO_SPACE = { name: 'NOSPACE', number: 1 }
/**
 * etcd's alarms by the kind of the node's alarm. `quota` is left out: it is raised before writes
 * are refused, and would fail health checks.
 */
const ALARMS = new Map([
  ['disk-full', NO_SPACE],
  ['divergence', { name: 'CORRUPT', number: 2 }],
])

export const memberList: Unary<object> = (rpc) =>
  respond(rpc, { members: rpc.backend.service.status().members.map(memberOf) })

export const status: Unary<object> = (rpc) => {
  const node = (rpc.call.user ?? rpc.backend).service.status()
  const alarms = alarmsOf(node).map(({ name }) => `memberID:${node.memberId} alarm:${name}`)
  return respond(rpc, {
    version: rpc.backend.version,
    dbSize: node.state?.bytes,
    dbSizeInUse: node.state?.bytes,
    leader: node.leaderId,
    raftIndex: node.commitIndex,
    raftTerm: node.term,
    raftAppliedIndex: node.appliedIndex,
    errors: node.leaderId === null ? ['etcdserver: no leader', ...alarms] : alarms,
    isLearner: node.role === 'learner',
  })
}

export const alarm: Unary<Requests['AlarmRequest']> = (rpc, { action }) => {
  if (action !== ALARM_GET) {
    throw new Status(
      'unimplemented',
      'alarms cannot be set or cleared; they end when their cause is fixed: use `raft-p2p doctor`',
    )
  }
  const node = rpc.backend.service.status()
  const alarms = alarmsOf(node).map(({ number }) => ({ memberID: node.memberId, alarm: number }))
  return respond(rpc, { alarms })
}

export function respond(rpc: Rpc, fields: object): Uint8Array {
  const { backend } = rpc
  return rpc.encode({ header: backend.header(backend.store.etcd.revision), ...fields })
}

function memberOf({ memberId, name, url, role }: MemberStatus): object {
  const urls = url === null ? [] : [url.replace(/^ws/, 'http').replace(/\/$/, '')]
  return { ID: memberId, name, peerURLs: urls, clientURLs: urls, isLearner: role === 'learner' }
}

export function alarmsOf({ alarms, state }: NodeStatus): (typeof NO_SPACE)[] {
  const found = alarms.flatMap(({ kind }) => ALARMS.get(kind) ?? [])
  if (state !== null && state.bytes >= state.bytesMax) found.push(NO_SPACE)
  return [...new Set(found)]
}
