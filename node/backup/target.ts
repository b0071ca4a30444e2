/** The place of a cluster's backups: a folder, or a prefix in an S3 bucket. */

export interface S3Access {
  readonly accessKeyId: string
  readonly secretAccessKey: string
  readonly sessionToken?: string | undefined
  readonly region: string
}

export interface TargetAddress {
  /** An absolute path, or with `s3` the URL of `BUCKET/PREFIX`. */
  readonly location: string
  readonly s3?: S3Access | undefined
}

/** Paths are relative, with slashes. A failure is a CommandError. */
export interface Target {
  /** Returns null if there is no such file. */
  read(path: string): Promise<Buffer | null>
  /** Resolves when the file is durable. It is whole or absent at any time. */
  write(path: string, parts: readonly Uint8Array[]): Promise<void>
  remove(path: string): Promise<void>
  /** Returns the size of each file below a folder, by its path. `folder` ends with a slash. */
  list(folder: string): Promise<Map<string, number>>
}

export const CONFIG_FILE = 'raft-p2p-backup.json'
