/** `backup get`: extracts one object to a file, or all at a prefix to a folder. */
import { lstatSync, mkdirSync, statSync } from 'node:fs'
import { isTargetFailure } from '../../backup/damage.ts'
import { PATHS, type Repository, type StoredBackup } from '../../backup/repository.ts'
import type { StateReader } from '../../backup/state-reader.ts'
import { objectsIn } from '../../backup/state-reader.ts'
import { escapeControls } from '../../base/text/escape.ts'
import { expandHome } from '../../base/text/read.ts'
import type { DatedObject } from '../../client/files/local-metadata.ts'
import { sizeText } from '../../diagnosis/finding.ts'
import { counted } from '../../diagnosis/objects.ts'
import { decodeObject, type StoredObject } from '../../node/state/catalog/catalog.ts'
import { chunksOfExtent, KEYS } from '../../node/state/catalog/records.ts'
import { placeOf } from '../../objects/folders/place.ts'
import { metadataOf } from '../../objects/native/metadata.ts'
import {
  CommandError,
  EXIT,
  type Invocation,
  type Run,
  report,
  UsageError,
  warn,
} from '../command.ts'
import { dateDownload } from '../objects/file-metadata.ts'
import { etagOfFile } from '../objects/folders/same-content.ts'
import { isFolder, type ObjectPath, pathOf, pathText } from '../objects/paths.ts'
import { isStdout, reportOutput, withOutput } from '../output/output-file.ts'
import { withProgress } from '../output/progress.ts'
import { namesKey, openBackup } from './given.ts'
import { withIntactState } from './salvaging.ts'

export const get: Run = async (invocation) => {
  const { args } = invocation
  if (args.length < (namesKey(invocation) ? 3 : 2))
    throw new UsageError(
      `backup get needs a path and a file, and with a key the target before them, but has ${counted(args.length, 'argument')}`,
    )
  const path = pathOf(args.at(-2))
  const file = expandHome(args.at(-1) ?? '')
  const [repository, backup] = await openBackup(invocation, args.slice(0, -2))
  let wanted: ObjectPath | null = path
  return withIntactState(
    invocation,
    [repository, backup],
    () => wanted,
    async (state) => {
      const row = await state.value('catalog', KEYS.object(path.bucket, path.key))
      const object = row && decodeObject(row)
      // An empty object whose key ends with a slash only marks a folder.
      if (!object || (object.size === 0 && isFolder(path) && !isStdout(file)))
        return extractAll(
          invocation,
          [repository, backup, state],
          await prefixIn(state, backup, path, file),
          file,
        )
      wanted = null
      await extract(invocation, repository, object, file)
      return reportOutput(invocation, file, { id: backup.id, file, size: object.size }, [
        `OK ${file}  (${sizeText(object.size)} from backup ${backup.id})`,
      ])
    },
  )
}

async function prefixIn(
  state: StateReader,
  backup: StoredBackup,
  path: ObjectPath,
  file: string,
): Promise<ObjectPath> {
  // `photos/ca` matches `photos/cat.jpg` only if the destination is a folder, so that a mistyped
  // key is still an error.
  const isIntoFolder =
    file.endsWith('/') || statSync(file, { throwIfNoEntry: false })?.isDirectory()
  const prefixes = [
    ...(isFolder(path) ? [] : [{ ...path, key: `${path.key}/` }]),
    ...(isFolder(path) || isIntoFolder ? [path] : []),
  ]
  for (const prefix of isStdout(file) ? [] : prefixes)
    if (!(await objectsIn(state, prefix).next()).done) return prefix
  throw new CommandError(
    'not-found',
    `backup ${backup.id} has no file ${pathText(path)}`,
    '`backup files` on this target lists them. A prefix is extracted to a folder',
  )
}

function extract(
  invocation: Invocation,
  repository: Repository,
  object: StoredObject,
  file: string,
): Promise<void> {
  return withOutput(
    invocation,
    file,
    async (write) => {
      await write(object.inline)
      for (const { name } of object.extents.flatMap(chunksOfExtent))
        await write(await repository.read(PATHS.chunk(name)))
    },
    { finish: (fd) => dateDownload(invocation, file, fd, datesOf(object)) },
  )
}

function datesOf({ attributes, modifiedMs }: StoredObject): DatedObject {
  return { metadata: metadataOf(attributes), modifiedMs }
}

/**
 * Extracts all objects at `prefix` into `folder`. It never overwrites a file. If one object fails,
 * the others are still extracted.
 */
async function extractAll(
  invocation: Invocation,
  [repository, backup, state]: [Repository, StoredBackup, StateReader],
  prefix: ObjectPath,
  folder: string,
): Promise<number> {
  const start = prefix.bucket.length + prefix.key.lastIndexOf('/') + 2
  const counts = { files: 0, size: 0, present: 0 }
  const failed: { path: string; problem: string }[] = []
  const extractOne = async (name: string, object: StoredObject): Promise<void> => {
    const file = placeOf(folder, name, object.size === 0)
    if (file === null) return
    const found = lstatSync(file, { throwIfNoEntry: false })
    const stored = { ...object, partSizes: object.extents.map(({ size }) => size) }
    const isComparable = found?.isFile() && found.size === object.size
    if (isComparable && (await etagOfFile(file, stored)) === object.etag)
      return void counts.present++
    if (found)
      throw new Error(
        `${file} exists with other content, and is not replaced: move it away to get that of the backup`,
      )
    await extract(invocation, repository, object, file)
    counts.files++
    counts.size += object.size
  }
  mkdirSync(folder, { recursive: true })
  await withProgress(
    invocation,
    { label: 'extracting', unit: 'bytes', total: null },
    async (advance) => {
      for await (const [path, object] of objectsIn(state, prefix)) {
        await extractOne(path.slice(start), object).catch((error: Error) => {
          if (isTargetFailure(error)) throw error
          failed.push({ path, problem: error.message })
        })
        advance(object.size)
      }
    },
  )
  for (const { path, problem } of failed) warn(invocation.io, escapeControls(`${path}: ${problem}`))
  const verdict = failed.length === 0 ? 'OK' : `Left out ${counted(failed.length, 'file')} in`
  const present = counts.present > 0 ? `; ${counts.present} already there` : ''
  report(invocation, { id: backup.id, folder, ...counts, failed }, [
    `${verdict} ${folder}  (${counted(counts.files, 'file')}, ${sizeText(counts.size)} from backup ${backup.id}${present})`,
  ])
  return failed.length === 0 ? EXIT.ok : EXIT.error
}
