/**
 * The limit of `max-state=auto`. It is the largest state that fits into the voters' memory
 * (`roomBytes`), except that it never begins below the present state, because a full state stops
 * locks and apps. Pure.
 *
 * Example: a cluster with a state of 128 MiB is upgraded on machines whose memory fits 120 MiB. Its
 * limit begins at 160 MiB. The leader stores both numbers in a note, so later leaders keep that
 * limit although the state has grown. From then on only more memory can raise it.
 */

/** The limit begins a quarter above the present state, or 32 MiB above it if that is less. */
const HEADROOM_SHARE = 1 / 4
const HEADROOM_BYTES_MAX = 32 * 1024 * 1024
/**
 * Uploads need this much free space below the state's limit for each byte of the catalog
 * (objects/admission.ts).
 */
const FREE_PER_CATALOG_BYTE = 1 / 3

export interface AutomaticLimit {
  /** The largest state that fits into the voters' memory. */
  readonly roomBytes: number
  readonly bytesMax: number
}

/** Returns the lowest limit under which keys, locks, apps and uploads keep working. */
export function neededBytesOf(stateBytes: number, catalogBytes: number): number {
  const headroom = Math.min(HEADROOM_SHARE * stateBytes, HEADROOM_BYTES_MAX)
  return Math.ceil(stateBytes + headroom + FREE_PER_CATALOG_BYTE * catalogBytes)
}

/**
 * Returns the next limit. `noted` is the limit that the leader last stored, or null if there is
 * none.
 */
export function nextBytesMax(
  noted: AutomaticLimit | null,
  { roomBytes, neededBytes }: { readonly roomBytes: number; readonly neededBytes: number },
): number {
  if (noted === null) return Math.max(roomBytes, neededBytes)
  const hasShrunk = roomBytes < noted.roomBytes
  return Math.max(roomBytes, hasShrunk ? Math.min(noted.bytesMax, neededBytes) : noted.bytesMax)
}
