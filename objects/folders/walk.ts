/**
 * Lists the contents of a local folder, recursively. It follows no symbolic link inside the folder.
 */
import { isUtf8 } from 'node:buffer'
import { lstatSync, readdirSync } from 'node:fs'
import { unreadable } from '../../base/files/file-errors.ts'
import { type LocalFile, localFileOf } from './known-hashes.ts'

/** An entry with neither `file` nor `problem` is an empty folder. */
export interface Entry {
  /** The path within the folder. That of an empty folder ends with a slash. */
  readonly name: string
  readonly file?: LocalFile
  readonly problem?: string
  readonly isLink?: true
}

const REQUIRED = 'it must be a file or a folder, but is'
const LINK = `${REQUIRED} a symbolic link; --skip-links passes over links`

/** `root` ends with a slash. An excluded folder is not read. */
export function entriesOf(root: string, excludes: (name: string) => boolean): Entry[] {
  const entries: Entry[] = []
  const add = (entry: Entry): void => void (excludes(entry.name) || entries.push(entry))
  const visit = (name: string): void => {
    const found = lstatSync(root + name, { bigint: true })
    if (found.isFile()) add({ name, file: localFileOf(found) })
    else if (found.isSymbolicLink()) add({ name, problem: LINK, isLink: true })
    else if (!found.isDirectory()) add({ name, problem: `${REQUIRED} a pipe, socket or device` })
    else if (name === '' || !excludes(`${name}/`)) visitFolder(name && `${name}/`)
  }
  const visitFolder = (folder: string): void => {
    const children = readdirSync(root + folder, 'buffer')
    if (children.length === 0 && folder !== '') add({ name: folder })
    for (const bytes of children.map((one) => Buffer.from(one))) {
      if (isUtf8(bytes)) attempt(`${folder}${bytes}`)
      else add({ name: `${folder}${bytes}`, problem: 'its name must be UTF-8, but is not' })
    }
  }
  const attempt = (name: string): void => {
    try {
      visit(name)
    } catch (error) {
      add({ name, problem: unreadable('it', error).message })
    }
  }
  attempt('')
  return entries
}
