/**
 * Translates between the owners that a volume stores and the ids of this machine. Only root can
 * have files of other users. To any other user of `run` all files are their own, and the stored
 * owners stay as they are.
 */
import type { Owner } from '../copy/changes.ts'

type Ids = Readonly<Record<'uid' | 'gid', number>>

const OWN: Ids = { uid: process.getuid?.() ?? 0, gid: process.getgid?.() ?? 0 }
export const IS_ROOT = process.getuid?.() === 0

export function ownerOf({ uid, gid }: Ids): Owner {
  if (!IS_ROOT) return {}
  return { uid: uid === OWN.uid ? null : uid, gid: gid === OWN.gid ? null : gid }
}

export function idsOf({ uid, gid }: Owner): Ids {
  return IS_ROOT ? { uid: uid ?? OWN.uid, gid: gid ?? OWN.gid } : OWN
}
