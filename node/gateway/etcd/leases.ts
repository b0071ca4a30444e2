/** The handlers of etcd's Lease service. */
import type { LeaseIds, LeaseStatus, Long } from '../../../protocol/etcd/messages.ts'
import type { Rpc, Streaming, Unary } from './rpc.ts'
import { bigintOf, int64Of, numberOf, type Requests } from './schema.ts'

/**
 * A keep-alive stream, which may renew many leases, is not read while more renewals than this are
 * pending. They overlap to share a log entry.
 */
const RENEWALS_MAX = 128

type LeaseRequest = Requests['LeaseRequest']

export const grant: Unary<Requests['LeaseGrantRequest']> = async (rpc, { ID, TTL }) => {
  const wanted = { id: bigintOf(ID), ttl: numberOf(TTL) }
  return rpc.encode(responseOf(rpc, await rpc.backend.store.etcd.grant(rpc.call, wanted)))
}

export const revoke: Unary<LeaseRequest> = async (rpc, { ID }) => {
  const { revision } = await rpc.backend.store.etcd.revoke(rpc.call, bigintOf(ID))
  return rpc.encode({ header: rpc.backend.header(revision) })
}

/** Responses keep the order of the requests. */
export const keepAlive: Streaming<LeaseRequest> = async (rpc, requests) => {
  const sent: Promise<void>[] = []
  for await (const { ID } of requests) {
    const renewed = rpc.withCall((call) => rpc.backend.store.etcd.keepAlive(call, bigintOf(ID)))
    const sending = Promise.all([renewed, sent.at(-1)])
      .then(([lease]) => rpc.send(responseOf(rpc, lease)))
      .catch((error: unknown) => rpc.end(error))
    if (sent.push(sending) > RENEWALS_MAX) await sent.shift()
  }
  await sent.at(-1)
}

export const timeToLive: Unary<LeaseRequest> = async (rpc, { ID, keys }) => {
  const fullOf = (lease: Long<LeaseStatus>): object => ({
    ...responseOf(rpc, lease),
    grantedTTL: lease.grantedTtl,
    keys: lease.keys,
  })
  const lease = await rpc.backend.store.etcd.timeToLive(
    rpc.call,
    { id: bigintOf(ID), keys },
    (long, job) => rpc.sendLong(fullOf(long), job),
  )
  return lease && rpc.encode(fullOf(lease))
}

export const list: Unary<object> = async (rpc) => {
  const listOf = ({ revision, ids }: Long<LeaseIds>): object => ({
    header: rpc.backend.header(revision),
    leases: ids.map((id) => ({ ID: int64Of(id) })),
  })
  const leases = await rpc.backend.store.etcd.leases(rpc.call, (long, job) =>
    rpc.sendLong(listOf(long), job),
  )
  return leases && rpc.encode(listOf(leases))
}

function responseOf({ backend }: Rpc, { revision, id, ttl }: Long<LeaseStatus>): object {
  return { header: backend.header(revision), ID: int64Of(id), TTL: ttl }
}
