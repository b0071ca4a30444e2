/** Answers an administrator's requests about restore points, for `undo` and `backup`. */
import { crc32 } from 'node:zlib'
import { Semaphore } from '../../base/semaphore.ts'
import { isAvailable } from '../../node/state/catalog/blobs.ts'
import { decodeObject, headOf, type StoredObject } from '../../node/state/catalog/catalog.ts'
import { versionCondition } from '../../node/state/catalog/conditions.ts'
import type { ObjectPath } from '../../node/state/catalog/objects.ts'
import {
  blobOf,
  type Chunk,
  chunkName,
  isAttributes,
  isBucketSettings,
  isContent,
  KEYS,
} from '../../node/state/catalog/records.ts'
import type { PointRequests } from '../../protocol/admin/table.ts'
import { ByteReader, orNull } from '../../protocol/bytes.ts'
import type { Revival } from '../../protocol/points.ts'
import { layoutOf } from '../chunks/placement.ts'
import { Spreader } from '../chunks/spreader.ts'
import { invalid, ObjectError } from '../errors.ts'
import { type Caller, propose } from '../host.ts'
import { PiecewiseUpload } from '../native/pieces.ts'
import type { ObjectStore, PutRequest } from '../store.ts'
import { changePoint, pointGone } from './changing.ts'
import { importObject } from './importing.ts'
import { ChunkReader, findChunk } from './reading.ts'
import { planPoints } from './retention.ts'
import { storedPoints, takePoint } from './taking.ts'

export type PointRequest = {
  [Type in keyof PointRequests]: { readonly type: Type } & PointRequests[Type][0]
}[Exclude<keyof PointRequests, 'importFile'>]

const PAGE_CHUNKS = 2000
const REVIVALS_MAX = 64

export class PointSession {
  readonly #store: ObjectStore
  readonly #caller: Caller
  readonly #chunks: ChunkReader
  /** The pieces so far of a lost chunk that the client is sending from a backup. */
  #refill = Buffer.alloc(0)

  constructor(store: ObjectStore, caller: Caller) {
    this.#store = store
    this.#caller = caller
    this.#chunks = new ChunkReader(store)
  }

  /** The node has caught up, and the caller is an administrator. */
  async run(request: PointRequest, body: Uint8Array): Promise<unknown> {
    const { host } = this.#store
    switch (request.type) {
      case 'points':
        return host.read(storedPoints)
      case 'holds':
        return host.read((catalog) =>
          catalog.points().flatMap((one) => (one.stored ? [] : one.blob)),
        )
      case 'planPoints':
        return planPoints(host, request)
      case 'acknowledgeEviction': {
        // This resets the time of the last eviction, the early removal of a restore point to free
        // space. Only `removePoint` can set that time, so an empty restore point is begun and
        // removed.
        const point = host.randomId()
        await changePoint(host, { type: 'beginPoint', point })
        return changePoint(host, { type: 'removePoint', point, evictedMs: 0 })
      }
      case 'takePoint':
        return takePoint(this.#store, request.reason)
      case 'removePoint':
        return void (await propose(host, { type: 'removePoint', point: request.blob }))
      case 'holdPoint': {
        const { blob: point, step } = request
        return changePoint(
          host,
          step === 'begin'
            ? { type: 'beginPoint', point }
            : { type: 'renewPoint', point, isTaken: step === 'taken' },
        )
      }
      case 'usedBlobs':
        return host.read((catalog) =>
          request.blobs.filter(
            (blob) => catalog.knowsChunk(chunkName(blob, 0)) && !catalog.has(KEYS.garbage(blob)),
          ),
        )
      case 'readChunk':
        return this.#chunks.read(request.chunk)
      case 'readRows': {
        const reader = new ByteReader(body)
        const prefix = orNull(() => reader.bytes())
        if (prefix === null) throw invalid('the body', 'a prefix and a key', body.length)
        return this.#chunks.rows(request.blob, {
          table: request.table,
          prefix,
          from: reader.rest(),
        })
      }
      case 'reviveBucket': {
        const settings = headOf(body)
        if (!isBucketSettings(settings)) throw invalid('the body', 'the row of a bucket', settings)
        if (await host.read((catalog) => catalog.bucket(request.bucket))) return null
        return this.#store.createBucket(
          this.#caller,
          request.bucket,
          isBucketSettings.pick(settings),
        )
      }
      case 'reviveFiles':
        return this.#reviveAll(request, new ByteReader(body))
      case 'lostChunks':
        return host.read((catalog) => {
          const layout = layoutOf(catalog, host)
          const page = catalog.chunks('', request.after, PAGE_CHUNKS)
          const isLost = ({ name, holders }: Chunk): boolean =>
            !holders.some((one) => layout.isSound(one)) && !catalog.has(KEYS.garbage(blobOf(name)))
          return {
            chunks: page.filter(isLost).map(({ name }) => name),
            next: page[PAGE_CHUNKS - 1]?.name ?? null,
          }
        })
      case 'refillChunk':
        return this.#refillWith(request, body)
      default:
        return request satisfies never
    }
  }

  async beginImport(
    { bucket, key, isMissingOnly, version }: PointRequests['importFile'][0],
    row: Uint8Array,
  ): Promise<PiecewiseUpload> {
    const old = objectIn(row, key)
    const request = putOf({ bucket, key }, old, isMissingOnly ? 0 : version)
    return new PiecewiseUpload({ key, size: old.size }, ({ bytes }) =>
      importObject(this.#store, this.#caller, request, { old, bytes }).catch((error) => {
        throw isOtherVersion(error)
          ? new ObjectError('PreconditionFailed', `${key} has changed meanwhile`)
          : error
      }),
    )
  }

  /**
   * Collects the pieces of a lost chunk, and writes it to its targets. The members that get a copy
   * then list themselves as its holders (repair-step.ts).
   */
  async #refillWith(
    { chunk, start }: PointRequests['refillChunk'][0],
    piece: Uint8Array,
  ): Promise<void> {
    const { layout, file } = await findChunk(this.#store.host, chunk)
    if (start !== 0 && start !== this.#refill.length)
      throw new ObjectError('ServiceUnavailable', 'a piece of the chunk is missing; send it again')
    const bytes = Buffer.concat([this.#refill.subarray(0, start), piece])
    this.#refill = bytes.length < file.size ? bytes : Buffer.alloc(0)
    if (bytes.length < file.size) return
    if (bytes.length > file.size || crc32(bytes) !== file.crc)
      throw new ObjectError('BadDigest', `the data does not match the checksum of chunk ${chunk}`)
    await (await new Spreader(this.#store.host, this.#store.copies).spread(layout, file, bytes))
      .settled
  }

  async #reviveAll(
    request: PointRequests['reviveFiles'][0],
    rows: ByteReader,
  ): Promise<(Revival | 'kept')[]> {
    const { bucket, keys, isDryRun, isMissingOnly, versions } = request
    const objects = keys.map(
      (key) =>
        [
          key,
          objectIn(
            orNull(() => rows.bytes()),
            key,
          ),
        ] as const,
    )
    const workers = new Semaphore(REVIVALS_MAX)
    const revive = async (
      key: string,
      old: StoredObject,
      at: number,
    ): Promise<Revival | 'kept'> => {
      const present = await this.#store.host.read((catalog) => catalog.object(bucket, key))
      if (present !== null && (isMissingOnly || described(present) === described(old)))
        return 'same'
      const put = putOf({ bucket, key }, old, isMissingOnly ? 0 : versions?.[at])
      // `kept` means that the file has changed since the client saw it, and stays.
      if (!isDryRun && !(await this.#revive(put, old))) return 'kept'
      return present === null ? 'added' : 'changed'
    }
    const revivals = objects.map(([key, old], at) => workers.run(() => revive(key, old, at)))
    // No write may go on after the answer, also if that is an error.
    await Promise.allSettled(revivals)
    return Promise.all(revivals)
  }

  /** Returns false if the request's condition fails. */
  async #revive(request: PutRequest, old: StoredObject): Promise<boolean> {
    const content = isContent.pick(old)
    const extents = old.extents.filter(({ size }) => size > 0)
    if (await this.#store.host.read((catalog) => extents.some((one) => !isAvailable(catalog, one))))
      throw pointGone()
    const written =
      extents.length > 0
        ? this.#store.change(this.#caller, { type: 'revive', ...request, content, extents })
        : this.#store.put(this.#caller, request, {
            ...content,
            bytes: [old.inline],
            digest: () => content,
          })
    return written.then(
      () => true,
      (error) => {
        if (!isOtherVersion(error)) throw error
        return false
      },
    )
  }
}

function objectIn(row: Uint8Array | null, key: string): StoredObject {
  const object = row && isContent(headOf(row)) && orNull(() => decodeObject(row))
  if (object && isAttributes(object.attributes)) return object
  throw invalid('the row of a key', 'that of an object', key)
}

function putOf(
  path: ObjectPath,
  { attributes }: StoredObject,
  version: number | undefined,
): PutRequest {
  return { ...path, attributes, condition: versionCondition(version) }
}

function isOtherVersion({ code }: ObjectError): boolean {
  return code === 'PreconditionFailed' || code === 'NoSuchKey'
}

function described({ size, etag, modifiedMs, attributes }: StoredObject): string {
  return JSON.stringify([size, etag, modifiedMs, attributes])
}
