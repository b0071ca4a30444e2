/**
 * Keeps a function's Durable Object classes in its bucket, beside their data. A deploy needs them
 * if no deployed version has them: after `functions remove`, or with a restored copy of the bucket.
 */

import { CommandError } from '../../base/command-error.ts'
import { decodeJson, encodeJson } from '../../base/json.ts'
import { flag, listOf, objectOf, optional, orNull, text } from '../../base/pure/shapes.ts'
import type { Client } from '../../client/client.ts'
import { type Classes, withData, withUnused } from '../build/project/classes.ts'
import type { FunctionRecord } from '../store/record.ts'
import { bucketOf } from '../workerd/account.ts'
import { findFile, type Path, putFile } from '../workerd/files.ts'

const ANY = Number.POSITIVE_INFINITY
/**
 * A storage key becomes the name of a folder for workerd. It is validated because anyone who may
 * write to the bucket can change this file.
 */
const isKey = (value: unknown): value is string => text(ANY)(value) && /^[^/\0]+$/.test(value)
const isClasses = objectOf({
  classes: listOf(objectOf({ className: text(ANY), storageKey: isKey, hasSql: flag }), ANY),
  migrationTag: orNull(text(ANY)),
  retiredKeys: optional(listOf(isKey, ANY)),
})

/** Returns null if none are kept. */
export async function keptClasses(client: Client, name: string): Promise<Classes | null> {
  const path = pathOf(name)
  const bytes = await findFile(client, path)
  if (bytes === null) return null
  const kept = decodeJson(bytes)
  if (isClasses(kept)) return { ...kept, retiredKeys: kept.retiredKeys ?? [] }
  throw new CommandError(
    'bad-request',
    `${path.bucket}/${path.key} must list the Durable Object classes of ${name}, but is damaged`,
    'Put a copy of it back. If you remove it, a class that was deleted and created again may get its old data',
  )
}

/** Does nothing for a version that never had a class, or whose bucket is gone. */
export async function keepClasses(
  client: Client,
  { name, bindings }: FunctionRecord,
): Promise<void> {
  const { classes, migrationTag, retiredKeys = [] } = withData(bindings.workerd)
  if (classes.length + retiredKeys.length === 0) return
  const before = await keptClasses(client, name).catch((error) => {
    if (error instanceof CommandError) return null
    throw error
  })
  const next = withUnused({ classes, migrationTag, retiredKeys }, before)
  if (JSON.stringify(next) === JSON.stringify(before)) return
  await putFile(client, pathOf(name), encodeJson(next)).catch((error) => {
    if (error?.code !== 'not-found') throw error
  })
}

function pathOf(name: string): Path {
  return { bucket: bucketOf(name), key: 'classes.json' }
}
