/** Keeps an operator from removing the member that has the last reachable copy of a chunk. */
import { advice, onCluster, type Text } from '../../base/pure/advice.ts'
import { mark } from '../../base/pure/marks.ts'
import { lastCopiesOn } from '../../node/state/catalog/blobs.ts'
import type { Change } from '../../node/state/catalog/changes.ts'
import { errorBody } from '../../protocol/protocol.ts'
import { reachableIds } from '../chunks/placement.ts'
import { ObjectError } from '../errors.ts'
import { type Host, propose } from '../host.ts'
import type { ObjectStore } from '../store.ts'

/** How long a removal waits for repair. It is half of the time that a client waits by default. */
const WAIT_MS = 5000
const POLL_MS = 250
/** A member that does not confirm its copies within this time is not relied on. */
const CONFIRM_MS = 2000

/**
 * Runs `remove` once every chunk of the member has a copy elsewhere. The member is marked as
 * `leaving` in the catalog, so that two concurrent removals do not each rely on the other member's
 * copy.
 */
export async function removeSafely<T>(
  store: ObjectStore,
  { member, isDryRun }: { readonly member: number; readonly isDryRun: boolean },
  remove: () => Promise<T>,
): Promise<T> {
  const { host } = store
  for (const endMs = host.nowMs() + WAIT_MS; ; await host.sleep(POLL_MS)) {
    const reachable = reachableIds(
      host.view().members.filter((one) => one.memberId === member || !one.isOftenAway),
    )
    const others = reachable.filter((one) => one !== member)
    const confirmed = await confirmedOf(store, others)
    // Catch up after the answers, so that the catalog no longer lists the copies that those members
    // have found to be lost.
    await host.catchUp()
    const change = { type: 'leave', member, confirmed } as const
    const count = await host.read((catalog) => lastCopiesOn(catalog, change))
    if (count === 0 && isDryRun) return remove()
    if (count === 0 && (await propose(host, change)) === 'done') break
    if (count > 0 && host.nowMs() >= endMs)
      throw refusal(member, count, await remedyFor(host, change, reachable))
    mark('removal: a last copy keeps a member from leaving')
  }
  try {
    return await remove()
  } catch (error) {
    // If the removal may still be applied, or this write fails, the leader clears the mark later
    // (member-marks.ts).
    if ((error as { maybeApplied?: boolean }).maybeApplied === false)
      await propose(host, { type: 'mark', member, mark: 'leaving', isSet: false }).catch(() => {})
    throw error
  }
}

/** Returns the members that have compared their files with the catalog since they started. */
async function confirmedOf(
  { host, copies }: ObjectStore,
  members: readonly number[],
): Promise<number[]> {
  const answers = await Promise.all(
    members.map((one) =>
      Promise.race([copies.isConfirmed(one), host.sleep(CONFIRM_MS).then(() => false)]),
    ),
  )
  return members.filter((_, at) => answers[at])
}

async function remedyFor(
  host: Host,
  { member, confirmed }: Change<'leave'>,
  reachable: readonly number[],
): Promise<Text> {
  const unconfirmed = reachable.filter((one) => one !== member && !confirmed.includes(one))
  const lastCopies = await host.read((catalog) =>
    lastCopiesOn(catalog, { member, confirmed: [...confirmed, ...unconfirmed] }),
  )
  if (lastCopies === 0) {
    const names = unconfirmed.map((one) => `member ${one}`).join(' or ')
    return `Other copies are listed, but ${names} has not confirmed its copies yet. Try again later`
  }
  return reachable.includes(member)
    ? advice`Start the members that are down, or wait for repair (\`${onCluster('status')}\` shows the missing copies), and try again`
    : 'Start it again, so that repair can copy its data'
}

function refusal(member: number, count: number, remedy: Text): ObjectError {
  const chunks = count === 1 ? '1 chunk' : `${count} chunks`
  const message = advice`member ${member} has the only reachable copy of ${chunks} of objects, so it was not removed. ${remedy}. To give those objects up, run \`members remove\` or \`members replace\` with --lose-data`
  return new ObjectError('InvalidRequest', message, errorBody('unsafe', message))
}
