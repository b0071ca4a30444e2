/** The unit in which an export is planned, written and resumed. */

import { CommandError } from '../../base/command-error.ts'
import type { FileMetadata } from '../../protocol/objects.ts'
import type { Content } from './folder.ts'

/** A file, the files of one Durable Object, a folder, or a volume. */
export interface Part {
  /**
   * The path that the part should have. It is a folder if this ends with a slash and `size` is 0.
   */
  readonly name: string
  /** The number of bytes that `write` reports to `advance`. */
  readonly size: number
  /** Further fields for the part's entry in the manifest. */
  readonly facts?: { readonly modifiedMs?: number; readonly [name: string]: unknown }
  /** The date and mode that an upload has stored. */
  readonly metadata?: FileMetadata
  /**
   * Writes the part. If it throws a CommandError `bad-file` or `io`, that is listed as a problem,
   * and the export goes on.
   */
  write(output: Output): Promise<void>
}

export interface Output {
  /** Writes the part's own file, or an additional file if `name` is given. */
  put(content: Content, name?: string): Promise<void>
  /** Makes a finished folder at a scratch path the part itself. `files` are its regular files. */
  putFolder(path: string, files: readonly Buffer[]): Promise<void>
  advance(bytes: number): void
  /** Returns an unused path on the disk of the export. The part removes what it makes there. */
  scratchPath(): string
}

export function filePart(name: string, content: () => Content): Part {
  return { name, size: 0, write: ({ put }) => put(content()) }
}

export function failedPart(name: string, problem: string): Part {
  return { name, size: 0, write: () => Promise.reject(new CommandError('bad-file', problem)) }
}
