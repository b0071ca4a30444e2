/** Lists and reads the objects in the snapshot that is being exported. */

import { CommandError } from '../../base/command-error.ts'
import { decodeObject, headOf, type StoredObject } from '../../node/state/catalog/catalog.ts'
import { type Bucket, chunksOfExtent, KEYS } from '../../node/state/catalog/records.ts'
import { metadataOf } from '../../objects/native/metadata.ts'
import type { Part } from './part.ts'
import type { Source } from './sources.ts'
import type { Spool } from './spool.ts'

/** The chunks of one object that are in flight at a time. */
const CHUNKS_AHEAD = 3

export class StoredFiles {
  readonly #spool: Spool
  readonly #source: Source

  constructor(spool: Spool, source: Source) {
    this.#spool = spool
    this.#source = source
  }

  buckets(): (Bucket & { readonly name: string })[] {
    const prefix = KEYS.bucket('')
    return Array.from(this.#spool.items('catalog', prefix), ({ key, value }) => ({
      name: Buffer.from(key).toString('utf8', prefix.length),
      ...headOf<Bucket>(value),
    }))
  }

  *list(bucket: string, prefix = ''): Generator<[key: string, object: StoredObject]> {
    const start = KEYS.object(bucket, '').length
    for (const { key, value } of this.#spool.items('catalog', KEYS.object(bucket, prefix)))
      yield [Buffer.from(key).toString('utf8', start), decodeObject(value)]
  }

  /** Reads an object into memory. Returns null if there is none. */
  async find(bucket: string, key: string): Promise<Buffer | null> {
    const row = this.#spool.value('catalog', KEYS.object(bucket, key))
    if (row === null) return null
    const pieces: Uint8Array[] = []
    for await (const piece of this.read(decodeObject(row), () => {})) pieces.push(piece)
    return Buffer.concat(pieces)
  }

  async *read(object: StoredObject, advance: (bytes: number) => void): AsyncGenerator<Uint8Array> {
    yield object.inline
    const ahead: Promise<Uint8Array>[] = []
    try {
      for (const { name, size } of object.extents.flatMap(chunksOfExtent)) {
        const chunk = this.#source.readChunk(name).then((bytes) => {
          advance(size)
          if (bytes.length === size) return bytes
          throw new CommandError(
            'bad-file',
            `chunk ${name} must have ${size} bytes, but has ${bytes.length}`,
          )
        })
        // Avoid an unhandled rejection. The error is thrown when this chunk is awaited in its turn.
        chunk.catch(() => {})
        if (ahead.push(chunk) === CHUNKS_AHEAD) yield await (ahead.shift() as typeof chunk)
      }
      for (const chunk of ahead) yield await chunk
    } finally {
      await Promise.allSettled(ahead)
    }
  }

  partOf(name: string, object: StoredObject): Part {
    const { size, modifiedMs, etag, attributes } = object
    const { headers, tags, isPublic } = attributes
    return {
      name,
      size,
      metadata: metadataOf(attributes),
      facts: {
        modifiedMs,
        etag,
        headers: Object.fromEntries(headers),
        tags: tags && Object.fromEntries(tags),
        isPublic,
      },
      write: ({ put, advance }) => put(this.read(object, advance)),
    }
  }
}
