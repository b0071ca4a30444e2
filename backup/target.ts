/**
 * The interface to the storage that holds a cluster's backups. targets/kinds.ts lists the
 * implementations.
 */
import querystring from 'node:querystring'

/** Paths are relative, with slashes. A failure is a CommandError. */
export interface Target {
  /** Returns null if there is no such file. With `isOnce`, a transient failure is not retried. */
  read(path: string, options?: { readonly isOnce?: boolean }): Promise<Buffer | null>
  /** Writes atomically, and resolves when the file is durable. */
  write(path: string, parts: readonly Uint8Array[]): Promise<void>
  /**
   * Returns false if the delete frees no space, as in a versioned bucket. An absent file is no
   * error. Nothing is sent after `signal` has aborted.
   */
  remove(path: string, signal?: AbortSignal): Promise<boolean>
  /** Returns the size of each file below a folder, by its path. `folder` ends with a slash. */
  list(folder: string): Promise<Map<string, number>>
}

/** The size that a listing reports for a file whose size cannot be read. */
export const UNKNOWN_SIZE = -1

/** For `catch`: a write or a delete that the target refuses gives null. */
export function nullIfRefused(error: Error & { readonly code?: string }): null {
  if (error.code === 'io') return null
  throw error
}

export function isSameLocation(one: string, other: string | undefined): boolean {
  return one.replace(/\/+$/, '') === other?.replace(/\/+$/, '')
}

/**
 * Returns the path of an S3 target's URL, decoded. It is empty, or ends with a slash. It begins
 * with the bucket, unless the host name has that.
 */
export function foldersOf(location: string): string {
  const folders = new URL(location).pathname.split('/').filter(Boolean)
  // Unlike `decodeURIComponent`, this does not throw for a percent sign that begins no escape.
  return folders.map((one) => `${querystring.unescape(one)}/`).join('')
}
