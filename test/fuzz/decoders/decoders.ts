/**
 * Every decoder of the product in one table, and the exports that look like one and are none.
 * `complete.test.ts` fails for an export that stands in neither.
 */

import { ADMIN_DECODERS } from './decoders-admin.ts'
import { ANSWER_DECODERS } from './decoders-answers.ts'
import { CLIENT_DECODERS } from './decoders-client.ts'
import { DISCOVERY_DECODERS } from './decoders-discovery.ts'
import { DISK_DECODERS } from './decoders-disk.ts'
import { ETCD_DECODERS } from './decoders-etcd.ts'
import { FUNCTION_DECODERS } from './decoders-functions.ts'
import { GATEWAY_DECODERS } from './decoders-gateway.ts'
import { LINK_DECODERS } from './decoders-links.ts'
import { OBJECT_DECODERS } from './decoders-objects.ts'
import { OPTION_DECODERS } from './decoders-options.ts'
import { PEER_DECODERS } from './decoders-peer.ts'
import { SNAPSHOT_DECODERS } from './decoders-snapshots.ts'
import { STATE_DECODERS } from './decoders-state.ts'
import { TEXT_DECODERS } from './decoders-text.ts'
import { TRANSFER_DECODERS } from './decoders-transfer.ts'
import { USER_DECODERS } from './decoders-users.ts'
import type { AnyRow } from './rows.ts'

export const DECODERS: readonly AnyRow[] = [
  ...CLIENT_DECODERS,
  ...ANSWER_DECODERS,
  ...LINK_DECODERS,
  ...PEER_DECODERS,
  ...DISK_DECODERS,
  ...SNAPSHOT_DECODERS,
  ...DISCOVERY_DECODERS,
  ...OPTION_DECODERS,
  ...ADMIN_DECODERS,
  ...GATEWAY_DECODERS,
  ...STATE_DECODERS,
  ...ETCD_DECODERS,
  ...USER_DECODERS,
  ...OBJECT_DECODERS,
  ...FUNCTION_DECODERS,
  ...TEXT_DECODERS,
  ...TRANSFER_DECODERS,
]

/** Why an export with the name of a decoder, or a file that reads JSON or text, needs no row. */
export const EXEMPT: Readonly<Record<string, string>> = {
  'functions/store/workerd-bindings.ts#isStateful': 'looks at a signed record',
  'functions/workerd/account.ts#isFunctionUser': 'looks at a user that a node has listed',
  'functions/workerd/files.ts#findFile': 'returns the bytes of an object unread',
  'objects/catalog/public.ts#isPublicObject': 'looks at the catalog',
  'objects/catalog/public.ts#isPublicListing': 'looks at the catalog',
  'objects/catalog/public.ts#isAppInternal': 'looks at the catalog',
  'functions/workerd/binary.ts#findWorkerd': 'looks for a package',
  'functions/workerd/bindings/call-messages.ts':
    'both ends are ours; unit/functions/workerd tests the round trip',
  'functions/workerd/config/services.ts': 'makes the URL of its own file',
  'functions/workerd/inside/control.ts': 'runs inside workerd, and only the host calls it',
  'functions/workerd/inside/host-calls.ts': "runs inside workerd, and reads the host's answers",
  'functions/workerd/inside/sql-dump.ts':
    'runs inside workerd; functions/workerd/d1 tests the round trip',
  // Other tests of this folder.
  'node/storage/wal/recovery.ts#recoverLog': 'whole directories: log-directory.test.ts',
  'node/storage/wal/intact-runs.ts#readIntactRuns': 'damaged directories: salvage.test.ts',
  'node/members/removal-claims.ts#isConfirmed': 'a predicate over voters, which reads no bytes',
  'node/local/damage-remedy.ts#isOnlyMember': 'a predicate over a checked identity',
  'diagnosis/links.ts#isUnlinked': 'a predicate over a status',
  'diagnosis/lost-disks.ts#recoverSteps': 'words about the command recover',
  'functions/store/record.ts#decodeRecordText': "the runtime's TextDecoder",
  'protocol/kv/transaction.ts#decodeUtf8': "the runtime's TextDecoder",
  'node/preview/directory.ts#isPreviewDirectory': 'flipped bits: preview-import.test.ts',
  'node/preview/log.ts#isPreviewLog': 'flipped bits: preview-import.test.ts',
  'node/preview/log.ts#readPreviewLog': 'flipped bits: preview-import.test.ts',
  'node/preview/snapshot.ts#isPreviewSnapshot': 'flipped bits: preview-import.test.ts',
  'cli/shell/script-lines.ts': 'a stream of chunks: line-stream.test.ts',
  'node/transport/member-streams.ts': 'frames in any order: member-streams.test.ts',
  'node/gateway/etcd/codec.ts': 'damaged requests, through the port: etcd/bad-input.test.ts',
  'node/gateway/etcd/codec.ts#decodeMessage': 'damaged requests: etcd/bad-input.test.ts',
  'node/gateway/etcd/codec.ts#decodeJsonMessages': 'damaged requests: etcd/bad-input.test.ts',
  'node/gateway/etcd/inbox.ts#MessageReader': 'damaged requests: etcd/bad-input.test.ts',
  'node/gateway/etcd/http2/frame-reader.ts#FrameReader': 'damaged frames: etcd/http2.test.ts',
  'node/gateway/etcd/http2/hpack.ts#HeaderDecoder': 'damaged frames: etcd/http2.test.ts',
  'node/gateway/etcd/http2/huffman.ts#decodeHuffman': 'damaged frames: etcd/http2.test.ts',
  'node/gateway/etcd/http2/session.ts': 'damaged frames: etcd/http2.test.ts',
  'functions/store/record.ts#isFunctionName': 'compares a text with a pattern',
  'functions/store/record.ts#isBinding': 'looks a name up',
  'functions/bindings/assets.ts': 'URLs that the runtime has read',
  'functions/bindings/kv-values.ts': "JSON.parse for a function, which gets the runtime's error",
  'cli/functions/project/asset-rules.ts': "the user's own files; any error of a line is a warning",
  'cli/functions/project/config.ts': 'copies values that it has parsed',
  'cli/functions/project/entry.ts#isFolder': 'asks the file system',
  'functions/store/record.ts': 'changed and random records: function-record.test.ts',
  'functions/child-command.ts': 'the address of its own file',
  'functions/built-in/body.ts': "JSON.parse for a function, which gets the runtime's error",
  'functions/built-in/encoding.ts': 'text that it only looks at; any error means "not compressed"',
  'functions/built-in/encoding.ts#isKnownEncoding': 'looks a name up',
  'functions/built-in/headers.ts#isAscii': 'compares a text with a pattern',
  'functions/built-in/http.ts': 'requests that the runtime has read',
  'functions/built-in/request.ts': "URLs of a function, which gets the runtime's error",
  'functions/built-in/response.ts': "URLs of a function, which gets the runtime's error",
  'functions/built-in/source-lookup.ts': "esbuild's maps, signed: source-lookup.test.ts",
  'node/machines/watchdog.ts': 'the address of its own file',
  'cli/own-command.ts': 'the address of its own file',
  'node/gateway/http/dashboard.ts': 'the address of its own page',
  'node/metrics/find-traces.ts#findTraces': 'looks up a global of its own process',
  'objects/s3/aws-chunked.ts#decodeAwsChunked': 'a stream: objects/s3/aws-chunked.test.ts',
  'objects/s3/aws-chunked.ts': 'a stream: objects/s3/aws-chunked.test.ts',
  'objects/s3/operations/call.ts#readXml': 'reads through Element, which has a row',
  'objects/s3/operations/buckets.ts#readBucket': 'looks a bucket up',
  'objects/s3/operations/attributes.ts#isPublicRead': 'compares a header with a text',
  'objects/s3/operations/get.ts#isModified': 'compares dates, and ETags, which have a row',
  'objects/s3/checksums.ts#parseAlgorithm': 'looks a name up',
  'objects/catalog/records.ts#decodeCounter': 'two numbers that the state machine has written',
  'objects/chunks/chunk-files.ts#isDiskFull': 'compares the message of an error with a pattern',
  'objects/chunks/ranking.ts': "reads the digits of a chunk's name, which was checked before",
  'node/objects/node-objects.ts': "reads the host out of this node's own address",
  'cli/objects/access.ts': 'takes addresses apart, after URL.canParse or from a node',
  'cli/objects/paths.ts#isFolder': 'looks at the last character of a key',
  // They look something up, or ask the system; nothing is decoded.
  'base/files/atomic-file.ts#isTemporaryName': 'compares one text with a pattern',
  'base/files/owner.ts#isShared': 'looks at the mode of a directory',
  'cli/transfer/key-file.ts': 'splits lines for parseKeyLine, which has a row',
  'directory/directory.ts#isProgramFolder': 'compares one text with a pattern',
  'cli/stdio.ts#isHarmless': 'looks at the code of an error',
  'cli/output/output-file.ts#isStdout': 'compares one text with three names',
  'cli/data/backup-file.ts#readBackup': 'reads through decodeSnapshotHeader, which has a row',
  'protocol/secure/written-topic.ts#isWrongTopic': 'compares the message of an error with a text',
  'base/text/decode.ts#decodeSource': 'a part of decodeText, which has a row',
  'base/text/read.ts#isMissing': 'compares the code of an error with another',
  'base/text/read.ts#readFileBytes': 'collects bytes up to a limit',
  'base/text/read.ts#readStreamBytes': 'collects bytes up to a limit',
  'base/text/read.ts#readTextFile': 'reads through decodeText, which has a row',
  'base/text/read.ts#readTextStream': 'reads through decodeText, which has a row',
  'diagnosis/finding.ts#finding': 'fills in the usual fields of a finding',
  'discovery/addresses.ts#isLoopback': 'compares one text with a pattern',
  'discovery/internet-hosts.ts': "this node's own addresses, which its options have read",
  'discovery/addresses.ts#isWildcard': 'compares one text with three others',
  'node/founding/rules.ts#isDead': 'a rule over records that were read before',
  'node/gateway/access/access.ts#isLoopbackAddress': 'compares one text with a pattern',
  'node/gateway/access/access.ts#isLoopbackHost': 'compares one text with a pattern',
  'node/gateway/access/access.ts#isLockedOut': 'looks up a user that was authenticated before',
  'node/gateway/access/access.ts#isOfProxy': 'compares the name of a header with others',
  'node/gateway/requests/users/secrets.ts#isSameText': 'compares two hashes',
  'node/gateway/requests/users/user-operations.ts#isUserOperation': 'looks up a name',
  'node/gateway/requests/users/user-service.ts#isDenial': 'compares an error with another',
  'protocol/users.ts#isName': 'a part of decodeUserChange, which has a row',
  'protocol/users.ts#isGrant': 'a part of decodeUserChange, which has a row',
  'cli/data/etcd/connection.ts': "protobufjs reads the answers of the operator's own etcd",
  'cli/data/etcd/reading.ts#readInventory': 'converts messages that protobufjs has read',
  'cli/data/etcd/reading.ts#readLeases': 'converts messages that protobufjs has read',
  'cli/data/etcd/reading.ts#readPages': 'converts messages that protobufjs has read',
  'protocol/kv/keys.ts#isInRange': 'compares one key with two others',
  'protocol/kv/queries.ts#isQuery': 'looks up a type that was read before',
  'protocol/kv/comparisons.ts#readComparison': 'a part of decodeMultiKeyOperation, which has a row',
  'protocol/kv/expiry.ts#isSharedLease': 'compares a number that was read before',
  'node/state/kv/costs.ts#isShortTransaction':
    'decodes nothing; kv-machine-model.test.ts gives it damaged transactions',
  'protocol/kv/kv-operations.ts#isPutWithTtl': 'looks at two bytes',
  'client/coordination/retry.ts#isUnsupported': 'compares the code of an error',
  'protocol/kv/claims.ts#isClaim': 'compares a key with a pattern; the model of claims judges it',
  'protocol/kv/items.ts#isMediaType': 'compares one text with a pattern',
  'protocol/kv/items.ts#readAscii': 'a part of decodeKvOperation and decodeKvGot, which have rows',
  'protocol/kv/results.ts#readStatus': 'a part of the decoders of results, which have rows',
  'protocol/kv/operation-table.ts#isStepType': 'looks up a type that was read before',
  'node/gateway/requests/session-openings.ts': 'reads a number from a UUID that it has made itself',
  'node/gateway/requests/session-openings.ts#isOpening':
    'compares one byte of a command that was read before',
  'node/raft/voting.ts#isVoter': 'a question to a configuration that was read before',
  'node/raft/voting.ts#isTermTooHigh': 'compares two numbers that were read before',
  'node/founding/record.ts#isSameMessage': 'compares two messages that were read before',
  'node/snapshots/reseed.ts#readState': 'puts together what the log and the snapshots have read',
  'node/snapshots/reseed-directory.ts#isReseedOpen':
    'asks the disk for names, and compares two identities that were read',
  'node/state/defined/json-state.ts#isJsonPrimitive': 'asks for the type of a value',
  'node/state/defined/json-state.ts#isPlain': 'asks for the prototype of a value',
  'node/state/defined/json-state.ts': 'reads the JSON that it has just written',
  'node/machines/utc-date.ts#parseDate': 'compared with Date.parse: fixed-globals.test.ts',
  'base/pure/shapes.ts#isObject': 'asks for the type of a value',
  'base/pure/shapes.ts#isInteger': 'compares a number with two others',
  'node/raft/change.ts#isJoint': 'a rule over a configuration that was read before',
  'directory/lock-holder.ts': "searches the kernel's list of sockets for one name",
  'directory/lock.ts#isLocked': 'asks the system for a socket',
  'locate/program-target.ts': 'takes an address apart that the program gave',
  'locate/known-cluster.ts#findKnownCluster': 'reads files that have rows',
  'locate/find-cluster.ts#findCluster': 'asks other processes; what they answer has rows',
  'cli/node/exhaustion.ts#isExhaustion': 'compares the code of an error with two others',
  'node/gateway/requests/read-scheduler.ts#Reader':
    'a client whose reads wait, and no reader of bytes',
  'cli/data/recover.ts#recover': 'a command: what it reads from disk has rows',
  'cli/output/confirm.ts#isAsked': 'one flag that commander has read, and the kind of stdin',
  'cli/keys/calls.ts': 'an argument that is no JSON is a text',
  // They read what this very program wrote, or write text for people.
  'protocol/secure/web-socket-over-channel.ts':
    'the reason of a close, in any bytes: topic-clients.test.ts',
  'client/coordination/result-values.ts':
    'reads the result that another caller of `once` has written',
  'client/coordination/result-values.ts#decodeResult':
    'JSON.parse of what a caller of `once` has written',
  'discovery/seeds.ts': "takes the operator's addresses apart, after isHintUrl",
  'client/coordination/schedule-keys.ts':
    'reads the tick that another process has written, as text',
  'protocol/kv/transaction.ts':
    'shows values as text; bytes that are no text become replacement characters',
  'node/transport/web-socket-transport.ts': 'takes an address apart that it has just dialled',
  'discovery/dht-record.ts': "takes this node's own addresses apart, after URL.canParse",
  'node/state/applied-state.ts': 'adds up two hashes of its own',
  'node/local/local-endpoint.ts': "reads the port out of this node's own address",
  'node/storage/snapshots/snapshot-read.ts#readSnapshot':
    'files: contract tests; their bytes have the row of SnapshotReading',
  'cli/demo/lifeline.ts': 'process ids that the demo wrote itself; anything else is left out',
  'cli/demo/demo-cluster.ts': 'log lines of processes that the demo started itself',
  'functions/built-in/sql-files.ts#isFileName': 'one regular expression',
}
