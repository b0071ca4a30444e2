/**
 * The limit of `max-state=auto`. It is the room in the voters' memory, except that it never begins
 * below the present state, because a full state stops locks and apps. Pure.
 *
 * Example: a cluster with a state of 128 MiB is upgraded on machines with room for 120 MiB. Its
 * limit begins at 160 MiB. The leader notes both numbers, so later leaders keep that limit although
 * the state has grown. From then on only more room can raise it.
 */

/** The limit begins a quarter above the present state, or 32 MiB above it if that is less. */
const HEADROOM_SHARE = 1 / 4
const HEADROOM_BYTES_MAX = 32 * 1024 * 1024
/** Uploads need this much free room for each byte of the catalog (objects/admission.ts). */
const FREE_PER_CATALOG_BYTE = 1 / 3

export interface AutomaticLimit {
  /** The room in the voters' memory. */
  readonly roomBytes: number
  readonly bytesMax: number
}

/** Returns the lowest limit under which keys, locks, apps and uploads go on. */
export function neededBytesOf(stateBytes: number, catalogBytes: number): number {
  const headroom = Math.min(HEADROOM_SHARE * stateBytes, HEADROOM_BYTES_MAX)
  return Math.ceil(stateBytes + headroom + FREE_PER_CATALOG_BYTE * catalogBytes)
}

/** Returns the limit that follows `noted`, which is null if there was none. */
export function nextBytesMax(
  noted: AutomaticLimit | null,
  { roomBytes, neededBytes }: { readonly roomBytes: number; readonly neededBytes: number },
): number {
  if (noted === null) return Math.max(roomBytes, neededBytes)
  const hasShrunk = roomBytes < noted.roomBytes
  return Math.max(roomBytes, hasShrunk ? Math.min(noted.bytesMax, neededBytes) : noted.bytesMax)
}
