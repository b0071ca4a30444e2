/**
 * Answers the requests that `raft-p2p files` and `raft-p2p bucket` send over one connection of the
 * native protocol.
 */

import { isObject } from '../../base/pure/shapes.ts'
import { unpackUtf8 } from '../../base/pure/utf8.ts'
import { Semaphore } from '../../base/semaphore.ts'
import type { StoredObject } from '../../node/state/catalog/catalog.ts'
import { versionCondition } from '../../node/state/catalog/conditions.ts'
import { PAGE_ENTRIES_MAX } from '../../node/state/catalog/listing.ts'
import { isPublicObject } from '../../node/state/catalog/public.ts'
import type { Content } from '../../node/state/catalog/records.ts'
import { checkNativeArguments } from '../../protocol/admin/arguments.ts'
import { FILE_ROWS, type FileRequests } from '../../protocol/admin/table.ts'
import {
  type BucketInfo,
  decodeMessage,
  encodeMessage,
  type FileInfo,
} from '../../protocol/objects.ts'
import { copiesOf } from '../chunks/holder-sets.ts'
import { layoutOf } from '../chunks/placement.ts'
import { EmptyDatabases } from '../databases/empty-databases.ts'
import { errorOfOutcome, found, invalid, needsAdmin, ObjectError, requireDone } from '../errors.ts'
import { disksOf } from '../health.ts'
import { type Caller, type Host, propose } from '../host.ts'
import { pointBeforeDelete } from '../points/before-delete.ts'
import { PointSession } from '../points/requests.ts'
import { allowedBy, StaleReads } from '../stale-reads.ts'
import type { ObjectStore } from '../store.ts'
import { checkPage } from './copies-report.ts'
import { acceptDisk, limitBucket, planLayout, setLayout } from './layout-requests.ts'
import { metadataOf, setMetadata, withMetadata } from './metadata.ts'
import { changeOrigins } from './origins.ts'
import { PiecewiseDownload, PiecewiseUpload } from './pieces.ts'
import { withPublicAcls } from './public-acls.ts'
import { publishBucket, publishPrefix } from './publishing.ts'
import { Salvage } from './salvage.ts'

type RequestType = keyof FileRequests
type FileRequest = {
  [Type in RequestType]: { readonly type: Type } & FileRequests[Type][0]
}[RequestType]

const QUEUED_MAX = 32

export interface SessionParts {
  readonly store: ObjectStore
  readonly caller: Caller
  /** Whether the client may write any key or file. */
  readonly mayWrite: () => boolean
  /** Returns the user whose S3 keys the caller may read without being an administrator. */
  readonly ownName?: () => string | null
  /** Throws ObjectError unless the text names exactly one member. */
  readonly memberIdOf: (text: string) => number
  readonly credentialsOf: (user: string) => Promise<FileRequests['credentials'][1]>
}

export class FileSession {
  readonly #parts: SessionParts
  readonly #order = new Semaphore(1)
  readonly #points: PointSession
  #queued = 0
  #transfer: PiecewiseUpload | PiecewiseDownload | null = null
  #isClosed = false

  constructor(parts: SessionParts) {
    const caller = { ...parts.caller, hasGivenUp: () => this.#isClosed }
    this.#parts = { ...parts, caller }
    this.#points = new PointSession(parts.store, caller)
  }

  /**
   * Takes and returns a Message. Any failure ends the transfer, so that no piece can be skipped.
   */
  async request(message: Uint8Array): Promise<Uint8Array> {
    if (this.#queued >= QUEUED_MAX) {
      this.#begin(null)
      throw new ObjectError(
        'SlowDown',
        `a connection may have at most ${QUEUED_MAX} open requests for files; wait for their answers`,
      )
    }
    // The caller's bytes are a view of a buffer that may be reused.
    const { head, body } = decodeMessage(new Uint8Array(message))
    this.#queued++
    return this.#order.run(async () => {
      try {
        const request = checked(head)
        if (FILE_ROWS[request.type].role === 'admin') await this.#requireAdmin(request)
        const answer = await this.#run(request, body)
        return answer instanceof Uint8Array
          ? encodeMessage(null, answer)
          : encodeMessage(answer ?? null)
      } catch (error) {
        this.#begin(null)
        throw error
      } finally {
        this.#queued--
      }
    })
  }

  close(): void {
    this.#isClosed = true
    void this.#order.run(async () => this.#begin(null))
  }

  #begin(transfer: PiecewiseUpload | PiecewiseDownload | null): void {
    this.#transfer?.close()
    this.#transfer = transfer
  }

  #current<Transfer>(kind: new (...args: never[]) => Transfer): Transfer {
    if (this.#transfer instanceof kind) return this.#transfer
    throw new ObjectError(
      'ServiceUnavailable',
      'the transfer has ended, after a failure or a lost connection; begin it again',
    )
  }

  async #requireAdmin(request: FileRequest): Promise<void> {
    const { store, caller, ownName } = this.#parts
    await store.host.catchUp()
    if (caller.isAdmin?.() || (request.type === 'credentials' && request.user === ownName?.()))
      return
    throw needsAdmin()
  }

  async #run(request: FileRequest, body: Uint8Array): Promise<unknown> {
    const { caller, credentialsOf, memberIdOf } = this.#parts
    const { host } = this.#parts.store
    const reads = readsOf(host, request)
    const store = reads ? this.#parts.store.withReads(reads) : this.#parts.store
    const stale = (): object | null | undefined => reads?.staleness && { stale: reads.staleness }
    switch (request.type) {
      case 'buckets':
        return Array.fromAsync(await store.buckets(caller), async (one) => ({
          ...(await withPublicAcls(store.host, one)),
          ...(request.listsGrants && { grants: grantsIn(one.name, caller) }),
        }))
      case 'createBucket':
        return store.createBucket(caller, request.bucket, { isPublic: request.isPublic })
      case 'setPublic':
        return publishBucket(store, caller, request)
      case 'setPublicPrefix':
        return publishPrefix(store, caller, request)
      case 'closeObject': {
        const { bucket, key } = request
        return store.change(caller, { type: 'setAcl', bucket, key, isPublic: false })
      }
      case 'origins':
        return changeOrigins(store, caller, request)
      case 'deleteBucket':
        return store.change(caller, { type: 'deleteBucket', bucket: request.bucket })
      case 'list': {
        const { entries, prefixes, next } = await store.list(caller, {
          ...request,
          limit: PAGE_ENTRIES_MAX,
          withAttributes: request.withMetadata === true,
        })
        const files = await store.host.read((catalog) => {
          const { bucket } = request
          const settings = catalog.bucket(request.bucket)
          return entries.map((one) => ({
            ...infoOf(one.key, one),
            ...(request.listsVersions && { version: one.version }),
            ...(one.attributes && { metadata: metadataOf(one.attributes) }),
            ...(isPublicObject(catalog, { bucket, key: one.key }, settings) && { isPublic: true }),
          }))
        })
        return { files, prefixes, next: next?.key ?? null, ...stale() }
      }
      case 'remove':
        return removeFiles(store, caller, request)
      case 'where': {
        const object = await store.read(caller, 'read', request, (catalog) =>
          found(catalog.object(request.bucket, request.key), 'NoSuchKey'),
        )
        const copies = await copiesOf(store.host, object.extents)
        const layout = await store.host.read((catalog) => layoutOf(catalog, store.host))
        const isUnreadable = copies.some(
          ({ holders }) => !holders.some((one) => layout.isSound(one)),
        )
        return {
          ...infoOf(request.key, object),
          ...(request.isDetailed && detailsOf(object)),
          isInline: object.isInline,
          ...(object.etag.includes('-') && { partSizes: object.extents.map(({ size }) => size) }),
          ...(isUnreadable && { isUnreadable }),
          copies,
        }
      }
      case 'create': {
        const { bucket, key, mediaType, keepsExisting, etag } = request
        await store.requireWritable(caller, request)
        const condition = {
          ...(keepsExisting && { noneMatch: ['*'] }),
          ...(etag !== undefined && { match: [etag] }),
        }
        const headers = mediaType === '' ? [] : [['content-type', mediaType] as const]
        const attributes = { headers: withMetadata(headers, request.metadata) }
        this.#begin(
          new PiecewiseUpload(request, (payload) =>
            store.put(caller, { bucket, key, attributes, condition }, payload),
          ),
        )
        // A client of 0.7.0 refuses to upload unless the answer repeats its condition.
        if (!keepsExisting && etag === undefined) return null
        return { ...(keepsExisting && { keepsExisting }), etag }
      }
      case 'write':
        return this.#current(PiecewiseUpload).write(body)
      case 'commit': {
        const upload = this.#current(PiecewiseUpload)
        const content = await upload.commit(request.md5)
        this.#begin(null)
        return infoOf(upload.key, content)
      }
      case 'setMetadata':
        return setMetadata(store, caller, request)
      case 'open': {
        const open = await store.open(caller, request)
        this.#begin(new PiecewiseDownload(open, request.start, request.end))
        const details = request.isDetailed && detailsOf(open.object)
        const metadata = request.withMetadata && { metadata: metadataOf(open.object.attributes) }
        return { ...infoOf(request.key, open.object), ...details, ...metadata, ...stale() }
      }
      case 'read':
        return this.#current(PiecewiseDownload).read()
      case 'credentials':
        return credentialsOf(request.user)
      case 'check':
        return checkPage(store, caller, request)
      case 'salvage': {
        const salvage = new Salvage(store, caller, request)
        if (request.version !== undefined) return salvage.run(request.version)
        const offer = await salvage.offer()
        return offer === 'complete' && !request.saysComplete ? null : offer
      }
      case 'sweep':
        return new EmptyDatabases(store, caller, request.bucket).sweep(
          request.after,
          request.spared,
        )
      case 'pointBeforeDelete':
        await host.catchUp()
        if (!this.#parts.mayWrite()) throw errorOfOutcome('AccessDenied')
        return {
          ...(await pointBeforeDelete(store, request)),
          isOfUser: caller.name !== undefined && !caller.isAdmin?.(),
        }
      case 'resumeCollection':
        return void (await propose(host, { type: 'resumeCollection' }))
      case 'disks':
        return host.read((catalog) => disksOf(layoutOf(catalog, host), catalog, {}))
      case 'limitBucket':
        return limitBucket(store, caller, request)
      case 'planLayout':
        return planLayout(host, request.members.map(memberIdOf), request)
      case 'setLayout':
        return setLayout(store, caller, request.members.map(memberIdOf), request.settings)
      case 'acceptDisk':
        return acceptDisk(store, memberIdOf(request.member))
      case 'importFile':
        return this.#begin(await this.#points.beginImport(request, body))
      default:
        return this.#points.run(request, body)
    }
  }
}

function checked(head: unknown): FileRequest {
  const request = isObject(head) ? head : {}
  const types = Object.keys(FILE_ROWS) as RequestType[]
  const type = types.find((one) => one === request.type)
  if (type === undefined) throw invalid('"type"', `one of ${types.join(', ')}`, request.type)
  try {
    checkNativeArguments(FILE_ROWS[type], request)
  } catch (error) {
    throw new ObjectError('InvalidArgument', (error as Error).message)
  }
  if (request.dryRun) throw invalid('"dryRun"', 'absent in a request for files', request.dryRun)
  const { keys, versions } = request as Partial<FileRequests['remove'][0]>
  if ('versions' in FILE_ROWS[type].args && versions && versions.length !== keys?.length)
    throw invalid('"versions"', 'a list with one version for each key', versions)
  return request as FileRequest
}

/** Only the requests that read declare `consistency`. Any other is always linearizable. */
function readsOf(host: Host, request: FileRequest): StaleReads | null {
  if (!('consistency' in FILE_ROWS[request.type].args)) return null
  const { consistency, bucket } = request as Partial<FileRequests['open'][0]>
  return consistency === undefined ? null : new StaleReads(host, consistency, allowedBy(bucket))
}

async function removeFiles(
  store: ObjectStore,
  caller: Caller,
  { bucket, keys, versions }: FileRequests['remove'][0],
): Promise<FileRequests['remove'][1]> {
  const objects = keys.map((key, at) => ({ key, condition: versionCondition(versions?.[at]) }))
  const outcomes = await store.attempt(caller, { type: 'delete', bucket, objects })
  for (const outcome of outcomes) if (outcome !== 'PreconditionFailed') requireDone(outcome)
  return versions ? keys.filter((_, at) => outcomes[at] !== 'done') : null
}

function grantsIn(bucket: string, caller: Caller): BucketInfo['grants'] {
  const root = `${bucket}/`
  const { read, write } = caller.rights()
  const within = (paths: readonly string[]): string[] =>
    [...new Set(paths)]
      .filter((path) => path.startsWith(root) || root.startsWith(path))
      .map((path) => unpackUtf8(path.slice(root.length)))
  return { read: within(read), write: within(write) }
}

function detailsOf({ version, attributes }: StoredObject): Partial<FileInfo> {
  return { version, mediaType: new Map(attributes.headers).get('content-type') ?? '' }
}

function infoOf(key: string, { size, etag, modifiedMs }: Content): FileInfo {
  return { key, size, etag, modifiedMs }
}
