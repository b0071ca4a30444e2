/**
 * Stores workerd's snapshots of large databases in pieces, so that only the changed pieces cross a
 * slow link. workerd uploads the whole database, as gzip, after each deploy, and whenever another
 * instance takes the database over.
 *
 * The content is cut at fixed offsets, and each piece is compressed alone, into a blob of its own.
 * The object is one ordinary gzip stream of the same content, which every release can serve:
 *
 * header, with each piece's hash and size in its extra field | piece | piece | ... | trailer
 *
 * A piece that equals the one in the previous snapshot shares its blob. New pieces are the parts of
 * one multipart upload for each database, so if workerd gives an attempt up, its next attempt
 * resumes that upload.
 *
 * The object differs from what workerd has sent. That is safe, because workerd compares neither its
 * ETag nor its size.
 */
import { hash } from 'node:crypto'
import { pipeline, Readable } from 'node:stream'
import { promisify } from 'node:util'
import { constants, crc32, createGunzip, deflateRaw } from 'node:zlib'
import { inChunks } from '../../base/in-chunks.ts'
import { invariant } from '../../base/pure/assert.ts'
import { listObjects } from '../../node/state/catalog/listing.ts'
import { type Content, chunksOfExtent, type Extent } from '../../node/state/catalog/records.ts'
import type { UploadPath } from '../../node/state/catalog/uploads.ts'
import { ID_DIGITS } from '../../protocol/object-names.ts'
import { CopyCheck } from '../chunks/copy-check.ts'
import { shareOf } from '../chunks/shares.ts'
import type { Bytes } from '../chunks/transfers.ts'
import type { Caller, Host } from '../host.ts'
import { gather, type ObjectStore, type Payload, type PutRequest } from '../store.ts'

interface Piece extends Extent {
  /** The start of the SHA-256 of its content, in hex. */
  readonly digest: string
}

const SNAPSHOT_FOLDER = /^v1\/do\/[^/]+\/[^/]+\/snapshot\//
const SNAPSHOT_BYTES_MIN = 2 * 2 ** 20
const PIECE_BYTES = 512 * 1024
/** The size of the pieces doubles after this many, so that the header can list 25 GB. */
const PIECES_OF_A_SIZE = 400
const WRITES_MAX = 8
const DIGEST_BYTES = 20
const ENTRY_BYTES = DIGEST_BYTES + 4
/** A gzip header (RFC 1952) up to the length of its extra field. The entries follow at 16. */
const HEADER_START = Buffer.from('1f8b08040000000000ff', 'hex')
const ENTRIES_AT = 16
/** A piece ends at a byte boundary, with an empty stored block that is not final. */
const DEFLATE = { level: 1, finishFlush: constants.Z_SYNC_FLUSH, chunkSize: 128 * 1024 }
const PIECE_END = 0x0000ffff

/** On a LAN, sending the whole snapshot is faster than compressing it again. */
export function isWorthPieces(host: Host, { key }: PutRequest, { size }: Payload): boolean {
  return (
    (size ?? 0) >= SNAPSHOT_BYTES_MIN &&
    SNAPSHOT_FOLDER.test(key) &&
    host.view().members.some(({ isDistant }) => isDistant)
  )
}

export class SnapshotUpload {
  readonly #store: ObjectStore
  readonly #caller: Caller
  readonly #request: PutRequest
  readonly #path: UploadPath
  /** A shared piece must have as many copies as a new one would get. */
  readonly #check: CopyCheck

  constructor(store: ObjectStore, caller: Caller, request: PutRequest) {
    this.#store = store
    this.#caller = caller
    this.#request = request
    this.#check = new CopyCheck(
      store,
      (layout, { length }) => length >= layout.copiesRequired(true),
    )
    const { bucket } = request
    const key = `${SNAPSHOT_FOLDER.exec(request.key)}`
    this.#path = { bucket, key, upload: digestOf(`${bucket}/${key}`).slice(0, ID_DIGITS) }
  }

  /** If a shared blob is deleted meanwhile, this fails with 503, and workerd tries again. */
  async put(compressed: Bytes): Promise<Content> {
    const store = this.#store
    const caller = this.#caller
    const path = this.#path
    const { attributes } = this.#request
    const summary = { createdMs: store.timestamp(), activeMs: store.timestamp() }
    await store.change(caller, { type: 'createUpload', ...path, summary, attributes })
    // A previous snapshot that cannot be read only makes this one slower.
    const previous = await this.#previousPieces().catch(() => [])
    const written = [] as Promise<Piece>[]
    const open = new Set<Promise<Piece>>()
    let crc = 0
    let length = 0
    for await (const bytes of piecesOf(compressed)) {
      crc = crc32(bytes, crc)
      length += bytes.length
      const piece = this.#pieceOf(bytes, written.length + 1, previous[written.length])
      written.push(piece)
      open.add(piece)
      // A failed piece stays in `open`, so that the next `Promise.race` throws its error.
      piece.then(() => open.delete(piece)).catch(() => {})
      if (open.size >= WRITES_MAX) await Promise.race(open)
    }
    const pieces = await Promise.all(written)
    const header = headerOf(pieces)
    const [first, last] = await Promise.all([
      this.#write(header, pieces.length + 1, 'header'),
      this.#write(trailerOf(crc, length), pieces.length + 2, 'trailer'),
    ])
    const extents = [first, ...pieces, last].map(({ blob, size }) => ({ blob, size }))
    const content = {
      size: extents.reduce((sum, { size }) => sum + size, 0),
      // Clients know that an ETag of this form is not the MD5 of the data.
      etag: `${hash('md5', header)}-${extents.length}`,
      modifiedMs: store.timestamp(),
    }
    await store.change(caller, { type: 'revive', ...this.#request, content, extents })
    // If this abort fails, the next snapshot ends the upload, or it expires.
    await store.change(caller, { type: 'abortUpload', ...path }).catch(() => {})
    return content
  }

  async #pieceOf(bytes: Buffer, number: number, previous: Piece | undefined): Promise<Piece> {
    const { host } = this.#store
    const digest = digestOf(bytes)
    const part = await host.read((catalog) => catalog.part(this.#path.upload, number))
    for (const known of [previous, part && { ...part, digest: part.etag }])
      if (known?.digest === digest && (await this.#isDurable(known))) return known
    const packed = await promisify(deflateRaw)(bytes, DEFLATE)
    invariant(packed.readUInt32BE(packed.length - 4) === PIECE_END, 'a piece must not be final')
    return this.#write(packed, number, digest)
  }

  async #isDurable(extent: Extent): Promise<boolean> {
    for (const { name } of chunksOfExtent(extent))
      if (!(await this.#check.isDurable(name))) return false
    return true
  }

  #write(bytes: Buffer, number: number, digest: string): Promise<Piece> {
    const store = this.#store
    const part = { ...this.#path, number }
    // A piece also serves the next attempt, so it is stored even if workerd has given this one up.
    const caller = { ...this.#caller, hasGivenUp: undefined, fenceIfEnded: undefined }
    const content = { size: bytes.length, etag: digest, modifiedMs: store.timestamp() }
    return store.transfers.write(
      part,
      [bytes],
      async (written) => {
        await store.change(caller, { type: 'putPart', ...part, content, ...written })
        return { blob: written.blob.id, size: bytes.length, digest }
      },
      shareOf(caller, part),
    )
  }

  /** workerd names its snapshots so that the newest is listed first. */
  async #previousPieces(): Promise<Piece[]> {
    const store = this.#store
    const caller = this.#caller
    const { bucket, key: prefix } = this.#path
    const { entries } = await store.read(caller, 'read', this.#path, (catalog) =>
      listObjects(catalog, { bucket, prefix, delimiter: '', after: '', limit: 1 }),
    )
    if (entries[0] === undefined) return []
    const { object, read, close } = await store.open(caller, { bucket, key: entries[0].key })
    try {
      const extents = object.extents.slice(1, -1)
      const end = ENTRIES_AT + ENTRY_BYTES * extents.length
      if (object.extents[0]?.size !== end) return []
      const header = await gather(read({ start: 0, end }))
      const pieces = extents.map((extent, index) => {
        const at = ENTRIES_AT + ENTRY_BYTES * index
        return { ...extent, digest: header.toString('hex', at, at + DIGEST_BYTES) }
      })
      // If the object is a copy, its extents may not be the pieces that its header lists.
      return headerOf(pieces).equals(header) ? pieces : []
    } finally {
      close()
    }
  }
}

async function* piecesOf(compressed: Bytes): AsyncGenerator<Buffer> {
  const source = Readable.from(compressed, { objectMode: false })
  // An error of either stream ends the loop below.
  const content = pipeline(source, createGunzip({ chunkSize: DEFLATE.chunkSize }), () => {})
  const begun: Buffer[] = []
  let count = 0
  for await (const bytes of inChunks(content, PIECE_BYTES)) {
    if (begun.push(bytes) < 2 ** Math.floor(count / PIECES_OF_A_SIZE)) continue
    count++
    yield Buffer.concat(begun.splice(0))
  }
  if (begun.length > 0) yield Buffer.concat(begun)
}

function digestOf(content: Buffer | string): string {
  return hash('sha256', content).slice(0, 2 * DIGEST_BYTES)
}

function headerOf(pieces: readonly Piece[]): Buffer {
  const header = Buffer.alloc(ENTRIES_AT + ENTRY_BYTES * pieces.length)
  header.writeUInt16LE(header.length - 12, HEADER_START.copy(header))
  header.write('RP', 12)
  header.writeUInt16LE(header.length - ENTRIES_AT, 14)
  for (const [index, { digest, size }] of pieces.entries()) {
    const at = ENTRIES_AT + ENTRY_BYTES * index
    header.write(digest, at, 'hex')
    header.writeUInt32LE(size, at + DIGEST_BYTES)
  }
  return header
}

/** The gzip trailer: an empty final block, and then the CRC and length of the content. */
function trailerOf(crc: number, length: number): Buffer {
  const trailer = Buffer.alloc(10)
  trailer[0] = 0x03
  trailer.writeUInt32LE(crc, 2)
  trailer.writeUInt32LE(length % 2 ** 32, 6)
  return trailer
}
