/**
 * The object store as its front ends see it. Every read and write is checked against the
 * caller's grants, and is linearizable except in a view from `withReads`. It knows no HTTP.
 */

import { invariant } from '../base/pure/assert.ts'
import { Semaphore } from '../base/semaphore.ts'
import type { Catalog, StoredObject } from '../node/state/catalog/catalog.ts'
import {
  type BlobFields,
  type Change,
  isChange,
  type Outcome,
  type Source,
} from '../node/state/catalog/changes.ts'
import { type Condition, failureOf } from '../node/state/catalog/conditions.ts'
import { allowsChange, covers, touches } from '../node/state/catalog/grants.ts'
import { exceedsQuota } from '../node/state/catalog/limits.ts'
import { type ListRequest, listObjects, type Page } from '../node/state/catalog/listing.ts'
import type { ObjectPath } from '../node/state/catalog/objects.ts'
import { fitsShare } from '../node/state/catalog/objects.ts'
import { isPublicListing, isPublicObject } from '../node/state/catalog/public.ts'
import {
  type Attributes,
  type BucketSettings,
  type Content,
  INLINE_BYTES_MAX,
  isContent,
  KEYS,
  type ObjectSummary,
} from '../node/state/catalog/records.ts'
import { BUCKET_NAME_RULE, type BucketInfo, isBucketName } from '../protocol/objects.ts'
import { admitChange, admitData, refuseIfNeverFits, requireBlobSize } from './admission.ts'
import { bucketsOf, guardAppStorage } from './app-buckets.ts'
import { Copies } from './chunks/copies.ts'
import { type Share, shareOf } from './chunks/shares.ts'
import { type Bytes, Transfers } from './chunks/transfers.ts'
import { errorOfOutcome, found, invalid, ObjectError, requireDone } from './errors.ts'
import { writeFenced } from './fence.ts'
import type { ByteRange, Caller, Host } from './host.ts'
import { PACKED_BYTES_MAX } from './packs/format.ts'
import { untilChunksSpread, untilLogSpread } from './second-zone.ts'
import type { StaleReads } from './stale-reads.ts'

const PIECES_MAX = 64
const SHORT_PAGE_ENTRIES_MAX = 250

/** The data of a PUT or a part. */
export interface Payload {
  /** The size, if it is known before the data is read. */
  readonly size: number | null
  /** The iteration throws if the data is short or wrong, at the latest before it ends. */
  readonly bytes: Bytes
  /** Describes the data once it is read. */
  digest(): Omit<Content, 'modifiedMs'>
  /** The time of an object that is restored. Any other gets the present time. */
  readonly modifiedMs?: number
}

export interface PutRequest extends ObjectPath {
  readonly attributes: Attributes
  readonly condition: Condition
  readonly source?: Source
  readonly absorbs?: NonNullable<Change<'putInline'>['absorbs']>
}

/** An object whose data stays readable until `close`, even if it is replaced or deleted. */
export interface OpenObject {
  readonly object: StoredObject
  read(range?: ByteRange): Bytes
  /** Call it once. */
  close(): void
}

export class ObjectStore {
  readonly host: Host
  readonly copies: Copies
  readonly transfers: Transfers
  readonly #listings: Semaphore
  readonly #reads: StaleReads | null

  /** Only `withReads` gives `view`. */
  constructor(host: Host, view?: { readonly of: ObjectStore; readonly reads: StaleReads }) {
    this.host = host
    this.copies = view?.of.copies ?? new Copies(host)
    this.transfers = view?.of.transfers ?? new Transfers(host, this.copies)
    this.#listings = view ? view.of.#listings : new Semaphore(1)
    this.#reads = view?.reads ?? null
  }

  /** Returns a view of this store for one request that only reads. */
  withReads(reads: StaleReads): ObjectStore {
    return new ObjectStore(this.host, { of: this, reads })
  }

  /** Resolves when this node's catalog is current enough for a read. */
  catchUp(): Promise<void> {
    return (this.#reads ?? this.host).catchUp()
  }

  /** The time for a new object. It has whole seconds, because HTTP dates do. */
  timestamp(): number {
    return Math.floor(this.host.wallClockMs() / 1000) * 1000
  }

  /**
   * Runs `look` on the current catalog, if the bucket exists and the caller has this access to all
   * keys that begin with `key`.
   */
  async read<T>(
    caller: Caller,
    access: 'read' | 'write',
    path: ObjectPath,
    look: (catalog: Catalog) => T,
  ): Promise<T> {
    return this.#readIf(
      path.bucket,
      () => covers(caller.rights()[access], path.bucket, path.key),
      look,
    )
  }

  /** Throws unless the bucket exists and the caller may read some of it. */
  requireBucket(caller: Caller, bucket: string): Promise<void> {
    return this.#readIf(
      bucket,
      (catalog) => {
        const { isListable, listablePrefixes = [] } = catalog.bucket(bucket) ?? {}
        return isListable || listablePrefixes.length > 0 || touches(caller.rights().read, bucket)
      },
      () => {},
    )
  }

  async buckets(caller: Caller): Promise<BucketInfo[]> {
    await this.catchUp()
    const { read } = caller.rights()
    const visible = await this.host.read((catalog) =>
      bucketsOf(catalog).filter(({ name }) => touches(read, name)),
    )
    // A caller with a grant on only a prefix must not learn the counts and prefixes of the rest.
    return visible.map((one) => {
      const { publicPrefixes: _, ...rest } = one
      return covers(read, one.name, '') ? one : { ...rest, objects: null, bytes: null }
    })
  }

  async createBucket(caller: Caller, bucket: string, settings: BucketSettings): Promise<void> {
    if (!isBucketName(bucket))
      throw invalid('the name of a bucket', BUCKET_NAME_RULE, bucket, 'InvalidBucketName')
    // Tools such as rclone create the bucket before they upload, and continue only if the answer is
    // that it exists. So a user with a grant on only a prefix gets that answer, and not a denial.
    if ((await this.buckets(caller)).some(({ name }) => name === bucket))
      throw errorOfOutcome('BucketAlreadyOwnedByYou')
    await this.change(caller, {
      type: 'createBucket',
      bucket,
      settings,
      store: this.host.randomId(),
      createdMs: this.timestamp(),
    })
  }

  async list(caller: Caller, request: ListRequest): Promise<Page<ObjectSummary>> {
    const { bucket, prefix } = request
    const isAllowed = (catalog: Catalog): boolean =>
      covers(caller.rights().read, bucket, prefix) ||
      isPublicListing(catalog, { bucket, key: prefix })
    await this.catchUp()
    // A long page takes milliseconds to read, and as many to print. Each step gets its own
    // event-loop turn, so that heartbeats are not delayed.
    return this.#listings.run(async () => {
      await this.host.sleep(0)
      // A public listing does not show what only a reader of the objects may see.
      const withAttributes =
        request.withAttributes === true && covers(caller.rights().read, bucket, prefix)
      const page = await this.#readApplied(bucket, isAllowed, (catalog) =>
        listObjects(catalog, { ...request, withAttributes }),
      )
      if (page.entries.length > SHORT_PAGE_ENTRIES_MAX) await this.host.sleep(0)
      return page
    })
  }

  async open(caller: Caller, { bucket, key }: ObjectPath): Promise<OpenObject> {
    const isAllowed = (catalog: Catalog): boolean =>
      covers(caller.rights().read, bucket, key) || isPublicObject(catalog, { bucket, key })
    // As in S3, a caller that may list the bucket is told that a key is absent.
    const mayAsk = (catalog: Catalog): boolean =>
      isAllowed(catalog) ||
      (isPublicListing(catalog, { bucket, key }) && catalog.summary(bucket, key) === null)
    const { pins } = this.copies
    const pinned = (catalog: Catalog, isGarbage: (blob: string) => boolean): OpenObject | null => {
      const object = found(catalog.object(bucket, key), 'NoSuchKey')
      const read = (range = { start: 0, end: object.size }): Bytes =>
        object.isInline
          ? [object.inline.subarray(range.start, range.end)]
          : this.#readWhile(isAllowed, object, range, shareOf(caller, { bucket, key }))
      const blobs = object.extents.map(({ blob }) => blob)
      return blobs.some(isGarbage) ? null : { object, read, close: pins.pin(blobs) }
    }
    const open = await pins.during((isGarbage) =>
      this.#readIf(bucket, mayAsk, (catalog) => pinned(catalog, isGarbage)),
    )
    return open ?? this.open(caller, { bucket, key })
  }

  /**
   * Rejects if an upload would be refused for its rights or its bucket. A node that has a link to
   * its leader asks that only before it refuses, because the commit checks both again.
   */
  async requireWritable(caller: Caller, path: ObjectPath): Promise<void> {
    const { bucket, key } = path
    const { leader, members } = this.host.view()
    const checkCurrent = (): Promise<void> => this.read(caller, 'write', path, () => {})
    if (!members.some(({ memberId, isReachable }) => memberId === leader && isReachable))
      return checkCurrent()
    const isAllowed = (): boolean => covers(caller.rights().write, bucket, key)
    await this.#readApplied(bucket, isAllowed, () => {}).catch(checkCurrent)
  }

  /**
   * Stores an object. A small one goes into the log, unless such objects have filled their share of
   * the state.
   */
  async put(caller: Caller, request: PutRequest, payload: Payload): Promise<Content> {
    const contentOf = (): Content => ({
      ...payload.digest(),
      modifiedMs: payload.modifiedMs ?? this.timestamp(),
    })
    let { bytes } = payload
    if (payload.size !== null && payload.size <= INLINE_BYTES_MAX) {
      const inline = await gather(bytes)
      const content = contentOf()
      if (await this.#putInline(caller, { ...request, content }, inline)) return content
      bytes = [inline]
    }
    await this.#refuseEarly(caller, request, payload.size)
    const commit = async (written: BlobFields): Promise<Content> => {
      const content = contentOf()
      await this.change(caller, { type: 'putBlob', ...request, content, ...written })
      return content
    }
    return this.transfers.write(request, bytes, commit, shareOf(caller, request))
  }

  /**
   * Copies an object without moving its chunks. `request.source` must name the version of `object`.
   */
  async copy(
    caller: Caller,
    request: PutRequest & { readonly source: Source },
    object: StoredObject,
    modifiedMs = this.timestamp(),
  ): Promise<Content> {
    const content = { ...isContent.pick(object), modifiedMs }
    if (object.isInline)
      return this.put(caller, request, {
        size: object.size,
        bytes: [object.inline],
        digest: () => content,
        modifiedMs,
      })
    await this.change(caller, { type: 'copy', ...request, content, extents: object.extents })
    return content
  }

  /** Makes a change, or throws why it was refused. */
  async change(caller: Caller, change: Change): Promise<void> {
    for (const outcome of await this.attempt(caller, change)) {
      // The usual message advises to create the bucket.
      if (change.type === 'deleteBucket' && outcome === 'NoSuchBucket')
        throw new ObjectError(outcome, 'the bucket does not exist')
      requireDone(outcome)
    }
  }

  /** Returns the outcomes of a change. A change that is refused as a whole has one. */
  async attempt(caller: Caller, change: Change, inline?: Uint8Array): Promise<Outcome[]> {
    invariant(this.#reads === null, 'a view with stale reads must not write (rule 71)')
    if (!allowsChange(caller.rights(), change)) {
      // This node may not have applied a new grant yet.
      await this.host.catchUp()
      if (!allowsChange(caller.rights(), change)) throw errorOfOutcome('AccessDenied')
    }
    if ('bucket' in change && !isBucketName(change.bucket)) throw errorOfOutcome('NoSuchBucket')
    if (!isChange(change)) throw errorOfOutcome('malformed')
    await guardAppStorage(this.host, caller, change)
    const admitted = await this.#admit(change)
    if (admitted === null) return ['share-full']
    const needsZones = 'zones' in admitted
    if (needsZones && 'extents' in admitted) await untilChunksSpread(this.host, admitted.extents)
    const outcomes = await writeFenced(this.host, caller, admitted, inline)
    if (needsZones && outcomes[0] === 'done') await untilLogSpread(this.host, this.copies)
    return outcomes
  }

  #admit(change: Change): Promise<Change | null> {
    const admit = (): Promise<Change | null> =>
      this.host.read((catalog) => admitChange(this.host, catalog, change))
    // This node may not yet have applied a delete or a setting that frees space.
    return admit().catch(() => this.host.catchUp().then(admit))
  }

  /**
   * Refuses an upload that is bound to fail, before its data is sent. The state machine has the
   * last word, so this is only an optimisation. A small upload is therefore checked against this
   * node's catalog, and waits for a current one only before it is refused.
   */
  async #refuseEarly(caller: Caller, request: PutRequest, size: number | null): Promise<void> {
    const { bucket, key, condition } = request
    const isAllowed = (): boolean => covers(caller.rights().write, bucket, key)
    const check = (catalog: Catalog): void => {
      if (exceedsQuota(catalog, request, size ?? 0)) throw errorOfOutcome('QuotaExceeded')
      requireDone(failureOf(condition, catalog.summary(bucket, key)) ?? 'done')
      requireBlobSize(size ?? 0)
      refuseIfNeverFits(this.host, catalog, request, size ?? 0)
    }
    const checkCurrent = (): Promise<void> => this.#readIf(bucket, isAllowed, check)
    if (size === null || size > PACKED_BYTES_MAX) return checkCurrent()
    await this.#readApplied(bucket, isAllowed, (catalog) => {
      check(catalog)
      admitData(this.host, catalog, request, size)
    }).catch(checkCurrent)
  }

  /** Returns false if the object must go into a chunk. */
  async #putInline(
    caller: Caller,
    request: PutRequest & { readonly content: Content },
    inline: Uint8Array,
  ): Promise<boolean> {
    const { shareBytes } = this.host.settings()
    if (!(await this.host.read((catalog) => fitsShare(catalog, { ...request, shareBytes }))))
      return false
    const [outcome = 'malformed'] = await this.attempt(
      caller,
      { type: 'putInline', ...request, shareBytes },
      inline,
    )
    if (outcome !== 'share-full') requireDone(outcome)
    return outcome === 'done'
  }

  async #readIf<T>(
    bucket: string,
    isAllowed: (catalog: Catalog) => boolean,
    look: (catalog: Catalog) => T,
  ): Promise<T> {
    await this.catchUp()
    return this.#readApplied(bucket, isAllowed, look)
  }

  #readApplied<T>(
    bucket: string,
    isAllowed: (catalog: Catalog) => boolean,
    look: (catalog: Catalog) => T,
  ): Promise<T> {
    return this.host.read((catalog) => {
      if (!isAllowed(catalog)) throw errorOfOutcome('AccessDenied')
      if (!catalog.has(KEYS.bucket(bucket))) throw errorOfOutcome('NoSuchBucket')
      return look(catalog)
    })
  }

  /** Ends a download when its caller loses the grant. */
  async *#readWhile(
    isAllowed: (catalog: Catalog) => boolean,
    object: StoredObject,
    range: ByteRange,
    share: Share,
  ): AsyncGenerator<Uint8Array> {
    if (this.#reads?.staleness) await this.transfers.requireReachable(object.extents, range)
    for await (const bytes of this.transfers.read(object.extents, range, share)) {
      if (!object.attributes.isPublic && !(await this.host.read(isAllowed)))
        throw errorOfOutcome('AccessDenied')
      yield bytes
    }
  }
}

export async function gather(bytes: Bytes): Promise<Buffer> {
  const pieces: Uint8Array[] = []
  let joined = 0
  for await (const piece of bytes) {
    // A tiny piece takes far more memory than its bytes, so runs of pieces are joined.
    if (pieces.push(piece) > joined + PIECES_MAX)
      joined = pieces.push(Buffer.concat(pieces.splice(joined)))
  }
  return Buffer.concat(pieces)
}
