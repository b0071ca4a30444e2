/** What a node remembers of its disk for chunks, in a file of the data directory. */
import { join } from 'node:path'
import { decodeAsciiJson, encodeAsciiJson } from '../../base/pure/ascii-json.ts'
import {
  type Checked,
  flag,
  hex,
  integer,
  listOf,
  objectOf,
  optional,
  orNull,
  text,
} from '../../base/pure/shapes.ts'
import { OBJECTS_NOTES_FILE } from '../../directory/file-names.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import type { Notes, ScrubPosition } from '../host.ts'

const isKnownDisk = objectOf({
  /** The end of the name of the empty file that marks the disk as this node's (marked-disk.ts). */
  id: hex(32),
  path: text(4096),
  /** Whether the place of the chunks was anything but a plain folder in the data directory. */
  isApart: flag,
})
export type KnownDisk = Checked<typeof isKnownDisk>
const isContent = objectOf({
  disk: optional(isKnownDisk),
  scrubbed: optional(objectOf({ startedMs: integer(0), after: orNull(text(64)) })),
  freshMs: optional(integer(0)),
  keeping: optional(objectOf({ member: integer(0), ms: integer(0) })),
  points: optional(listOf(objectOf({ blob: text(64), ms: integer(0) }), Number.POSITIVE_INFINITY)),
})

/** A damaged file counts as absent, so that the disk is checked as at its first use. */
export class DiskNotes implements Notes {
  readonly #path: string
  #content: Checked<typeof isContent>

  constructor(directory: string) {
    this.#path = join(directory, OBJECTS_NOTES_FILE)
    const bytes = nodeDisk.read(this.#path)
    const content = bytes && decodeAsciiJson(bytes)
    this.#content = isContent(content) ? content : {}
  }

  get disk(): KnownDisk | undefined {
    return this.#content.disk
  }

  set disk(disk: KnownDisk) {
    this.#save({ ...this.#content, disk })
  }

  get scrubbed(): ScrubPosition | undefined {
    return this.#content.scrubbed
  }

  set scrubbed(scrubbed: ScrubPosition) {
    this.#save({ ...this.#content, scrubbed })
  }

  get keeping(): Notes['keeping'] {
    return this.#content.keeping
  }

  set keeping(keeping: NonNullable<Notes['keeping']>) {
    this.#save({ ...this.#content, keeping })
  }

  get freshMs(): number | undefined {
    return this.#content.freshMs
  }

  set freshMs(freshMs: number) {
    this.#save({ ...this.#content, freshMs })
  }

  get points(): Notes['points'] {
    return this.#content.points
  }

  set points(points: NonNullable<Notes['points']>) {
    this.#save({ ...this.#content, points })
  }

  #save(content: Checked<typeof isContent>): void {
    nodeDisk.replace(this.#path, encodeAsciiJson(content))
    this.#content = content
  }
}
