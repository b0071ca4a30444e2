/**
 * Plans the export of an app's bucket: its databases as SQLite files, and its R2 objects. The
 * bucket remains after the app is removed, so it is exported even if the app has no record.
 */
import { createReadStream, mkdirSync, rmSync } from 'node:fs'
import { CommandError } from '../../base/command-error.ts'
import { decodeJson } from '../../base/json.ts'
import { listOf, objectOf, text } from '../../base/pure/shapes.ts'
import { Replay, sessionIn } from '../../functions/databases/replay.ts'
import { makeStandalone } from '../../functions/databases/sqlite-file.ts'
import { keptStores } from '../../functions/store/workerd-bindings.ts'
import { bucketOf } from '../../functions/workerd/account.ts'
import { isIdOf, prefixOfStore } from '../../functions/workerd/data-paths.ts'
import {
  databaseFileOf,
  databaseFolderOf,
  OWNER_FILE,
} from '../../node/state/catalog/database-files.ts'
import { APP_BUCKET_PREFIX, R2_PREFIX } from '../../protocol/objects.ts'
import { nullIfDamaged } from '../damage.ts'
import type { Apps } from './apps.ts'
import type { Output, Part } from './part.ts'
import type { StoredFiles } from './stored-files.ts'

/**
 * Internal files that are not exported: the records of running instances, and the index of Durable
 * Object alarms, which can be derived from the databases.
 */
const BOOKKEEPING = /^v1\/(nodes|alarms|do\/system|do\/drill)\//
const hasClasses = objectOf({
  classes: listOf(objectOf({ className: text(1024), storageKey: text(1024) }), Infinity),
})

/**
 * Returns a function that yields the parts of the export (part.ts), so that they need not all be in
 * memory.
 */
export async function appBucketParts(
  files: StoredFiles,
  bucket: string,
  apps: Apps,
): Promise<() => Iterable<Part>> {
  const app =
    [...apps.keys()].find((name) => bucketOf(name) === bucket) ??
    bucket.slice(APP_BUCKET_PREFIX.length)
  const bindings = apps.get(app)?.bindings.workerd
  const bytes = await files.find(bucket, 'classes.json').catch(nullIfDamaged)
  const kept = bytes && decodeJson(bytes)
  const classes = [...(bindings?.classes ?? []), ...(hasClasses(kept) ? kept.classes : [])]
  const namespaces = [
    { uniqueKey: 'd1', folder: 'd1' },
    { uniqueKey: 'queues', folder: 'queues' },
    ...classes.map((one) => ({
      uniqueKey: `class-${one.storageKey}`,
      folder: `objects/${one.className}`,
    })),
    ...(bindings?.workflows ?? []).map(({ name }) => ({
      uniqueKey: `miniflare-workflows-${name}`,
      folder: `workflows/${name}`,
    })),
  ]
  const declared = new Map(
    keptStores(bindings).flatMap((one) =>
      one.type === 'd1' ? [[prefixOfStore(one), `d1/${one.database}`]] : [],
    ),
  )
  const stemOf = (folder: string): string => {
    const [namespace, id = ''] = folder.split('/').slice(-3)
    const known = namespaces.find(({ uniqueKey }) => isIdOf(uniqueKey, id))
    return `apps/${app}/${declared.get(folder) ?? `${known?.folder ?? `objects/${namespace}`}/${id}`}`
  }
  const databasePart = (folder: string): Part => {
    const stem = stemOf(folder)
    let size = 0
    for (const [, object] of files.list(bucket, folder)) size += object.size
    return {
      name: `${stem}.sqlite`,
      size,
      write: (output) => writeDatabases(files, { bucket, folder, stem }, output),
    }
  }
  return function* () {
    for (const folder of declared.keys()) yield databasePart(folder)
    let last = ''
    for (const [key, object] of files.list(bucket)) {
      if (BOOKKEEPING.test(key)) continue
      const folder = databaseFolderOf(bucket, key)
      if (folder !== null && (key === folder + OWNER_FILE || databaseFileOf(key))) {
        if (folder !== last && !declared.has(folder)) yield databasePart(folder)
        last = folder
      } else if (key.startsWith(R2_PREFIX))
        yield files.partOf(`apps/${app}/r2/${key.slice(R2_PREFIX.length)}`, object)
      else yield files.partOf(`buckets/${bucket}/${key}`, object)
    }
  }
}

/** Writes the database of one Durable Object, and those of its facets (its child objects). */
async function writeDatabases(
  files: StoredFiles,
  { bucket, folder, stem }: Readonly<Record<'bucket' | 'folder' | 'stem', string>>,
  { put, advance, scratchPath }: Output,
): Promise<void> {
  const owner = await files.find(bucket, folder + OWNER_FILE)
  const session = sessionIn(owner, `${bucket}/${folder}${OWNER_FILE}`)
  const all = [...files.list(bucket, folder)].flatMap(([key, object]) => {
    const file = databaseFileOf(key)
    return file === null ? [] : { ...file, object }
  })
  if (owner === null && all.length > 0)
    throw new CommandError(
      'bad-file',
      `${bucket}/${folder}${OWNER_FILE} must name a session, but is missing`,
    )
  const log = all.filter((one) => one.session === session)
  const goal = log.reduce((most, { end }) => Math.max(most, end), 0)
  const scratch = scratchPath()
  mkdirSync(scratch)
  try {
    const replay = new Replay(scratch)
    for (const file of replay.needed(log, goal))
      await replay.applyStored(bucket, file, files.read(file.object, advance))
    // An empty file is an empty database to SQLite.
    if (!replay.lanes.some(({ name }) => name === 'db')) await put([])
    for (const { name, path } of replay.lanes) {
      makeStandalone(path)
      await put(createReadStream(path), name === 'db' ? undefined : `${stem}.facets/${name}.sqlite`)
    }
    if (replay.end < goal)
      throw new CommandError('bad-file', 'its log has a gap, so the file lacks all later writes')
  } finally {
    rmSync(scratch, { recursive: true, force: true })
  }
}
