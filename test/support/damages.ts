/** The ways in which a test damages one file of a folder with backups. */
import {
  mkdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { FolderTarget } from '../../backup/targets/folder.ts'
import { CommandError } from '../../base/command-error.ts'
import { flipBit } from './backup-lab.ts'

type Damages = Record<string, (path: string) => void>

const BAD_SECTOR = Buffer.from('a bad sector')

// No file system gives EIO on request. The mark is in the content, so that a new file ends it.
const { read } = FolderTarget.prototype
FolderTarget.prototype.read = async function (path) {
  const bytes = await read.call(this, path)
  if (bytes?.subarray(0, BAD_SECTOR.length).equals(BAD_SECTOR))
    throw new CommandError('io', 'EIO: i/o error, read')
  return bytes
}

/** EIO keeps the size, and works only in this process. With ELOOP even `stat` fails. */
export const READ_ERRORS = {
  EIO: (path) => writeFileSync(path, BAD_SECTOR, { flag: 'r+' }),
  EISDIR(path) {
    rmSync(path)
    mkdirSync(path)
  },
  ELOOP(path) {
    rmSync(path)
    symlinkSync(path, path)
  },
} satisfies Damages

/** These leave the file in the listing with its size, so only a read finds them. */
export const HIDDEN_DAMAGES = { flipped: flipBit, EIO: READ_ERRORS.EIO } satisfies Damages

export const DAMAGES = {
  flipped: flipBit,
  cut: (path) => truncateSync(path, statSync(path).size >> 1),
  deleted: rmSync,
  ...READ_ERRORS,
} satisfies Damages

/** Damages a file, and returns a function that puts it back. */
export function damageFor(path: string, damage: (path: string) => void): () => void {
  const bytes = readFileSync(path)
  damage(path)
  return () => {
    rmSync(path, { recursive: true, force: true })
    writeFileSync(path, bytes)
  }
}
