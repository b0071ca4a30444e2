/** `files get` of a folder. It must never write outside it, or let two keys share one file. */
import { lstatSync, mkdirSync, realpathSync } from 'node:fs'
import { dirname } from 'node:path'
import type { Client } from '../../../client/client.ts'
import type { FileInfo } from '../../../protocol/objects.ts'
import { CommandError } from '../../command.ts'
import { withOutput } from '../../output/output-file.ts'
import type { Advance } from '../../output/progress.ts'
import { unwritable } from '../../output/unwritable.ts'
import { ask } from '../requests.ts'
import { receive, stallMsOf } from '../transfer.ts'
import { copyAll, type FolderCopy, type Job, type Outcome } from './copy-all.ts'
import { placeOf } from './place.ts'
import { hasSameContent } from './same-content.ts'

export function getFolder(copy: FolderCopy, objects: readonly FileInfo[]): Promise<number> {
  const { invocation, prefix } = copy
  const [{ bucket }, stallMs, root] = [prefix, stallMsOf(invocation), madeFolder(copy.folder)]
  const [parents, swept, twins] = [parentsOf(objects), new Set<string>(), new Twins()]
  const fetchInto = async (
    file: string,
    object: FileInfo,
    client: Client,
    advance: Advance,
  ): Promise<Outcome> => {
    const old = lstatSync(file, { throwIfNoEntry: false })
    if (old && !old.isFile())
      throw new CommandError(
        'unwritable',
        `${file} must be a regular file, but is a link, a folder or a special file`,
      )
    if (old && (await hasSameContent(client, file, bucket, object))) return 'present'
    const path = { bucket, key: object.key }
    const download = { path, info: await ask(client, 'files.open', path), stallMs }
    const isSwept = swept.has(dirname(file))
    swept.add(dirname(file))
    await withOutput(
      invocation,
      file,
      (write) =>
        receive(client, download, (piece) => write(piece).then(() => advance(piece.length))),
      { isSwept },
    )
    return old ? 'replaced' : 'added'
  }
  const jobOf = (object: FileInfo): Job => ({
    path: `${bucket}/${object.key}`,
    size: object.size,
    run: async (client, advance) => {
      if (parents.has(object.key) && !object.key.endsWith('/'))
        throw new CommandError(
          'unwritable',
          'other keys need its name for a folder, so get it alone',
        )
      const file = placeOf(root, object.key.slice(prefix.key.length), object.size === 0)
      return file === null
        ? 'folder'
        : twins.run(file, () => fetchInto(file, object, client, advance))
    },
  })
  return copyAll(copy, 'read', objects.map(jobOf))
}

function madeFolder(folder: string): string {
  try {
    mkdirSync(folder, { recursive: true })
    return realpathSync.native(folder)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw unwritable(folder, error)
    throw new CommandError('unwritable', `${folder} must be a folder, but is a file`)
  }
}

function parentsOf(objects: readonly FileInfo[]): Set<string> {
  const parents = new Set<string>()
  for (const { key } of objects)
    for (const { index } of key.matchAll(/\//g)) parents.add(key.slice(0, index))
  return parents
}

/**
 * Some file systems take names that differ only in case, in Unicode form or in final dots for one
 * name. Such files are written in turn, so that the inode shows whether this one does.
 */
class Twins {
  readonly #earlier = new Map<string, Promise<readonly string[]>>()

  run(file: string, write: () => Promise<Outcome>): Promise<Outcome> {
    const folded = file
      .toLowerCase()
      .toUpperCase()
      .normalize()
      .replace(/[. ]+(?=\/|$)/g, '')
    const earlier = this.#earlier.get(folded) ?? Promise.resolve([])
    const inodeOf = (path: string): bigint | undefined =>
      lstatSync(path, { bigint: true, throwIfNoEntry: false })?.ino
    const written = earlier.then((files) => {
      const twin = files.find((one) => inodeOf(one) === inodeOf(file))
      if (twin === undefined) return write()
      throw new CommandError('unwritable', `on this disk it would replace ${twin}, so get it alone`)
    })
    this.#earlier.set(
      folded,
      written.then(
        async () => [...(await earlier), file],
        () => earlier,
      ),
    )
    return written
  }
}
