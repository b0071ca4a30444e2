/** Describes an input of `deploy` that is not a Cloudflare Workers project as if it were one. */

import { basename, dirname, join, resolve } from 'node:path'
import { isFunctionName } from '../../store/record.ts'
import type { Server } from '../servers/server.ts'
import { Table, TEXT, type Touch, tableOf } from './wrangler-file.ts'

/** The absolute folders of a static site or a Pages project. */
export interface Site {
  /** It is null if the project has no files to publish. */
  readonly output: string | null
  /** It is null for a static site, and need not exist. */
  readonly functions: string | null
}

export interface Translation {
  /** What the input is, such as "a static site". The commands print it. */
  readonly recognised: string
  /** The folder to which the paths in `keys` are relative. */
  readonly root: string
  /** What a wrangler file would say. Without a `name`, that of the package or folder is used. */
  readonly keys: Readonly<Record<string, unknown>>
  /** The text of a generated main module, which stands at the path `keys.main`. */
  readonly mainText?: string
  readonly site?: Site
  /** The real paths of the modules of a server that lies in the site's project. */
  readonly serverCode?: readonly string[]
  readonly server?: Server
  readonly warnings?: readonly string[]
}

/** A folder with such a name is named after the project that contains it. */
const PART_OF_A_PROJECT = /^[._]?(dist|build|out|output|public|static|src|client|browser)$|^_site$/i

/** Returns the folder's package.json. It is only a clue, so a missing or broken one is empty. */
export function packageIn(folder: string, touch: Touch): Table {
  const file = join(folder, 'package.json')
  touch(file)
  try {
    return tableOf(file)
  } catch {
    return new Table(file, '', {})
  }
}

/** Returns a function's name for the project in this folder, or null if none can be derived. */
export function nameOfFolder(path: string, touch: Touch): string | null {
  const folder = resolve(path)
  const { name: given } = packageIn(folder, touch).values
  if (!TEXT.has(given) && PART_OF_A_PROJECT.test(basename(folder))) {
    return nameOfFolder(dirname(folder), touch)
  }
  const words = (TEXT.has(given) ? given : basename(folder))
    .normalize('NFKD')
    .replaceAll(/\p{M}/gu, '')
    .toLowerCase()
    .match(/[a-z\d]+/g)
  const name = words?.join('-') ?? ''
  return isFunctionName(name) ? name : null
}
