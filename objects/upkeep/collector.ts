/**
 * Makes the catalog forget blobs that nothing can use any more. sweeper.ts then deletes their
 * files.
 *
 * A blob is *pending* while it is uploaded, and *garbage* once no file uses it. A member is marked
 * as *away* when it has been out of reach for the time `replace-after`.
 */

import { invariant } from '../../base/pure/assert.ts'
import { mark } from '../../base/pure/marks.ts'
import type { Catalog, RecentBlobs } from '../../node/state/catalog/catalog.ts'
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
 * On the leader, frees the garbage blobs that no member is reading. A member that is out of reach
 * may be reading any blob that it knows, so those wait until it is marked as away.
 */
export async function freeGarbage(host: Host, copies: Copies): Promise<void> {
  if (await isAnyoneAbsent(host)) return freeRecent(host, copies)
  for (let after = ''; host.view().isLeader;) {
    const { garbage, store } = await host.read((catalog) => ({
      garbage: catalog.garbage(after, BATCH_MAX),
      store: catalog.store,
    }))
    const asked = presentOf(host.view().members, store)
    if (garbage.length === 0 || asked.some(({ isReachable }) => !isReachable)) return
    invariant(
      garbage.every((blob) => blob > after),
      'each page of garbage must begin after the last one',
    )
    await freeUnpinned(host, copies, asked, garbage)
    after = garbage.at(-1) as string
  }
}

/** Frees the garbage that was committed after the absent members had lost their links. */
async function freeRecent(host: Host, copies: Copies): Promise<void> {
  mark('collector: garbage waits for a member that is out of reach')
  const garbage = await host.read((catalog) => [...(recentOf(host, catalog)?.garbage ?? [])])
  while (garbage.length > 0 && (await host.read((catalog) => recentOf(host, catalog)))) {
    const asked = host.view().members.filter(({ isReachable }) => isReachable)
    await freeUnpinned(host, copies, asked, garbage.splice(0, BATCH_MAX))
    mark('collector: garbage is freed that an absent member cannot know')
  }
}

async function freeUnpinned(
  host: Host,
  copies: Copies,
  asked: readonly Member[],
  garbage: readonly string[],
): Promise<void> {
  const pinned = new Set(
    (await Promise.all(asked.map(({ memberId }) => copies.pinnedOn(memberId, garbage)))).flat(),
  )
  if (pinned.size > 0) mark('collector: a download keeps garbage from being freed')
  const blobs = garbage.filter((blob) => !pinned.has(blob))
  if (blobs.length > 0) await propose(host, { type: 'freeBlobs', blobs })
}

/** While this is true, it lets the catalog list the blobs that no absent member can know. */
async function isAnyoneAbsent(host: Host): Promise<boolean> {
  const { since, isListing } = await host.read((catalog) => {
    catalog.recent = recentOf(host, catalog)
    return { since: absenceOf(host, catalog), isListing: catalog.recent !== null }
  })
  if (since === null || isListing) return since !== null
  // After this change, the catalog has every entry that an absent member may have got.
  await propose(host, { type: 'freeBlobs', blobs: [] })
  await host.read((catalog) => {
    catalog.recent = { since, used: new Set(), garbage: new Set() }
  })
  return true
}

function recentOf(host: Host, catalog: Catalog): RecentBlobs | null {
  return catalog.recent?.since === absenceOf(host, catalog) ? catalog.recent : null
}

/**
 * Returns a text that stays the same while this leader has no link to the same members, or null if
 * it waits for none.
 */
function absenceOf(host: Host, { store }: Catalog): string | null {
  const { isLeader, epoch, members } = host.view()
  const absent = presentOf(members, store).filter(({ isReachable }) => !isReachable)
  return isLeader && absent.length > 0 ? `${epoch} ${absent.map(({ memberId }) => memberId)}` : null
}

/** Leaves out the members that are out of reach and marked as away. */
function presentOf(members: readonly Member[], store: StoreRecord | null): Member[] {
  const away = store?.away ?? []
  return members.filter(({ memberId, isReachable }) => isReachable || !away.includes(memberId))
}
