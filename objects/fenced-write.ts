/**
 * Writes a caller's change so that it cannot replace what the caller writes after giving it up
 * (rule 65). The state machine refuses a change that was *overtaken*: the same row was changed
 * after the catalog version that the change carries, its *fence* (catalog/fences.ts). That also
 * hits a change that is merely concurrent, or whose node lags, so it is repeated while its caller
 * waits.
 *
 * A node whose attempt was slow may have been cut off, and so not know that its caller has gone.
 * It asks the members when their writes of the same rows arrived (recent-writes.ts). Example:
 * n1's PUT waits 3 s, and is overtaken by a PUT through n2.
 *
 * - If n2's request arrived after n1's, n1 acknowledges its PUT without applying it. Both were
 *   under way at once, so nobody can tell that from a PUT that was applied and replaced at once.
 * - If no request arrived later, none was made after the caller gave up, and n1 repeats its PUT. It
 *   must not drop it, because n2's may have been acknowledged before n1's began.
 *
 * Clocks alone never justify dropping a write, because after a pause of its virtual machine n2
 * takes an old request for a recent one. The order must also follow from attempt-counts.ts.
 */
import { mark } from '../base/pure/marks.ts'
import {
  type Change,
  decodeOutcomes,
  encodeChange,
  type Outcome,
} from '../node/state/catalog/changes.ts'
import { failureOf } from '../node/state/catalog/conditions.ts'
import { type FencedChange, isFenced, replacesWhole, rowsOf } from '../node/state/catalog/fences.ts'
import { KEYS } from '../node/state/catalog/records.ts'
import { type Counts, STALL_MS } from './attempt-counts.ts'
import type { Copies } from './chunks/copies.ts'
import type { Caller, ClusterView, Host, Moment } from './host.ts'
import { longestSince, momentOn } from './moment.ts'

/**
 * When many callers write one object, only one succeeds in each round. So that none starves, the
 * attempt after this many ignores the fence, unless an earlier attempt was slow.
 */
const FENCED_ATTEMPTS_MAX = 4
/** An attempt that takes longer is slow. */
const PROMPT_MS = 2000
/** The clocks of two members run at speeds that differ by at most this factor. */
const DRIFT = 1.002
/**
 * A member's report cannot tell the order of two writes that arrived within the report's round
 * trip. Such writes count as simultaneous, unless the uncertainty exceeds `max`. Nor can a count
 * tell the order of a replacement that began before the question came, for which `uncounted`
 * allows.
 */
const DOUBT_MS = { min: 5, uncounted: STALL_MS + 30, max: 250 }
/**
 * How long to wait for the members' reports. On a saturated link they queue behind other traffic.
 */
const REPORTS_MS_MAX = 20_000
/**
 * A later write may itself be in the middle of a retry. After this pause it has replaced the
 * object, and the members are asked again.
 */
const ASK_AGAIN_MS = 250

export interface FenceParts {
  readonly host: Host
  readonly copies: Copies
}

export async function writeFenced(
  parts: FenceParts,
  { enclose, hasGivenUp, since }: Pick<Caller, 'enclose' | 'hasGivenUp' | 'since'>,
  change: Change,
  inline?: Uint8Array,
): Promise<Outcome[]> {
  const { host, copies } = parts
  const send = async (fenced: Change): Promise<Outcome[]> => {
    const operation = encodeChange(fenced, inline)
    return decodeOutcomes(await host.write(enclose?.(operation) ?? operation))
  }
  if (!isFenced(change)) return send(change)
  const rows = rowsOf(change)
  const arrived = since ?? momentOn(host)
  copies.recent.begin(rows, arrived)
  const write = (seen: number): Promise<Outcome[]> =>
    replacesWhole(change)
      ? copies.recent.replace(rows[0] as string, arrived, () => send({ ...change, seen }))
      : send({ ...change, seen })
  for (let attempt = 1; ; attempt++) {
    const startMs = host.nowMs()
    const { departures } = host.view()
    const version = await host.read((catalog) => catalog.counter(KEYS.versions).count)
    // If the caller is still waiting after `version` was read, all its later writes get higher
    // versions, so the fence protects them.
    if (hasGivenUp?.()) return ['overtaken']
    const writing = write(attempt > FENCED_ATTEMPTS_MAX ? Number.MAX_SAFE_INTEGER : version)
    const counts = since && replacesWhole(change) ? copies.counts.during(writing) : new Map()
    const outcomes = await writing
    if (outcomes[0] !== 'overtaken') return outcomes
    if (hasGivenUp === undefined) await host.catchUp()
    else if (!(await catchesUpBy(host, startMs + PROMPT_MS)))
      return since
        ? finishSlowWrite(parts, { change, since, departures, counts, hasGivenUp, write })
        : outcomes
  }
}

async function catchesUpBy(host: Host, endMs: number): Promise<boolean> {
  const leftMs = endMs - host.nowMs()
  if (leftMs <= 0) return false
  await Promise.race([host.catchUp(), host.sleep(Math.ceil(leftMs) + 1)])
  return host.nowMs() <= endMs
}

interface SlowWrite {
  readonly change: FencedChange
  /** When the request arrived. This is the last moment at which the caller surely waited. */
  readonly since: Moment
  /** The count from before the slow attempt. */
  readonly departures: ClusterView['departures']
  readonly counts: Counts
  readonly hasGivenUp: () => boolean
  readonly write: (seen: number) => Promise<Outcome[]>
}

async function finishSlowWrite(parts: FenceParts, slow: SlowWrite): Promise<Outcome[]> {
  const { change, hasGivenUp, write } = slow
  const isLate = parts.host.sleep(REPORTS_MS_MAX).then(
    () => 'late' as const,
    () => 'late' as const,
  )
  for (let left = FENCED_ATTEMPTS_MAX; left > 0 && !hasGivenUp(); left--) {
    const verdict = await Promise.race([verdictOf(parts, slow), isLate])
    if (verdict === 'late' || hasGivenUp()) break
    if (verdict === 'replaced') {
      mark('fence: a slow write counts as replaced at once')
      return ['done']
    }
    if (verdict === null) {
      await parts.host.sleep(ASK_AGAIN_MS)
      continue
    }
    mark('fence: a slow write is repeated')
    const outcomes = await write(verdict.seen)
    if (outcomes[0] !== 'overtaken') return outcomes
  }
  return [(await failedCondition(parts.host, change)) ?? 'overtaken']
}

/**
 * `replaced` means that a later write has replaced the object. `seen` means that the write may be
 * repeated with that version as its fence. Null means that neither is known yet.
 */
type Verdict = 'replaced' | { readonly seen: number } | null

async function verdictOf(
  { host, copies }: FenceParts,
  { change, since, departures, counts }: SlowWrite,
): Promise<Verdict> {
  const { self, leader = self, members } = host.view()
  // This node may lag, so the version and the members are the leader's. They are read first, so
  // that the reports cover every write that the version counts.
  const current = await copies.writesOn(leader, [])
  const writers = current?.members ?? members.map(({ memberId }) => memberId)
  // A member that has left since the attempt began may have made a later write, and cannot say so.
  const seen = current?.departures === departures ? current?.version : undefined
  const waitedMs = { min: host.nowMs() - since.ms, max: longestSince(host, since) }
  let isQuiet = true
  return new Promise((resolve) => {
    const reports = writers.map(async (memberId) => {
      // A restart resets the numbers, so the report must not be older than the count.
      const count = (await counts.get(memberId)) ?? Number.POSITIVE_INFINITY
      const report = await copies.writesOn(memberId, rowsOf(change))
      // The member made its report at some time between the request and the answer. Each comparison
      // assumes the end of that interval that is safe for it.
      const { quietMs = 0, replaced } = report ?? {}
      const { agoMs = Number.POSITIVE_INFINITY, attempt = 0 } = replaced ?? {}
      const seemsReplaced = agoMs * DRIFT < waitedMs.min && replacesWhole(change)
      if (seemsReplaced && attempt > count) resolve('replaced')
      const doubtMs = seemsReplaced ? DOUBT_MS.uncounted : DOUBT_MS.min
      const isLater = quietMs * DRIFT + doubtMs < waitedMs.max
      if (isLater || quietMs + DOUBT_MS.max < longestSince(host, since)) isQuiet = false
    })
    void Promise.all(reports).then(() => resolve(isQuiet && seen !== undefined ? { seen } : null))
  })
}

/**
 * Returns the outcome if the write's condition fails. Such a write changes nothing, so it can be
 * answered no matter who has overtaken it.
 */
async function failedCondition(host: Host, change: FencedChange): Promise<Outcome | null> {
  if (!('condition' in change)) return null
  await host.catchUp()
  return host.read((catalog) =>
    failureOf(change.condition, catalog.summary(change.bucket, change.key)),
  )
}
