/**
 * The changes that a volume's log holds. They name files by inode number, and never by path, so a
 * write can be repeated on content that is newer than it (log/base-writer.ts).
 *
 * Names and the targets of symbolic links are bytes, which these strings hold as Latin-1.
 */

export interface Place {
  /** The inode number of the folder. */
  readonly parent: number
  readonly name: string
}

/**
 * Absent or null means the user or the group of `run`, whose numbers may differ between machines.
 */
export interface Owner {
  readonly uid?: number | null
  readonly gid?: number | null
}

export interface Attributes extends Owner {
  readonly mode?: number
  readonly size?: number
  readonly atimeUs?: number
  readonly mtimeUs?: number
}

export type Edit =
  | (Place &
      Owner & {
        readonly type: 'create'
        readonly id: number
        readonly mode: number
        readonly target?: string
      })
  | (Place & { readonly type: 'link'; readonly id: number })
  | (Place & { readonly type: 'remove' })
  | (Place & { readonly type: 'rename'; readonly to: Place })
  | (Attributes & { readonly type: 'set'; readonly id: number })
  | { readonly type: 'write'; readonly id: number; readonly offset: number }

/** `atUs` is the primary's wall-clock time. Only a write has `bytes`. */
export interface Change {
  readonly edit: Edit
  readonly atUs: number
  readonly bytes: Uint8Array
}

export const NO_BYTES = new Uint8Array()
const LENGTHS_BYTES = 8

/** A record is the lengths of its two parts, the edit with its time as JSON, and the bytes. */
export function encodeHead({ edit, atUs }: Omit<Change, 'bytes'>, byteCount: number): Buffer {
  const head = Buffer.from(' '.repeat(LENGTHS_BYTES) + JSON.stringify([edit, atUs]))
  head.writeUInt32LE(head.length - LENGTHS_BYTES, 0)
  head.writeUInt32LE(byteCount, 4)
  return head
}

export function* decodeChanges(records: Buffer): Generator<Change> {
  for (let at = 0; at < records.length;) {
    const headEnd = at + LENGTHS_BYTES + records.readUInt32LE(at)
    const end = headEnd + records.readUInt32LE(at + 4)
    if (end > records.length) throw new RangeError('a change in the log is cut short')
    const [edit, atUs] = JSON.parse(records.toString('utf8', at + LENGTHS_BYTES, headEnd))
    yield { edit, atUs, bytes: records.subarray(headEnd, end) }
    at = end
  }
}
