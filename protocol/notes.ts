/**
 * Notes are small JSON values beside the cluster's secret in the configuration: the schedule of
 * backups, the domains with their private keys, and the webhook. No read or write token can see
 * them, they need no key-value store, and a member knows them without a quorum.
 */
import type { Shape } from '../base/pure/shapes.ts'

export const NOTE_CHARS_MAX = 24_000
/**
 * The size limit of all notes together. Each configuration entry repeats them, and the header of a
 * snapshot holds only 1 MiB.
 */
export const NOTES_BYTES_MAX = 512 * 1024

/** `service restart` holds this note as a lock, so that one member restarts at a time. */
export const RESTART_NOTE = 'restart'

/** `backup restore --drill` sets this note, and nothing removes it. */
export const DRILL_NOTE = 'drill'
/** A recovery or restore keeps the zones and capacities of the former members in this note. */
export const FORMER_LAYOUT_NOTE = 'former layout'

/** `files unshare` keeps the results of `revokedLinkOf` in this note, with spaces between them. */
export const REVOKED_LINKS_NOTE = 'revoked links'

/** Returns the expiry time and the signature of a link's ticket. */
export function revokedLinkOf(ticket: string): string {
  return ticket.split('.', 2).join('.')
}

/**
 * An absent note has the text ''. With `ifText`, the change fails unless the note currently has
 * that text.
 */
export interface NoteChange {
  readonly name: string
  readonly text: string
  readonly ifText?: string
}

/** Returns null for a note that is absent, or has another shape. */
export function noteValue<T>(text: string, fits: Shape<T>): T | null {
  try {
    const value: unknown = text && JSON.parse(text)
    return fits(value) ? value : null
  } catch {
    return null
  }
}
