/** The handlers behind `etcdctl snapshot save`, `defrag`, `move-leader` and `endpoint hashkv`. */

import { createHash, type Hash } from 'node:crypto'
import { runWhole, type Sliced } from '../../../base/pure/slices.ts'
import type { Long, RangeResult } from '../../../protocol/etcd/messages.ts'
import { paddingAfter } from '../../../protocol/etcd/snapshot-trailer.ts'
import { askAdmin } from '../http/routes/admin.ts'
import { BACKUP_PART_BYTES } from '../limits.ts'
import { completeBackup } from '../requests/complete-backup.ts'
import { Refusal } from '../requests/refusal.ts'
import { respond } from './cluster.ts'
import type { Streaming, Unary } from './rpc.ts'
import { NO_BYTES, numberOf, type Requests } from './schema.ts'
import { etcdStatus, Status } from './status.ts'

const ZERO: Uint8Array = Uint8Array.of(0)
const HASH_PAGE_KEYS = 2 ** 18
const LOCAL_RANGE = {
  ...({ type: 'range', rangeEnd: ZERO, sortOrder: 0, sortTarget: 0 } as const),
  serializable: true,
  keysOnly: false,
  countOnly: false,
  minModRevision: 0,
  maxModRevision: 0,
  minCreateRevision: 0,
  maxCreateRevision: 0,
}

/**
 * Sends a snapshot file in this project's own format as fast as the client reads it, and then the
 * padding and checksum that etcdctl expects (protocol/etcd/snapshot-trailer.ts). A file with
 * assets has those already.
 */
export const snapshot: Streaming<object> = async (rpc) => {
  const backup = await completeBackup(rpc.call, (rpc.call.user ?? rpc.backend).service)
  const { sizeBytes, hasAssets } = backup.info
  const padding = hasAssets ? NO_BYTES : paddingAfter(sizeBytes)
  const hash = createHash('sha256')
  try {
    for (let at = 0; at < sizeBytes && !rpc.isOver; await rpc.room()) {
      const blob = await new Promise<Uint8Array | null>((done) =>
        backup.read(at, BACKUP_PART_BYTES, done),
      )
      if (!blob?.length)
        throw new Status(
          'internal',
          'the node cannot read its snapshot file: check its disk, and take the snapshot from another node',
        )
      at += blob.length
      hash.update(blob)
      rpc.send({ remainingBytes: sizeBytes + padding.length - at, blob })
    }
    if (hasAssets) return
    rpc.send({ blob: padding })
    rpc.send({ blob: hash.update(padding).digest() })
  } finally {
    backup.close()
  }
}

/** There is nothing to defragment: the state is in memory, and each snapshot is a new file. */
export const defragment: Unary<object> = (rpc) => respond(rpc, {})

export const moveLeader: Unary<Requests['MoveLeaderRequest']> = async (rpc, { targetID }) => {
  const { service, store } = rpc.backend
  const { role, memberId, members } = service.status()
  const to = numberOf(targetID)
  if (role !== 'leader') throw etcdStatus('failedPrecondition', 'not leader')
  if (!members.some((one) => one.memberId === to && one.role !== 'learner'))
    throw etcdStatus('failedPrecondition', 'bad leader transferee')
  const parts = { service, store, limits: store.limits }
  if (to !== memberId) await askAdmin(parts, rpc, 'leader.transfer', { to: String(to) })
  return respond(rpc, {})
}

/**
 * Hashes this node's keys at one revision. It reads them as a client would, so grants apply and
 * large pages run in slices. A page that exceeds the size limit of a response is read again with
 * fewer keys.
 */
export const hashKv: Unary<Requests['HashKVRequest']> = async (rpc, request) => {
  const { store, header } = rpc.backend
  let revision = numberOf(request.revision)
  let limit = HASH_PAGE_KEYS
  let hashed: Hashed = { hash: createHash('sha256'), nextKey: ZERO, revision }
  let shown: object | undefined
  while (hashed.nextKey !== null) {
    try {
      hashed = await store.etcd.kv(
        rpc.call,
        { ...LOCAL_RANGE, key: hashed.nextKey, limit, revision },
        (page) => runWhole(hashPage(hashed.hash.copy(), page)),
        (page, job) => job.select(hashPage(hashed.hash, page)),
      )
      if (revision <= 0) revision = hashed.revision
      shown ??= header(hashed.revision)
    } catch (error) {
      if (!(error instanceof Refusal) || error.details.etcd !== 'answer-too-large') throw error
      limit /= 4
    }
  }
  // The hash covers no history, so compaction never changes it. So `compactRevision` is always -1,
  // as in etcd before its first compaction.
  const hash = hashed.hash.digest().readUInt32BE()
  return rpc.encode({ header: shown, hash, compactRevision: -1, hashRevision: revision })
}

interface Hashed {
  readonly hash: Hash
  /** The key at which the next page begins, or null after the last page. */
  readonly nextKey: Uint8Array | null
  readonly revision: number
}

function* hashPage(hash: Hash, { kvs, more, revision }: Long<RangeResult>): Sliced<Hashed> {
  let lastKey: Uint8Array = NO_BYTES
  for (const chunk of 'chunks' in kvs ? kvs.chunks() : [kvs]) {
    for (const { key, value, createRevision, modRevision, version, lease } of chunk) {
      hash.update(`${[key.length, value.length, createRevision, modRevision, version, lease]};`)
      hash.update(key).update(value)
      lastKey = key
    }
    yield
  }
  return { hash, nextKey: more ? Buffer.concat([lastKey, ZERO]) : null, revision }
}
