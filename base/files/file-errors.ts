/** The errors that tell a user why a file cannot be read or written. */
import { dirname } from 'node:path'
import { CommandError } from '../command-error.ts'

const HINTS: Readonly<Record<string, string>> = {
  EFTYPE: 'To write to a pipe or a device, give - as the file, and redirect stdout',
  ELINK: 'Name the file that it points to, or remove the link',
}

export function unwritable(file: string, error: unknown): CommandError {
  const { code = '', message } = error as NodeJS.ErrnoException
  const why: Readonly<Record<string, string>> = {
    ENOENT: `there is no folder ${dirname(file)}`,
    ENOTDIR: `${dirname(file)} is not a folder`,
    EISDIR: 'it is a folder',
    EFTYPE: 'it is not a regular file',
    ELINK: "it is another user's symbolic link",
    EACCES: 'permission denied',
    EROFS: 'the file system is read-only',
    ENOSPC: 'the disk is full',
    EDQUOT: 'the disk quota is exceeded',
    EPIPE: 'its reader has ended',
  }
  const what = `${file} cannot be written: ${why[code] ?? message}`
  return new CommandError('unwritable', what, HINTS[code] ?? null)
}

export function unreadable(name: string, error: unknown): CommandError {
  return new CommandError('io', `cannot read ${name}: ${(error as Error).message}`)
}
