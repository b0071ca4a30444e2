/**
 * The alarms that warn before a limit is reached. Their texts do not name the current usage, so
 * that the log announces each one once. Pure.
 */
import { advice, joined, onCluster, type Text } from '../../../base/pure/advice.ts'
import type { AlarmKind } from '../../../diagnosis/kinds.ts'
import { MEMBERS_MAX } from '../../raft/configuration.ts'
import type { Replica } from '../../replica/replica.ts'

const RAISED_FROM = 0.8
/** Clearing uses a lower threshold (hysteresis), so that an alarm does not flap with each write. */
const CLEARED_BELOW = 0.75

const DETAILS = {
  'limit-state': advice`The state is close to the limit that max-state or the memory of a voter sets. At the limit, writes that grow it are refused. Delete keys, or see how to raise the limit: ${onCluster('status')}`,
  'limit-leases': joined([
    advice`The cluster is close to its limit of 131,072 leases. At the limit, locks, elections and \`once\` fail. Look at \`${onCluster('lease list')}\`: `,
    'a key with ttlMs needs no lease.',
  ]),
  'limit-sessions':
    'The cluster is close to its limit of 16,384 client sessions. At the limit, it closes the least recently used ones. Share one client in each process, and close it.',
  'limit-idempotency-keys':
    'The cluster is close to its limit of idempotency keys. At the limit, it refuses writes with a new key. Send fewer of them, or use the client library, which needs none.',
  'limit-members': advice`The cluster is close to its limit of 64 members. At the limit, it admits no further node. Remove those that are gone: ${onCluster('members remove NAME')}`,
  'limit-clients':
    'This node is close to its limit of clients. At the limit, it refuses new ones. Raise --max-clients and the limit of open files, or connect fewer.',
} as const

type LimitAlarm = keyof typeof DETAILS

/**
 * Returns each alarm's text, or null if it is not raised. `clientsShare` is the used fraction of
 * this node's client limit.
 */
export function limitAlarms(
  replica: Replica | null,
  clientsShare: number,
  stands: (kind: AlarmKind) => boolean,
): [kind: LimitAlarm, detail: Text | null][] {
  const { state = 0, leases = 0, sessions = 0, idempotencyKeys = 0 } = replica?.usedShares ?? {}
  const shares: Record<LimitAlarm, number> = {
    // The alarm `quota`, which says that the state is full, supersedes this one.
    'limit-state': stands('quota') ? 0 : state,
    'limit-leases': leases,
    'limit-sessions': sessions,
    'limit-idempotency-keys': idempotencyKeys,
    'limit-members': (replica?.raft.tracker.configuration.members.length ?? 0) / MEMBERS_MAX,
    'limit-clients': clientsShare,
  }
  return (Object.keys(DETAILS) as LimitAlarm[]).map((kind) => {
    const isNear = shares[kind] >= (stands(kind) ? CLEARED_BELOW : RAISED_FROM)
    return [kind, isNear ? DETAILS[kind] : null]
  })
}
