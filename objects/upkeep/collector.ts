/**
 * Makes the catalog forget blobs that nothing can use any more. sweeper.ts then deletes their
 * files.
 *
 * A blob is *pending* while it is uploaded, and *garbage* once no file uses it. A member is marked
 * as *away* when it has been out of reach for the time `replace-after`.
 */
import { invariant } from '../../base/pure/assert.ts'
import { mark } from '../../base/pure/marks.ts'
import type { StoreRecord } from '../../node/state/catalog/records.ts'
import { BATCH_MAX } from '../../protocol/object-names.ts'
import type { Copies } from '../chunks/copies.ts'
import type { PendingBlobs } from '../chunks/pending-blobs.ts'
import { type Host, type Member, propose } from '../host.ts'

/**
 * Ends the pending blobs that this node no longer writes. The leader also ends those of former
 * members and of members that are away.
 */
export async function abandonLeftovers(
  host: Host,
  writing: Pick<PendingBlobs, 'has'>,
): Promise<void> {
  const blobs = await host.read((catalog) => {
    const { self, isLeader, members } = host.view()
    const present = presentOf(members, catalog.store)
    return catalog
      .pendingBlobs()
      .filter(({ blob, writer }) =>
        writer === self
          ? !writing.has(blob)
          : isLeader && !present.some(({ memberId }) => memberId === writer),
      )
      .map(({ blob }) => blob)
  })
  if (blobs.length === 0) return
  mark('collector: a pending blob is abandoned')
  await propose(host, { type: 'abandonBlobs', blobs: blobs.slice(0, BATCH_MAX) })
}

/**
 * On the leader, frees the garbage blobs that no member is reading. It waits for a member that is
 * out of reach until that is marked as away.
 */
export async function freeGarbage(host: Host, copies: Copies): Promise<void> {
  for (let after = ''; host.view().isLeader;) {
    const { garbage, store } = await host.read((catalog) => ({
      garbage: catalog.garbage(after, BATCH_MAX),
      store: catalog.store,
    }))
    const asked = presentOf(host.view().members, store)
    if (garbage.length === 0) return
    invariant(
      garbage.every((blob) => blob > after),
      'each page of garbage must begin after the last one',
    )
    if (asked.some(({ isReachable }) => !isReachable))
      return mark('collector: garbage waits for a member that is out of reach')
    const pinned = new Set(
      (await Promise.all(asked.map(({ memberId }) => copies.pinnedOn(memberId, garbage)))).flat(),
    )
    if (pinned.size > 0) mark('collector: a download keeps garbage from being freed')
    const blobs = garbage.filter((blob) => !pinned.has(blob))
    if (blobs.length > 0) await propose(host, { type: 'freeBlobs', blobs })
    after = garbage.at(-1) as string
  }
}

/** Leaves out the members that are out of reach and marked as away. */
function presentOf(members: readonly Member[], store: StoreRecord | null): Member[] {
  const away = store?.away ?? []
  return members.filter(({ memberId, isReachable }) => isReachable || !away.includes(memberId))
}
