/** The options and results of `db.files`. */
import type { CallOptions } from '../connection/call.ts'

export interface FileStat {
  /** The file's name within its bucket. */
  readonly key: string
  /** The size of the whole file in bytes. */
  readonly size: number
  /** The MD5 in hex. That of a multipart upload of S3 is another hash, and contains a hyphen. */
  readonly etag: string
  /** The time of the last write, in milliseconds since the Unix epoch. */
  readonly modifiedMs: number
  /** The `Content-Type`, or ''. Only `get` and `stat` have it. */
  readonly mediaType?: string
}

/** A file whose data can be read once: through `body`, `bytes` or `text`. */
export interface FileContent extends FileStat {
  /**
   * The data, or the range of it that was requested. It is fetched as it is read. Cancel it if you
   * do not read it all.
   */
  readonly body: ReadableStream<Uint8Array>
  /** Reads `body` into memory. */
  bytes(): Promise<Uint8Array>
  /** Reads `body` as UTF-8. */
  text(): Promise<string>
}

export interface FileEntry extends FileStat {
  /** Whether this entry stands for all keys up to a `delimiter`. Its size and time are 0 then. */
  readonly isFolder: boolean
}

export interface TransferOptions {
  /** Cancels the transfer, which then fails with `aborted`. */
  readonly signal?: AbortSignal | undefined
  /**
   * The longest wait for one answer; the whole transfer has no limit. The default is the client's
   * timeout for the first answer, and 60 s for the others.
   */
  readonly timeoutMs?: number | undefined
  /**
   * Receives the number of bytes transferred so far. `total` is null for a stream of unknown size.
   */
  readonly onProgress?:
    | ((progress: { readonly bytes: number; readonly total: number | null }) => void)
    | undefined
}

export interface FileCondition {
  /**
   * Fails with `compare-failed` unless the file exists with this ETag.
   */
  readonly ifMatch?: string | undefined
}

export interface FileReading {
  /** With `stale`, the node answers from its own state, without a majority. */
  readonly consistency?: 'linearizable' | 'stale' | undefined
}

export interface PutFileOptions extends TransferOptions, FileCondition {
  /** The `Content-Type`. The default is the type of a Blob, or none. */
  readonly mediaType?: string | undefined
  /** The size of a stream in bytes, if it is known. Data of another size is refused. */
  readonly size?: number | undefined
  /** Fails with `compare-failed` if the file exists. */
  readonly ifAbsent?: boolean | undefined
}

export interface GetFileOptions extends TransferOptions, FileCondition, FileReading {
  /** The offset of the first byte. Default 0. */
  readonly start?: number | undefined
  /** The offset after the last byte, as in `slice`. A range is cut off at the end of the file. */
  readonly end?: number | undefined
}

export interface ListFilesOptions extends CallOptions, FileReading {
  /** Lists only the keys that begin with this. */
  readonly prefix?: string | undefined
  /** With '/', each folder below the prefix is one entry, in place of its files. */
  readonly delimiter?: string | undefined
  /** Begins after this key. */
  readonly after?: string | undefined
}
