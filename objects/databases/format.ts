/**
 * The files in which the pinned workerd stores the SQLite databases of one Durable Object in its
 * function's bucket. D1 databases, queues and Workflows are such objects too. Nodes and commands
 * read and write these files, so a newly pinned workerd must pass
 * test/process/functions/databases/.
 *
 * The format is that of `log.rs`, `ownership.rs` and `frames.capnp` in workerd's
 * src/workerd/server/cluster/. The files lie under `v1/do/NAMESPACE/ID/`, and
 * node/state/catalog/database-files.ts encodes their names:
 *
 *   leader.json            The owner. Each takeover begins a *session*, and the field `from` is
 *                          the last session that has opened.
 *   snapshot/SESSION/END   A Cap'n Proto message that lists the *lanes*, and then their SQLite
 *                          files. A lane is the object's own database, or that of a facet.
 *   log/SESSION/END        A *batch* of numbered frames before END. A frame creates or deletes a
 *                          lane, or has the pages of some commits.
 *
 * Snapshots and batches are gzip streams. An object's state is the newest snapshot of the session
 * `from`, followed by the later batches. A frame that is already applied is skipped. A gap between
 * frames and an unknown kind of frame are errors.
 */
import type { Bytes } from '../chunks/transfers.ts'
import { messageOf, rootOf, type Struct, segmentSizesOf, tableBytesOf } from './capnp.ts'

export {
  type DatabaseFile,
  databaseFileOf,
  snapshotKeyOf,
} from '../../node/state/catalog/database-files.ts'

/**
 * A lane is one database: the object's own, which is named `db`, or that of a facet, which is a
 * child object of a Durable Object.
 */
export interface Lane {
  readonly name: string
  readonly size: number
}

export type Frame = { readonly lane: number; readonly first: number; readonly last: number } & (
  | { readonly type: 'create'; readonly name: string; readonly copied?: number }
  | { readonly type: 'delete' }
  | { readonly type: 'initialize'; readonly image: Buffer }
  | {
      readonly type: 'pages'
      /** The size of the database afterwards. */
      readonly pageCount: number
      readonly pages: readonly (readonly [number: number, content: Buffer])[]
    }
)

export type PagesFrame = Frame & { readonly type: 'pages' }

const FRAME_TYPES = { create: 0, delete: 1, initialize: 5, copy: 7, pages: 8 }
const LANE_TYPES = { deleted: 0, sqlite: 1 }
/** The reason that a snapshot states for itself. */
const CLIENT_REQUESTED = 1

/** Reads the unpacked content of a file from its start. It throws RangeError if that is damaged. */
export class ContentReader {
  readonly #source: AsyncIterator<Uint8Array> | Iterator<Uint8Array>
  #rest: Uint8Array = new Uint8Array(0)

  constructor(bytes: Bytes) {
    this.#source =
      Symbol.asyncIterator in bytes ? bytes[Symbol.asyncIterator]() : bytes[Symbol.iterator]()
  }

  async isAtEnd(): Promise<boolean> {
    while (this.#rest.length === 0) {
      const { done, value } = await this.#source.next()
      if (done) return true
      this.#rest = value
    }
    return false
  }

  async *pieces(length: number): AsyncGenerator<Uint8Array> {
    for (let left = length; left > 0;) {
      if (await this.isAtEnd()) throw new RangeError(`the file ends ${left} bytes too early`)
      const piece = this.#rest.subarray(0, left)
      this.#rest = this.#rest.subarray(piece.length)
      left -= piece.length
      yield piece
    }
  }

  /** Reads the head of a snapshot. The content of each lane follows; null is an unused number. */
  async lanes(): Promise<(Lane | null)[]> {
    return (await this.#message()).structs().map((lane) => {
      const type = lane.data.readUInt16LE(0)
      if (type === LANE_TYPES.deleted) return null
      if (type !== LANE_TYPES.sqlite) throw new RangeError(`a lane has the unknown type ${type}`)
      return { name: lane.text(), size: Number(lane.data.readBigUInt64LE(8)) }
    })
  }

  async *frames(): AsyncGenerator<Frame> {
    while (!(await this.isAtEnd())) yield frameOf(await this.#message())
  }

  async #message(): Promise<Struct> {
    const start = await this.#take(4)
    const table = Buffer.concat([start, await this.#take(tableBytesOf(start) - 4)])
    const segments: Buffer[] = []
    for (const size of segmentSizesOf(table)) segments.push(await this.#take(size))
    return rootOf(segments)
  }

  async #take(length: number): Promise<Buffer> {
    const pieces: Uint8Array[] = []
    for await (const piece of this.pieces(length)) pieces.push(piece)
    return Buffer.concat(pieces)
  }
}

export function snapshotHeadOf(session: number, end: number, lanes: readonly Lane[]): Buffer {
  return messageOf(
    [session, end, 0, 0, 0, 0, CLIENT_REQUESTED, 0],
    lanes.map(({ name, size }) => [
      [LANE_TYPES.sqlite, 0, size % 2 ** 32, Math.floor(size / 2 ** 32), 0, 0, 0, 0, 0, 0],
      Buffer.from(`${name}\0`),
    ]),
  )
}

export function pagesFrameOf(session: number, frame: PagesFrame): Buffer {
  const { first, last, lane, pageCount, pages } = frame
  return messageOf(
    [session, last, lane, FRAME_TYPES.pages, first, pageCount, 0, 0],
    pages.map(([number, content]) => [[number, 0], content]),
  )
}

function frameOf(frame: Struct): Frame {
  const field = (at: number): number => frame.data.readUInt32LE(at)
  const type = frame.data.readUInt16LE(12)
  const head = { first: field(4), last: field(4), lane: field(8) }
  switch (type) {
    case FRAME_TYPES.create:
      return { ...head, type: 'create', name: frame.struct().text() }
    case FRAME_TYPES.copy:
      return { ...head, type: 'create', name: frame.text(), copied: field(16) }
    case FRAME_TYPES.delete:
      return { ...head, type: 'delete' }
    case FRAME_TYPES.initialize:
      return { ...head, type: 'initialize', image: frame.bytes() }
    case FRAME_TYPES.pages: {
      const pages = frame.structs().map((one) => [one.data.readUInt32LE(0), one.bytes()] as const)
      return { ...head, type: 'pages', first: field(16), pageCount: field(20), pages }
    }
    default:
      throw new RangeError(`a frame has the unknown type ${type}`)
  }
}
