/**
 * The methods of the etcd API: gRPC path, paths in the JSON gateway, required role and handler. An
 * unsupported one says what to use instead.
 */
import type { ClientRole } from '../../../protocol/secure/client-hello.ts'
import * as auth from './auth.ts'
import * as cluster from './cluster.ts'
import * as kv from './kv.ts'
import * as leases from './leases.ts'
import * as locks from './locks.ts'
import * as maintenance from './maintenance.ts'
import * as probes from './probes.ts'
import type { FrontParts, Method, Streaming, Unary } from './rpc.ts'
import { messageType, type Requests } from './schema.ts'
import { Status } from './status.ts'
import { watch } from './watches.ts'

type Row = readonly [grpcPath: string, jsonPaths: string, method: Method]

function unary<Name extends keyof Requests>(
  role: ClientRole | null,
  request: Name,
  response: string,
  handler: Unary<Requests[Name]>,
): Method {
  return { role, request: messageType(request), response: messageType(response), unary: handler }
}

function serverStream<Name extends keyof Requests>(
  role: ClientRole | null,
  request: Name,
  response: string,
  streaming: Streaming<Requests[Name]>,
): Method {
  return { role, request: messageType(request), response: messageType(response), streaming }
}

const stream: typeof serverStream = (...given) => ({
  ...serverStream(...given),
  isBidirectional: true,
})

function instead(advice: string): Method {
  return unary('read', 'Empty', 'Empty', () => {
    throw new Status('unimplemented', `raft-p2p does not have this method: ${advice}`)
  })
}

const DONE = 'HeaderResponse'
const UNKNOWN = instead('see `raft-p2p --help`')
const MEMBER_LIST = unary('read', 'Empty', 'MemberListResponse', cluster.memberList)
const OPEN_MEMBER_LIST: Method = { ...MEMBER_LIST, role: null }

let reflect: Streaming<Requests['ReflectionRequest']> | undefined
const REFLECTION = stream('read', 'ReflectionRequest', 'ReflectionResponse', async (...call) => {
  const { reflectionOf } = await import('./reflection.ts')
  reflect ??= reflectionOf(BY_GRPC_PATH)
  await reflect(...call)
})

// biome-ignore format: a table
export const ROWS: readonly Row[] = [
  ['etcdserverpb.KV/Range', 'kv/range', unary('read', 'RangeRequest', 'RangeResponse', kv.range)],
  ['etcdserverpb.KV/Put', 'kv/put', unary('write', 'PutRequest', 'PutResponse', kv.put)],
  ['etcdserverpb.KV/DeleteRange', 'kv/deleterange', unary('write', 'DeleteRangeRequest', 'DeleteRangeResponse', kv.deleteRange)],
  ['etcdserverpb.KV/Txn', 'kv/txn', unary('read', 'TxnRequest', 'TxnResponse', kv.txn)],
  ['etcdserverpb.KV/Compact', 'kv/compaction', unary('write', 'CompactionRequest', DONE, kv.compact)],
  ['etcdserverpb.Watch/Watch', 'watch', stream('read', 'WatchRequest', 'WatchResponse', watch)],
  ['etcdserverpb.Lease/LeaseGrant', 'lease/grant', unary('write', 'LeaseGrantRequest', 'LeaseResponse', leases.grant)],
  ['etcdserverpb.Lease/LeaseRevoke', 'lease/revoke kv/lease/revoke', unary('write', 'LeaseRequest', DONE, leases.revoke)],
  ['etcdserverpb.Lease/LeaseKeepAlive', 'lease/keepalive', stream('write', 'LeaseRequest', 'LeaseResponse', leases.keepAlive)],
  ['etcdserverpb.Lease/LeaseTimeToLive', 'lease/timetolive kv/lease/timetolive', unary('read', 'LeaseRequest', 'LeaseResponse', leases.timeToLive)],
  ['etcdserverpb.Lease/LeaseLeases', 'lease/leases kv/lease/leases', unary('read', 'Empty', 'LeaseLeasesResponse', leases.list)],
  ['v3lockpb.Lock/Lock', 'lock/lock', unary('write', 'CampaignRequest', 'LockResponse', locks.lock)],
  ['v3lockpb.Lock/Unlock', 'lock/unlock', unary('write', 'UnlockRequest', DONE, locks.unlock)],
  ['v3electionpb.Election/Campaign', 'election/campaign', unary('write', 'CampaignRequest', 'CampaignResponse', locks.campaign)],
  ['v3electionpb.Election/Proclaim', 'election/proclaim', unary('write', 'ProclaimRequest', DONE, locks.proclaim)],
  ['v3electionpb.Election/Resign', 'election/resign', unary('write', 'ProclaimRequest', DONE, locks.resign)],
  ['v3electionpb.Election/Leader', 'election/leader', unary('read', 'LeaderRequest', 'LeaderResponse', locks.leader)],
  ['v3electionpb.Election/Observe', 'election/observe', serverStream('read', 'LeaderRequest', 'LeaderResponse', locks.observe)],
  ['grpc.health.v1.Health/Check', '', unary(null, 'HealthCheckRequest', 'HealthCheckResponse', probes.check)],
  ['grpc.health.v1.Health/Watch', '', serverStream(null, 'HealthCheckRequest', 'HealthCheckResponse', probes.watch)],
  ['grpc.reflection.v1.ServerReflection/ServerReflectionInfo', '', REFLECTION],
  ['grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo', '', REFLECTION],
  ['etcdserverpb.Cluster/MemberList', 'cluster/member/list', MEMBER_LIST],
  ['etcdserverpb.Maintenance/Status', 'maintenance/status', unary('read', 'Empty', 'StatusResponse', cluster.status)],
  ['etcdserverpb.Maintenance/Snapshot', 'maintenance/snapshot', serverStream('admin', 'Empty', 'SnapshotResponse', maintenance.snapshot)],
  ['etcdserverpb.Maintenance/MoveLeader', 'maintenance/transfer-leadership', unary('admin', 'MoveLeaderRequest', DONE, maintenance.moveLeader)],
  ['etcdserverpb.Maintenance/Defragment', 'maintenance/defragment', unary('write', 'Empty', DONE, maintenance.defragment)],
  ['etcdserverpb.Maintenance/Hash', 'maintenance/hash', unary('read', 'HashKVRequest', 'HashKVResponse', maintenance.hashKv)],
  ['etcdserverpb.Maintenance/HashKV', 'maintenance/hashkv', unary('read', 'HashKVRequest', 'HashKVResponse', maintenance.hashKv)],
  ['etcdserverpb.Maintenance/Alarm', 'maintenance/alarm', unary('read', 'AlarmRequest', 'AlarmResponse', cluster.alarm)],
  ['etcdserverpb.Auth/Authenticate', 'auth/authenticate', unary(null, 'AuthenticateRequest', 'AuthenticateResponse', auth.authenticate)],
  ['etcdserverpb.Auth/AuthEnable', 'auth/enable', unary('admin', 'Empty', DONE, auth.enable)],
  ['etcdserverpb.Auth/AuthDisable', 'auth/disable', unary('admin', 'Empty', DONE, auth.disable)],
  ['etcdserverpb.Auth/AuthStatus', 'auth/status', unary('read', 'Empty', 'AuthStatusResponse', auth.status)],
  ['etcdserverpb.Auth/UserAdd', 'auth/user/add', unary('admin', 'AuthUserAddRequest', DONE, auth.userAdd)],
  ['etcdserverpb.Auth/UserGet', 'auth/user/get', unary('read', 'AuthUserRequest', 'AuthRolesResponse', auth.userGet)],
  ['etcdserverpb.Auth/UserList', 'auth/user/list', unary('admin', 'Empty', 'AuthUsersResponse', auth.userList)],
  ['etcdserverpb.Auth/UserDelete', 'auth/user/delete', unary('admin', 'AuthUserRequest', DONE, auth.userDelete)],
  ['etcdserverpb.Auth/UserChangePassword', 'auth/user/changepw', unary('admin', 'AuthUserChangePasswordRequest', DONE, auth.userChangePassword)],
  ['etcdserverpb.Auth/UserGrantRole', 'auth/user/grant', unary('admin', 'AuthUserGrantRoleRequest', DONE, auth.userGrantRole)],
  ['etcdserverpb.Auth/UserRevokeRole', 'auth/user/revoke', unary('admin', 'AuthUserRequest', DONE, auth.userRevokeRole)],
  ['etcdserverpb.Auth/RoleAdd', 'auth/role/add', unary('admin', 'AuthUserRequest', DONE, auth.roleAdd)],
  ['etcdserverpb.Auth/RoleGet', 'auth/role/get', unary('read', 'AuthRoleRequest', 'AuthRoleGetResponse', auth.roleGet)],
  ['etcdserverpb.Auth/RoleList', 'auth/role/list', unary('admin', 'Empty', 'AuthRolesResponse', auth.roleList)],
  ['etcdserverpb.Auth/RoleDelete', 'auth/role/delete', unary('admin', 'AuthRoleRequest', DONE, auth.roleDelete)],
  ['etcdserverpb.Auth/RoleGrantPermission', 'auth/role/grant', unary('admin', 'AuthRoleGrantPermissionRequest', DONE, auth.roleGrantPermission)],
  ['etcdserverpb.Auth/RoleRevokePermission', 'auth/role/revoke', unary('admin', 'AuthRoleRequest', DONE, auth.roleRevokePermission)],

  ['etcdserverpb.Cluster/MemberAdd', 'cluster/member/add', instead('run `raft-p2p join` on the new machine')],
  ['etcdserverpb.Cluster/MemberRemove', 'cluster/member/remove', instead('use `raft-p2p members remove`')],
  ['etcdserverpb.Cluster/MemberUpdate', 'cluster/member/update', instead('restart the node with `raft-p2p join --advertise`')],
  ['etcdserverpb.Cluster/MemberPromote', 'cluster/member/promote', instead('use `raft-p2p members promote`')],
  ['etcdserverpb.Maintenance/Downgrade', 'maintenance/downgrade', instead('use `raft-p2p snapshot restore` with a snapshot file of the older version')],
]

const BY_GRPC_PATH = new Map(ROWS.map(([path, , method]) => [`/${path}`, method]))
const BY_JSON_PATH = new Map(
  ROWS.flatMap(([, paths, method]) =>
    (paths.match(/\S+/g) ?? []).map((path) => [path, method] as const),
  ),
)

/**
 * With `opensMembers`, replaces MemberList by a form that needs no credentials, because some
 * clients ask for the members before they authenticate.
 */
export function asServed(method: Method, { opensMembers }: FrontParts): Method {
  return opensMembers && method === MEMBER_LIST ? OPEN_MEMBER_LIST : method
}

export function grpcMethod(path: string): Method {
  return BY_GRPC_PATH.get(path) ?? UNKNOWN
}

/** `path` is what follows `/v3/`. */
export function jsonMethod(path: string): Method {
  return BY_JSON_PATH.get(path) ?? UNKNOWN
}
