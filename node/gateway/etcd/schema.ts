/**
 * The messages of etcd's API v3 that this node serves, with etcd's field names and numbers, and
 * their types as protobufjs decodes them. Most fields that the node never sets or reads are left
 * out.
 */
import protobuf, { type Long, type Type } from 'protobufjs'
import type { KeyValue } from '../../../protocol/etcd/messages.ts'

const SCHEMA = `syntax = "proto3";
message Header { uint64 cluster_id = 1; uint64 member_id = 2; int64 revision = 3; uint64 raft_term = 4; }
message Empty {}
message HeaderResponse { Header header = 1; }
message KeyValue {
  bytes key = 1; int64 create_revision = 2; int64 mod_revision = 3; int64 version = 4; bytes value = 5; int64 lease = 6;
}

message RangeRequest {
  enum Order { NONE = 0; ASCEND = 1; DESCEND = 2; }
  enum Target { KEY = 0; VERSION = 1; CREATE = 2; MOD = 3; VALUE = 4; }
  bytes key = 1; bytes range_end = 2; int64 limit = 3; int64 revision = 4; Order sort_order = 5; Target sort_target = 6;
  bool serializable = 7; bool keys_only = 8; bool count_only = 9;
  int64 min_mod_revision = 10; int64 max_mod_revision = 11; int64 min_create_revision = 12; int64 max_create_revision = 13;
}
message RangeResponse { Header header = 1; repeated KeyValue kvs = 2; bool more = 3; int64 count = 4; }
message PutRequest { bytes key = 1; bytes value = 2; int64 lease = 3; bool prev_kv = 4; bool ignore_value = 5; bool ignore_lease = 6; }
message PutResponse { Header header = 1; KeyValue prev_kv = 2; }
message DeleteRangeRequest { bytes key = 1; bytes range_end = 2; bool prev_kv = 3; }
message DeleteRangeResponse { Header header = 1; int64 deleted = 2; repeated KeyValue prev_kvs = 3; }
message Compare {
  enum Result { EQUAL = 0; GREATER = 1; LESS = 2; NOT_EQUAL = 3; }
  enum Target { VERSION = 0; CREATE = 1; MOD = 2; VALUE = 3; LEASE = 4; }
  Result result = 1; Target target = 2; bytes key = 3; bytes range_end = 64;
  oneof operand { int64 version = 4; int64 create_revision = 5; int64 mod_revision = 6; bytes value = 7; int64 lease = 8; }
}
message RequestOp {
  oneof step { RangeRequest request_range = 1; PutRequest request_put = 2; DeleteRangeRequest request_delete_range = 3; TxnRequest request_txn = 4; }
}
message ResponseOp {
  oneof step { RangeResponse response_range = 1; PutResponse response_put = 2; DeleteRangeResponse response_delete_range = 3; TxnResponse response_txn = 4; }
}
message TxnRequest { repeated Compare compare = 1; repeated RequestOp success = 2; repeated RequestOp failure = 3; }
message TxnResponse { Header header = 1; bool succeeded = 2; repeated ResponseOp responses = 3; }
message CompactionRequest { int64 revision = 1; }

message WatchCreateRequest {
  enum Filter { NOPUT = 0; NODELETE = 1; }
  bytes key = 1; bytes range_end = 2; int64 start_revision = 3; bool progress_notify = 4; repeated Filter filters = 5;
  bool prev_kv = 6; int64 watch_id = 7; bool fragment = 8;
}
message WatchCancelRequest { int64 watch_id = 1; }
message WatchRequest {
  oneof kind { WatchCreateRequest create_request = 1; WatchCancelRequest cancel_request = 2; Empty progress_request = 3; }
}
message Event { enum Kind { PUT = 0; DELETE = 1; } Kind type = 1; KeyValue kv = 2; KeyValue prev_kv = 3; }
message WatchResponse {
  Header header = 1; int64 watch_id = 2; bool created = 3; bool canceled = 4; int64 compact_revision = 5; string cancel_reason = 6;
  bool fragment = 7; repeated Event events = 11;
}

message LeaseGrantRequest { int64 TTL = 1; int64 ID = 2; }
message LeaseRequest { int64 ID = 1; bool keys = 2; }
message LeaseResponse { Header header = 1; int64 ID = 2; int64 TTL = 3; int64 grantedTTL = 4; repeated bytes keys = 5; }
message LeaseLeasesResponse { message Lease { int64 ID = 1; } Header header = 1; repeated Lease leases = 2; }

message CampaignRequest { bytes name = 1; int64 lease = 2; bytes value = 3; }
message LockResponse { Header header = 1; bytes key = 2; }
message UnlockRequest { bytes key = 1; }
message LeaderKey { bytes name = 1; bytes key = 2; int64 rev = 3; int64 lease = 4; }
message CampaignResponse { Header header = 1; LeaderKey leader = 2; }
message ProclaimRequest { LeaderKey leader = 1; bytes value = 2; }
message LeaderRequest { bytes name = 1; }
message LeaderResponse { Header header = 1; KeyValue kv = 2; }

message Member { uint64 ID = 1; string name = 2; repeated string peerURLs = 3; repeated string clientURLs = 4; bool isLearner = 5; }
message MemberListResponse { Header header = 1; repeated Member members = 2; }
message StatusResponse {
  Header header = 1; string version = 2; int64 dbSize = 3; uint64 leader = 4; uint64 raftIndex = 5; uint64 raftTerm = 6;
  uint64 raftAppliedIndex = 7; repeated string errors = 8; int64 dbSizeInUse = 9; bool isLearner = 10;
}
message AlarmRequest { enum Action { GET = 0; ACTIVATE = 1; DEACTIVATE = 2; } Action action = 1; }
message Alarm { enum Kind { NONE = 0; NOSPACE = 1; CORRUPT = 2; } uint64 memberID = 1; Kind alarm = 2; }
message AlarmResponse { Header header = 1; repeated Alarm alarms = 2; }
message SnapshotResponse { uint64 remaining_bytes = 2; bytes blob = 3; }
message MoveLeaderRequest { uint64 targetID = 1; }
message HashKVRequest { int64 revision = 1; }
message HashKVResponse { Header header = 1; uint32 hash = 2; int64 compact_revision = 3; int64 hash_revision = 4; }

message HealthCheckRequest { string service = 1; }
message HealthCheckResponse { enum Kind { UNKNOWN = 0; SERVING = 1; NOT_SERVING = 2; SERVICE_UNKNOWN = 3; } Kind status = 1; }
message ReflectionRequest {
  oneof kind { string file_by_filename = 3; string file_containing_symbol = 4; string all_extension_numbers_of_type = 6; string list_services = 7; }
}
message ReflectionResponse {
  message Files { repeated bytes file_descriptor_proto = 1; }
  message Extensions { string base_type_name = 1; }
  message Services { message Service { string name = 1; } repeated Service service = 1; }
  message Failure { int32 error_code = 1; string error_message = 2; }
  ReflectionRequest original_request = 2; Files file_descriptor_response = 4; Extensions all_extension_numbers_response = 5;
  Services list_services_response = 6; Failure error_response = 7;
}

message AuthenticateRequest { string name = 1; string password = 2; }
message AuthenticateResponse { Header header = 1; string token = 2; }
message AuthStatusResponse { Header header = 1; bool enabled = 2; uint64 authRevision = 3; }
message UserAddOptions { bool no_password = 1; }
message AuthUserAddRequest { string name = 1; string password = 2; UserAddOptions options = 3; }
message AuthUserChangePasswordRequest { string name = 1; string password = 2; }
message AuthUserRequest { string name = 1; string role = 2; }
message AuthUserGrantRoleRequest { string user = 1; string role = 2; }
message AuthUsersResponse { Header header = 1; repeated string users = 2; }
message AuthRolesResponse { Header header = 1; repeated string roles = 2; }
message Permission { enum Type { READ = 0; WRITE = 1; READWRITE = 2; } Type permType = 1; bytes key = 2; bytes range_end = 3; }
message AuthRoleRequest { string role = 1; bytes key = 2; bytes range_end = 3; }
message AuthRoleGrantPermissionRequest { string name = 1; Permission perm = 2; }
message AuthRoleGetResponse { Header header = 1; repeated Permission perm = 2; }
`

export const { root } = protobuf.parse(SCHEMA)

export function messageType(name: string): Type {
  return root.lookupType(name)
}

/**
 * protobufjs decodes an absent bytes field as an empty array. `fieldBytes` converts it to a
 * Uint8Array.
 */
export type Bytes = Uint8Array | readonly never[]

interface Span {
  readonly key: Bytes
  readonly rangeEnd: Bytes
}

type Fields<Names extends string, Value> = Readonly<Record<Names, Value>>

/** The decoded requests, by message name. A `oneof` is a field that names the arm that is set. */
export interface Requests {
  Empty: object
  RangeRequest: Span &
    Fields<'limit' | 'revision' | `${'min' | 'max'}${'Mod' | 'Create'}Revision`, Long> &
    Fields<'sortOrder' | 'sortTarget', number> &
    Fields<'serializable' | 'keysOnly' | 'countOnly', boolean>
  PutRequest: Fields<'key' | 'value', Bytes> &
    Fields<'lease', Long> &
    Fields<'prevKv' | 'ignoreValue' | 'ignoreLease', boolean>
  DeleteRangeRequest: Span & Fields<'prevKv', boolean>
  Compare: Span &
    Fields<'result' | 'target', number> &
    Fields<'version' | 'createRevision' | 'modRevision' | 'lease', Long> & {
      readonly value: Bytes
      readonly operand?: string
    }
  RequestOp:
    | { readonly step: 'requestRange'; readonly requestRange: Requests['RangeRequest'] }
    | { readonly step: 'requestPut'; readonly requestPut: Requests['PutRequest'] }
    | {
        readonly step: 'requestDeleteRange'
        readonly requestDeleteRange: Requests['DeleteRangeRequest']
      }
    | { readonly step: 'requestTxn'; readonly requestTxn: Requests['TxnRequest'] }
    | { readonly step: undefined }
  TxnRequest: {
    readonly compare: readonly Requests['Compare'][]
    readonly success: readonly Requests['RequestOp'][]
    readonly failure: readonly Requests['RequestOp'][]
  }
  CompactionRequest: Fields<'revision', Long>
  WatchCreateRequest: Span &
    Fields<'startRevision' | 'watchId', Long> &
    Fields<'progressNotify' | 'prevKv' | 'fragment', boolean> &
    Fields<'filters', readonly number[]>
  WatchRequest:
    | { readonly kind: 'createRequest'; readonly createRequest: Requests['WatchCreateRequest'] }
    | { readonly kind: 'cancelRequest'; readonly cancelRequest: Fields<'watchId', Long> }
    | { readonly kind: 'progressRequest' | undefined }
  LeaseGrantRequest: Fields<'TTL' | 'ID', Long>
  LeaseRequest: Fields<'ID', Long> & Fields<'keys', boolean>
  CampaignRequest: Fields<'name' | 'value', Bytes> & Fields<'lease', Long>
  UnlockRequest: Fields<'key', Bytes>
  ProclaimRequest: {
    readonly leader: (Fields<'key', Bytes> & Fields<'rev' | 'lease', Long>) | null
    readonly value: Bytes
  }
  LeaderRequest: Fields<'name', Bytes>
  HealthCheckRequest: Fields<'service', string>
  MoveLeaderRequest: Fields<'targetID', Long>
  HashKVRequest: Fields<'revision', Long>
  ReflectionRequest: { readonly kind?: string } & Fields<
    'fileByFilename' | 'fileContainingSymbol' | 'allExtensionNumbersOfType',
    string
  >
  AlarmRequest: Fields<'action', number>
  AuthenticateRequest: Fields<'name' | 'password', string>
  AuthUserAddRequest: Fields<'name' | 'password', string> &
    Fields<'options', Fields<'noPassword', boolean> | null>
  AuthUserChangePasswordRequest: Fields<'name' | 'password', string>
  AuthUserRequest: Fields<'name' | 'role', string>
  AuthUserGrantRoleRequest: Fields<'user' | 'role', string>
  AuthRoleRequest: Span & Fields<'role', string>
  AuthRoleGrantPermissionRequest: Fields<'name', string> &
    Fields<'perm', (Span & Fields<'permType', number>) | null>
}

export const NO_BYTES = new Uint8Array(0)

export function fieldBytes(field: Bytes): Uint8Array {
  return field.length === 0 ? NO_BYTES : (field as Uint8Array)
}

/** Converts a 64-bit integer to a number, which is rounded beyond 2^53. */
export function numberOf({ low, high }: Long): number {
  return high * 2 ** 32 + (low >>> 0)
}

export function bigintOf({ low, high }: Long): bigint {
  return low === 0 && high === 0 ? 0n : (BigInt(high) << 32n) + BigInt(low >>> 0)
}

/**
 * Converts a bigint to a number or a decimal string for a 64-bit field, because the encoder would
 * write a bigint as 0.
 */
export function int64Of(value: bigint): number | string {
  const number = Number(value)
  return Number.isSafeInteger(number) ? number : String(value)
}

export function keyValueOf(kv: KeyValue): object {
  const { key, createRevision, modRevision, version, value, lease } = kv
  return { key, createRevision, modRevision, version, value, lease: int64Of(lease) }
}
