/** `import --namespace`: loads the file of `wrangler kv bulk put`, after checking all of it. */

import { ABSENT, PlannedVersions } from '../../backup/undo/planned.ts'
import { inParallel } from '../../base/in-parallel.ts'
import { isObject } from '../../base/pure/shapes.ts'
import { expandHome, INPUT_BYTES_MAX, readTextFile, readTextStream } from '../../base/text/read.ts'
import type { Client } from '../../client/client.ts'
import { infoOf, prefixesOfNamespace, putSteps } from '../../functions/bindings/kv-namespace.ts'
import { checkKey } from '../../functions/bindings/kv-values.ts'
import { functionNames, recordAt } from '../../functions/store/versions.ts'
import { accessOf } from '../../hosting/access.ts'
import {
  CommandError,
  EXIT,
  failureOf,
  markDone,
  type Run,
  report,
  textFlag,
  UsageError,
} from '../command.ts'
import { withClient } from '../connect/with-client.ts'
import { mayProceed, needsPlan } from '../output/confirm.ts'
import { withProgress } from '../output/progress.ts'
import { importPlan, keysText } from './texts.ts'

const FIELDS: Readonly<Record<string, string>> = {
  key: 'string',
  value: 'string',
  base64: 'boolean',
  expiration: 'number',
  expiration_ttl: 'number',
}
const PUTS_MAX = 64
/** KV refuses an expiration that is nearer than a minute. */
const TTL_SECONDS_MIN = 60

interface BulkEntry {
  readonly key: string
  readonly value: string
  readonly base64?: boolean | null
  readonly expiration?: number | null
  readonly expiration_ttl?: number | null
  readonly metadata?: unknown
}

export const importBulk: Run = async (invocation) => {
  const [file = '-'] = invocation.args
  const id = textFlag(invocation, 'namespace')
  const binding = textFlag(invocation, 'binding')
  if (id !== null && binding !== null)
    throw new UsageError('import takes --namespace or --binding, but got both')
  const text =
    file === '-'
      ? await readTextStream(invocation.io.stdin, 'stdin', INPUT_BYTES_MAX.sql)
      : readTextFile(expandHome(file), INPUT_BYTES_MAX.sql)
  const entries = entriesIn(text, file)
  return withClient(invocation, binding === null ? 'write' : 'admin', async (client) => {
    const namespace = id ?? (await boundAs(client, `${binding}`))
    const prefixes = prefixesOfNamespace(namespace)
    const planned = needsPlan(invocation) ? new PlannedVersions() : null
    if (planned) {
      const living = entries.filter((one) => optionsOf(one) !== null)
      let existing = 0
      await inParallel(living, PUTS_MAX, async ({ key }) => {
        const item = await client.getItem(prefixes[0] + key)
        planned.set(key, item?.revision ?? ABSENT)
        if (item !== null) existing++
      })
      if (!(await mayProceed(invocation, importPlan(file, living.length, existing)))) return EXIT.ok
    }
    let keys = 0
    let expired = 0
    const put = async (entry: BulkEntry): Promise<void> => {
      const options = optionsOf(entry)
      if (options === null) return void expired++
      const { key } = entry
      const bytes = Buffer.from(entry.value, entry.base64 ? 'base64' : 'utf8')
      const { succeeded } = await client
        .txn({
          if: planned
            ? [[prefixes[0] + key, 'revision', '=', planned.versionOf(key) ?? ABSENT]]
            : [],
          do: putSteps(prefixes, key, bytes, options),
        })
        .catch((error) => {
          const failure = new CommandError(
            failureOf(error).code,
            `${file}, key ${entry.key}: ${error.message}`,
            'It is safe to import again',
          )
          throw Object.assign(failure, { maybeApplied: failureOf(error).maybeApplied })
        })
      if (!succeeded) planned?.keep(key)
      else if (keys++ === 0) markDone(invocation, 'a part of the import')
    }
    await withProgress(
      invocation,
      { label: 'importing', unit: 'keys', total: entries.length },
      (advance) => inParallel(entries, PUTS_MAX, (one) => put(one).then(() => advance(1))),
    )
    return report(invocation, { file, namespace, keys, expired, ...planned?.json }, [
      `OK ${file}  (${keysText(keys)} in the namespace ${namespace}${expired > 0 ? `; ${expired} had expired` : ''})`,
      ...(planned?.lines ?? []),
    ])
  })
}

/** Parses and validates the bulk file. If a key occurs twice, its last entry wins. */
function entriesIn(text: string, file: string): BulkEntry[] {
  let where = ''
  try {
    const all: unknown = JSON.parse(text)
    if (!Array.isArray(all))
      throw new Error(
        'a JSON array of objects with "key" and "value" is required, but this is none',
      )
    const entries = all.map((entry, at) => {
      where = `, entry ${at + 1}`
      return checked(entry)
    })
    return [...new Map(entries.map((one) => [one.key, one])).values()]
  } catch (error) {
    throw new CommandError(
      'bad-file',
      `${file}${where}: ${(error as Error).message.replace(/\.$/, '')}. Nothing was imported`,
    )
  }
}

function checked(given: unknown): BulkEntry {
  if (!isObject(given) || given.key == null || given.value == null)
    throw new Error('"key" and "value" are required, but one is missing')
  for (const [name, value] of Object.entries(given)) {
    if (name === 'metadata' || value === null || typeof value === FIELDS[name]) continue
    throw new Error(
      Object.hasOwn(FIELDS, name)
        ? `"${name}" must be a ${FIELDS[name]}, but is of the type ${typeof value}`
        : `"${name}" is no field of a bulk file`,
    )
  }
  const entry = given as unknown as BulkEntry
  checkKey('PUT', entry.key)
  if (entry.base64 && !/^[\w+/-]*={0,2}$/.test(entry.value.replace(/\s/g, '')))
    throw new Error('"value" must be base64, but has other characters')
  infoOf(optionsOf(entry) ?? {})
  return entry
}

/** Returns null for a key that has expired since it was exported. */
function optionsOf({
  expiration,
  expiration_ttl: ttl,
  metadata,
}: BulkEntry): Parameters<typeof infoOf>[0] | null {
  if (ttl != null) return { metadata, expirationTtl: ttl }
  if (expiration == null) return { metadata }
  const left = expiration - Date.now() / 1000
  return left <= 0
    ? null
    : left > TTL_SECONDS_MIN + 1
      ? { metadata, expiration }
      : { metadata, expirationTtl: TTL_SECONDS_MIN }
}

async function boundAs(client: Client, binding: string): Promise<string> {
  const access = await accessOf(client)
  const ids = new Set<string>()
  for (const name of await functionNames(access)) {
    const id = (await recordAt(access, name))?.bindings.kv[binding]
    if (typeof id === 'string') ids.add(id)
  }
  if (ids.size === 1) return `${[...ids]}`
  throw new CommandError(
    'not-found',
    `deployed functions must bind one KV namespace as ${binding}, but bind ${[...ids].join(' and ') || 'none'}`,
    'Name its id from the wrangler file with --namespace',
  )
}
