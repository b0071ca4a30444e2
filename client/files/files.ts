/** `db.files`: the files of the object store, for programs. */
import {
  checkFields,
  FLAG,
  FUNCTION,
  type Kind,
  oneOf,
  type Rules,
  TEXT,
} from '../../base/options/check.ts'
import type { FileRequests } from '../../protocol/admin/table.ts'
import { compareBytes } from '../../protocol/bytes.ts'
import { RaftError } from '../../protocol/errors.ts'
import { toBytes } from '../../protocol/kv/transaction.ts'
import type { FileInfo } from '../../protocol/objects.ts'
import { errorBody, isMediaType } from '../../protocol/protocol.ts'
import type { CallOptions } from '../connection/call.ts'
import { askFiles, type FileConnection } from '../file-requests.ts'
import { CALL } from '../options/methods.ts'
import { isTransient, retry } from '../retry.ts'
import { linkedSignal, NOT_NEEDED } from '../signals.ts'
import { ConnectionPool, type OwnConnection } from './connection-pool.ts'
import { openContent } from './content.ts'
import { ATTEMPTS_MAX, askToRead, listPages, versionOf } from './requests.ts'
import { type FileBody, sourceOf } from './sources.ts'
import type {
  FileCondition,
  FileContent,
  FileEntry,
  FileReading,
  FileStat,
  GetFileOptions,
  ListFilesOptions,
  PutFileOptions,
} from './types.ts'
import { upload } from './upload.ts'

const TRANSFERS_MAX = 8
/**
 * The most requests for files that are open at once on the main connection. A node refuses a
 * connection's 33rd, which would pause all its calls.
 */
const REQUESTS_MAX = 16

const BYTES: Kind = {
  wanted: 'a whole number of bytes (0 or more)',
  fits: (value) => Number.isSafeInteger(value) && (value as number) >= 0,
}
const STAT = { consistency: oneOf('linearizable', 'stale'), ...CALL }
const DELETE = { ifMatch: { wanted: 'an ETag', fits: TEXT.fits }, ...CALL }
const TRANSFER = { onProgress: FUNCTION, ...DELETE }
const PUT: Rules<PutFileOptions> = { mediaType: TEXT, size: BYTES, ifAbsent: FLAG, ...TRANSFER }
const GET: Rules<GetFileOptions> = { start: BYTES, end: BYTES, ...STAT, ...TRANSFER }
const LIST: Rules<ListFilesOptions> = { prefix: TEXT, delimiter: TEXT, after: TEXT, ...STAT }

interface Owner extends FileConnection {
  readonly closed: AbortSignal
}

/**
 * The files in the cluster's buckets, which S3 clients and `raft-p2p files` see too. Each transfer
 * has a connection of its own. An unknown option is a TypeError, so that no condition is ignored.
 */
export class Files {
  readonly #client: Owner
  readonly #timeoutMs: number
  readonly #transfers: ConnectionPool
  /**
   * Limits how many requests without file data are open at once on the client's main connection.
   */
  readonly #requests: ConnectionPool

  /** @internal */
  constructor(client: Owner, open: () => OwnConnection, timeoutMs: number) {
    const share = (): OwnConnection => ({ admin: (...all) => client.admin(...all), close() {} })
    this.#client = client
    this.#timeoutMs = timeoutMs
    this.#transfers = new ConnectionPool(open, TRANSFERS_MAX, client.closed)
    this.#requests = new ConnectionPool(share, REQUESTS_MAX, client.closed)
  }

  /**
   * Stores a file atomically. If the node is lost, text, bytes and a Blob are sent again, while a
   * stream fails with a `retriable` error. After an error without `maybeApplied` the old file is
   * unchanged. Fails with `not-found` if the bucket does not exist.
   */
  async put(
    bucket: string,
    key: string,
    body: FileBody,
    options: PutFileOptions = {},
  ): Promise<FileStat> {
    checkFields('files.put', options, PUT)
    // The caller may change its object for the next call, while this one waits for a connection.
    const { signal, timeoutMs, onProgress } = options
    const etag = etagOf(options)
    const keepsExisting = Boolean(options.ifAbsent)
    if (keepsExisting && etag !== undefined)
      throw new TypeError('files.put takes either "ifAbsent" or "ifMatch", but has both')
    const source = sourceOf(body, options.size)
    const mediaType = options.mediaType ?? mediaTypeOf(body)
    const ended = linkedSignal(signal ?? undefined, this.#client.closed)
    try {
      return await this.#transfers.use(ended.signal, (connection) =>
        upload(connection, {
          source,
          signal: ended.signal,
          stallMs: timeoutMs,
          begin: async (size) => {
            const request = { bucket, key, size, mediaType, keepsExisting, etag }
            await askToRead(connection, 'create', request, this.#callOf({ signal, timeoutMs }))
          },
          onProgress: (bytes, size) =>
            onProgress?.({ bytes, total: size ?? likelySize(body, bytes) }),
        }),
      )
    } catch (error) {
      source.cancel?.()
      throw etag !== undefined && isAbsence(error) ? mismatch(etag, null) : error
    } finally {
      ended.abort(NOT_NEEDED)
    }
  }

  /**
   * Opens a file, or returns null if it or its bucket does not exist. If the node is lost, reading
   * goes on at another one, or fails with `compare-failed` if the file has been replaced meanwhile.
   */
  async get(
    bucket: string,
    key: string,
    options: GetFileOptions = {},
  ): Promise<FileContent | null> {
    checkFields('files.get', options, GET)
    const path = { bucket, key }
    const call = this.#callOf(options)
    const query = {
      ...path,
      ...readingOf(options),
      end: options.end ?? undefined,
      isDetailed: true,
    }
    const open = async (connection: FileConnection, start: number): Promise<FileStat> => {
      const info = await askToRead(connection, 'open', { ...query, start }, call)
      return statOf(matching(options, info))
    }
    const wanted = { ...options, signal: call.signal, closed: this.#client.closed, path, open }
    return matching(options, await openContent(this.#transfers, wanted).catch(nullIfAbsent))
  }

  /** Describes a file, or returns null if it or its bucket does not exist. */
  async stat(
    bucket: string,
    key: string,
    options: CallOptions & FileReading = {},
  ): Promise<FileStat | null> {
    checkFields('files.stat', options, STAT)
    const query = { bucket, key, ...readingOf(options), isDetailed: true }
    return this.#read('where', query, options).then(statOf, nullIfAbsent)
  }

  /**
   * Yields the files of a bucket in the order of their keys. It reads them in pages of 1,000, each
   * as of its own moment. Fails with `not-found` if the bucket does not exist.
   */
  async *list(bucket: string, options: ListFilesOptions = {}): AsyncGenerator<FileEntry> {
    checkFields('files.list', options, LIST)
    const pages = listPages((page) => this.#read('list', page, options), {
      bucket,
      prefix: options.prefix ?? '',
      delimiter: options.delimiter ?? '',
      after: options.after ?? '',
      ...readingOf(options),
    })
    for await (const { files, prefixes } of pages) {
      yield* [
        ...files.map((one) => ({ ...statOf(one), isFolder: false })),
        ...prefixes.map((key) => ({ key, size: 0, etag: '', modifiedMs: 0, isFolder: true })),
      ].sort((one, other) => compareBytes(toBytes(one.key), toBytes(other.key)))
    }
  }

  /** Deletes a file. Without `ifMatch`, an absent one is no error. */
  async delete(
    bucket: string,
    key: string,
    options: CallOptions & FileCondition = {},
  ): Promise<void> {
    checkFields('files.delete', options, DELETE)
    const call = this.#callOf(options)
    const etag = etagOf(options)
    const endMs = performance.now() + Number(call.timeoutMs)
    const remove = (connection: FileConnection): Promise<unknown> =>
      etag === undefined
        ? askFiles(connection, 'remove', { bucket, keys: [key] }, call)
        : removeMatching(connection, { bucket, key, etag }, call)
    // A delete that may have run is not repeated, because it could then delete a file that was
    // written meanwhile.
    const mayPass = (error: unknown): boolean =>
      isTransient(error) && !(error as RaftError).maybeApplied && performance.now() < endMs
    await retry(() => this.#requests.use(call.signal, remove), {
      attemptsMax: ATTEMPTS_MAX,
      mayPass,
    })
  }

  #read<Type extends 'where' | 'list'>(
    type: Type,
    query: FileRequests[Type][0],
    options: CallOptions,
  ): Promise<FileRequests[Type][1]> {
    const call = this.#callOf(options)
    return this.#requests.use(call.signal, (connection) => askToRead(connection, type, query, call))
  }

  #callOf({ signal, timeoutMs }: CallOptions): CallOptions {
    return { signal: signal ?? undefined, timeoutMs: Number(timeoutMs ?? this.#timeoutMs) }
  }
}

/**
 * Deletes a file if it has this ETag. The node can only make a delete conditional on a version. A
 * file may get a new version and keep its ETag, hence the loop.
 */
async function removeMatching(
  connection: FileConnection,
  { bucket, key, etag }: Readonly<Record<'bucket' | 'key' | 'etag', string>>,
  call: CallOptions,
): Promise<void> {
  for (;;) {
    const query = { bucket, key, isDetailed: true }
    const found = await askToRead(connection, 'where', query, call).catch(nullIfAbsent)
    if (found?.etag !== etag) throw mismatch(etag, found)
    const request = { bucket, keys: [key], versions: [versionOf(found)] }
    if (!(await askFiles(connection, 'remove', request, call)).head?.length) return
  }
}

function statOf({ key, size, etag, modifiedMs, mediaType }: FileInfo): FileStat {
  return { key, size, etag, modifiedMs, ...(mediaType !== undefined && { mediaType }) }
}

function mediaTypeOf(body: FileBody): string {
  const { type } = body as Partial<Blob>
  return typeof type === 'string' && isMediaType(type) ? type : ''
}

/** Returns the size that a Blob reports, until its data proves that size wrong (sources.ts). */
function likelySize(body: FileBody, sentBytes: number): number | null {
  const { size = -1 } = body as Partial<Blob>
  return size >= sentBytes ? size : null
}

function readingOf({ consistency }: FileReading): { readonly consistency?: 'stale' } {
  return consistency === 'stale' ? { consistency } : {}
}

/** Returns `ifMatch` without quotes, in which HTTP and the S3 SDKs put an ETag. */
function etagOf({ ifMatch }: FileCondition): string | undefined {
  return ifMatch?.replaceAll('"', '')
}

function matching<Found extends FileStat | null>(condition: FileCondition, found: Found): Found {
  const etag = etagOf(condition)
  if (etag !== undefined && found?.etag !== etag) throw mismatch(etag, found)
  return found
}

function mismatch(etag: string, found: FileStat | null): RaftError {
  const fact = found === null ? 'does not exist' : `has ${found.etag}`
  return new RaftError(
    errorBody('compare-failed', `the file must have the ETag ${etag}, but ${fact}`),
  )
}

function isAbsence(error: unknown): boolean {
  return error instanceof RaftError && error.code === 'not-found'
}

function nullIfAbsent(error: unknown): null {
  if (isAbsence(error)) return null
  throw error
}
