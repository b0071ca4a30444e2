/**
 * `files get` of a folder. It must never write outside the folder, or write two keys to the same
 * file.
 */
import { type BigIntStats, constants, fstatSync, lstatSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { dirname } from 'node:path'
import type { Client } from '../../../client/client.ts'
import { applyMetadata, fileNeedsUpdate } from '../../../client/files/local-metadata.ts'
import { Destination } from '../../../objects/folders/destination.ts'
import { type LocalFile, localFileOf } from '../../../objects/folders/known-hashes.ts'
import { NameCollisions } from '../../../objects/folders/name-collisions.ts'
import { matchNames, spellingsOnDisk } from '../../../objects/folders/spellings.ts'
import type { FileInfo } from '../../../protocol/objects.ts'
import { CommandError } from '../../command.ts'
import { withOutput } from '../../output/output-file.ts'
import type { Advance } from '../../output/progress.ts'
import { dateDownload, warnOfMetadata } from '../file-metadata.ts'
import { ask } from '../requests.ts'
import { receive, stallMsOf } from '../transfer.ts'
import { copyAll, type FolderCopy, type Job, type Outcome } from './copy-all.ts'
import { hasSameContent } from './same-content.ts'

export function getFolder(copy: FolderCopy, listed: readonly FileInfo[]): Promise<number> {
  const { prefix, hashes } = copy
  const nameOf = ({ key }: FileInfo): string => key.slice(prefix.key.length)
  const objects = listed.filter((one) => !copy.excludes(nameOf(one)))
  const names = objects.map(nameOf)
  const destination = new Destination(copy.folder, copy.isDryRun)
  const localName = matchNames(names, spellingsOnDisk(destination.root))
  const parents = parentsOf(names)
  const collisions = new NameCollisions(names)
  const fetcher = new Fetcher(copy)
  const isKnown = (object: FileInfo): boolean => {
    const name = nameOf(object)
    if (collisions.has(name) || parents.has(name)) return false
    const found = destination.look(localName(name))
    if (!found?.isFile()) return false
    return hashes.vouchesFor(localFileOf(found), object.etag) && !fileNeedsUpdate(found, object)
  }
  const jobOf = (object: FileInfo): Job => ({
    path: `${prefix.bucket}/${object.key}`,
    size: object.size,
    run: async (client, advance) => {
      const name = nameOf(object)
      if (parents.has(name) && name !== '' && !name.endsWith('/'))
        throw new CommandError(
          'unwritable',
          'other keys need its name for a folder, so get it alone',
        )
      const path = destination.placeOf(localName(name), object.size === 0)
      if (path === null) return 'folder'
      return collisions.run(name, path, () => fetcher.fetch(path, object, client, advance))
    },
  })
  // An empty object whose key ends with a slash only marks a folder. If that folder exists, the
  // object needs no job and is not counted.
  const wanted = objects.filter((one) => {
    const name = nameOf(one)
    if (one.size > 0 || !name.endsWith('/')) return true
    return !destination.look(localName(name).slice(0, -1))?.isDirectory()
  })
  const jobs = wanted.filter((one) => !isKnown(one)).map(jobOf)
  const present = wanted.length - jobs.length
  return copyAll(copy, 'read', { jobs, present, finish: () => destination.flush() })
}

function parentsOf(names: readonly string[]): Set<string> {
  const parents = new Set<string>()
  for (const name of names)
    for (let at = name.indexOf('/'); at !== -1; at = name.indexOf('/', at + 1))
      parents.add(name.slice(0, at))
  return parents
}

/**
 * Brings single local files up to date with their objects. Each file is synced to disk, but the
 * caller must sync the folders.
 */
class Fetcher {
  readonly #copy: FolderCopy
  readonly #stallMs: number
  readonly #swept = new Set<string>()

  constructor(copy: FolderCopy) {
    this.#copy = copy
    this.#stallMs = stallMsOf(copy.invocation)
  }

  async fetch(path: string, object: FileInfo, client: Client, advance: Advance): Promise<Outcome> {
    const found = lstatSync(path, { bigint: true, throwIfNoEntry: false })
    if (found && !found.isFile())
      throw new CommandError(
        'unwritable',
        `${path} must be a regular file, but is a link, a folder or a special file`,
      )
    const old = found && { ...localFileOf(found), path }
    if (old && (await hasSameContent(this.#copy, client, old, object))) {
      if (!fileNeedsUpdate(old, object)) return 'present'
      if (this.#copy.isDryRun) return 'updated'
      try {
        await this.#update(old, object)
        return 'updated'
      } catch (error) {
        warnOfMetadata(this.#copy.invocation, path, error)
        return 'present'
      }
    }
    if (!this.#copy.isDryRun) await this.#download(path, object.key, client, advance)
    return old ? 'replaced' : 'added'
  }

  async #download(file: string, key: string, client: Client, advance: Advance): Promise<void> {
    const { invocation, prefix, hashes } = this.#copy
    const path = { bucket: prefix.bucket, key }
    const info = await ask(client, 'files.open', { ...path, withMetadata: true })
    const download = { path, info, stallMs: this.#stallMs }
    const isSwept = this.#swept.has(dirname(file))
    this.#swept.add(dirname(file))
    let written: BigIntStats | undefined
    const finish = (fd: number): void => {
      dateDownload(invocation, file, fd, info)
      written = fstatSync(fd, { bigint: true })
    }
    await withOutput(
      invocation,
      file,
      (write) =>
        receive(client, download, (piece) => write(piece).then(() => advance(piece.length))),
      { isSwept, isOneOfMany: true, finish },
    )
    if (written) hashes.noteWritten(file, written, info.etag)
  }

  /**
   * Sets the date and mode of a file whose content is right. It throws if the file has changed
   * since the comparison, because setting the old date would hide that write. The update changes
   * the file's stamp (known-hashes.ts), so the next run hashes the file once more.
   */
  async #update(old: LocalFile & { readonly path: string }, object: FileInfo): Promise<void> {
    const handle = await open(old.path, constants.O_RDONLY | constants.O_NOFOLLOW)
    try {
      if (localFileOf(fstatSync(handle.fd, { bigint: true })).stamp !== old.stamp)
        throw new Error('it changed while it was compared')
      applyMetadata(handle.fd, object, object.metadata?.mtime === undefined)
      await handle.sync()
    } finally {
      await handle.close()
    }
  }
}
