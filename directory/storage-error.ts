/** The error type for failed operations on a data directory. */
import { keepAdvice, plain, type Text } from '../base/pure/advice.ts'

export type StorageErrorCode =
  /** The disk is full. The batch was not saved, and the log is unchanged. */
  | 'disk-full'
  /** fsync or another I/O call failed. The process must end. */
  | 'io'
  /** A bad record before the last batch: file and offset are in the message. */
  | 'corrupt-log'
  /**
   * The identity file says that the node belongs to a cluster, but the log is missing, empty, or
   * has another storageId.
   */
  | 'storage-lost'
  /** The log belongs to a cluster that runs another state machine. */
  | 'wrong-machine'
  /** A later version wrote the data, at a feature level that this one does not support. */
  | 'version'
  /** A snapshot file is damaged, or no snapshot matches the log. */
  | 'corrupt-snapshot'
  /** Another live process holds the directory. */
  | 'locked'

/** `path` and `offset` (bytes) locate the fault, when they are known. */
export class StorageError extends Error {
  override readonly name = 'StorageError'
  /** Stable, unlike the message. */
  readonly code: StorageErrorCode
  /** The file or directory at fault. */
  readonly path: string | null
  /** In bytes from the start of that file. */
  readonly offset: number | null

  constructor(
    code: StorageErrorCode,
    message: Text,
    details: { path?: string; offset?: number; cause?: unknown } = {},
  ) {
    super(plain(message), details.cause === undefined ? undefined : { cause: details.cause })
    keepAdvice(this, { message })
    this.code = code
    this.path = details.path ?? null
    this.offset = details.offset ?? null
  }
}
