/** The place of a cluster's backups. targets/kinds.ts lists the implementations. */

/** Paths are relative, with slashes. A failure is a CommandError. */
export interface Target {
  /**
   * Returns null if there is no such file. With `isOnce` it does not wait for a failure to pass.
   */
  read(path: string, options?: { readonly isOnce?: boolean }): Promise<Buffer | null>
  /** Resolves when the file is durable. It is whole or absent at any time. */
  write(path: string, parts: readonly Uint8Array[]): Promise<void>
  /**
   * Returns false if the room stays in use, as in a versioned bucket. An absent file is no error.
   * Nothing is sent after `signal` has aborted.
   */
  remove(path: string, signal?: AbortSignal): Promise<boolean>
  /** Returns the size of each file below a folder, by its path. `folder` ends with a slash. */
  list(folder: string): Promise<Map<string, number>>
}

/** A listing has this for a file whose size cannot be read. */
export const UNKNOWN_SIZE = -1
export const CONFIG_FILE = 'raft-p2p-backup.json'
export const CONFIG_FILES = [CONFIG_FILE, `${CONFIG_FILE}.copy`] as const

/** For `catch`: a write or a delete that the target refuses gives null. */
export function nullIfRefused(error: Error & { readonly code?: string }): null {
  if (error.code === 'io') return null
  throw error
}

export function isSameLocation(one: string, other: string | undefined): boolean {
  return one.replace(/\/+$/, '') === other?.replace(/\/+$/, '')
}

/** Splits the URL of an S3 target. The prefix is empty, or ends with a slash. */
export function bucketAndPrefixOf(location: string): [bucket: string, prefix: string] {
  const [bucket = '', ...folders] = new URL(location).pathname.split('/').filter(Boolean)
  return [bucket, folders.map((one) => `${decodeURIComponent(one)}/`).join('')]
}
