/** Plans the export of what an app stores in the key-value store: settings, code, assets and KV. */

import { isUtf8 } from 'node:buffer'
import { CommandError } from '../../base/command-error.ts'
import { decodeJsonObject } from '../../base/json.ts'
import { manifestIn } from '../../functions/bindings/asset-manifest.ts'
import type { LoadBlob } from '../../functions/bindings/blob-cache.ts'
import { prefixesOfNamespace } from '../../functions/bindings/kv-namespace.ts'
import { findBlob, missingText } from '../../functions/store/blobs.ts'
import { openerOf, storedProjectOf } from '../../functions/store/project.ts'
import {
  decodeRecordText,
  engineOf,
  type FunctionRecord,
  nameIn,
  openWithAny,
} from '../../functions/store/record.ts'
import { type Source, unpackSource } from '../../functions/store/source.ts'
import { ASSETS_BUCKET, FUNCTIONS_PREFIX } from '../../protocol/app-storage.ts'
import { APP_KEY_END, keyText, SEALED } from '../user-keys.ts'
import { failedPart, filePart, type Part } from './part.ts'
import type { Spool } from './spool.ts'
import type { StoredFiles } from './stored-files.ts'

/** The apps by name. A record is null if no known admin token can verify and decrypt it. */
export type Apps = ReadonlyMap<string, FunctionRecord | null>

/** Finds the apps in the snapshot, including those that have settings but were never deployed. */
export function appsIn(spool: Spool, tokens: readonly string[]): Apps {
  const apps = new Map<string, FunctionRecord | null>()
  for (const item of spool.items('keys', FUNCTIONS_PREFIX)) {
    const key = keyText(item.key)
    const name = nameIn(key) ?? nameIn(key.replace(/\/pending$/, ''))
    if (name === null || apps.has(name)) continue
    const sealed = decodeRecordText(item.value)
    if (SEALED.test(sealed)) apps.set(name, openWithAny(name, sealed, tokens))
  }
  return apps
}

/**
 * Whether the key is part of an app that is exported to a folder of its own. Such keys are left out
 * of keys.jsonl, because they hold the app's encrypted secrets.
 */
export function storesApp(apps: Apps, key: Uint8Array): boolean {
  const text = keyText(key)
  const own = text.split('/', 2).join('/')
  return Boolean(apps.get(nameIn(own) ?? '')) && APP_KEY_END.test(text.slice(own.length))
}

export async function appParts(
  spool: Spool,
  files: StoredFiles,
  [name, record]: [string, FunctionRecord | null],
  hasSecrets: boolean,
): Promise<Part[]> {
  const within = (part: Part): Part => ({ ...part, name: `apps/${name}/${part.name}` })
  if (record === null)
    return [
      within(
        failedPart(
          'code',
          'no token of this cluster has signed the app, so it is only in keys.jsonl: deploy it again, or remove it',
        ),
      ),
    ]
  const { secrets, bindings, stopped } = record
  const parts = [jsonPart('settings.json', settingsOf(record))]
  if (hasSecrets && Object.keys(secrets).length > 0) parts.push(jsonPart('secrets.json', secrets))
  if (stopped?.is === 'restoring' && !stopped.isWhole)
    parts.push(failedPart('data', 'an undo had replaced only a part of its databases and files'))
  for (const [binding, id] of Object.entries(bindings.kv))
    parts.push(filePart(`kv/${binding}.json`, () => bulkFile(spool, id)))
  const orFailed = (folder: string) => (error: CommandError) => {
    if (error.code !== 'bad-file') throw error
    return [failedPart(folder, error.message)]
  }
  const load: LoadBlob = async (id) => {
    const bytes = await findBlob(name, id, {
      value: async (key) => spool.value('keys', key),
      file: (key) => files.find(ASSETS_BUCKET, key),
    })
    if (bytes === null) throw new CommandError('bad-file', missingText(name, id))
    return bytes
  }
  if (bindings.project) {
    const project = hasSecrets ? await projectParts(record, load).catch(orFailed('code')) : []
    return [...parts, ...project].map(within)
  }
  const code = await codeParts(record, load).catch(orFailed('code'))
  const assets = await assetParts(record, load).catch(orFailed('assets'))
  return [...parts, ...code, ...assets].map(within)
}

function jsonPart(name: string, value: object): Part {
  return filePart(name, () => [`${JSON.stringify(value, null, 2)}\n`])
}

function settingsOf(record: FunctionRecord): object {
  const {
    code: _code,
    bundle: _bundle,
    replaces: _replaces,
    projectKey: _key,
    secrets,
    crons,
    ...rest
  } = record
  return {
    ...rest,
    engine: engineOf(record),
    crons: crons.map(({ text }) => text),
    secretNames: Object.keys(secrets),
  }
}

async function codeParts(record: FunctionRecord, load: LoadBlob): Promise<Part[]> {
  if (record.codeOf === 0) return []
  const { code, sourceMap, workerd }: Source = record.bundle
    ? unpackSource(await load(record.bundle))
    : { code: record.code, sourceMap: null }
  const modules = workerd?.modules ?? [{ name: 'index.js', type: 'esModule', content: code }]
  const parts: Part[] = modules.map(({ name, type, content }, at) => ({
    ...filePart(`code/${name}`, () => [
      Buffer.from(content, type === 'data' || type === 'wasm' ? 'base64' : 'utf8'),
    ]),
    facts: { module: type, ...(at === 0 && { isMain: true }) },
  }))
  if (sourceMap !== null) parts.push(filePart(`${parts[0]?.name}.map`, () => [sourceMap]))
  return parts
}

/** A Compose file has passwords, so it is exported only with the secrets. Images are not. */
async function projectParts(record: FunctionRecord, load: LoadBlob): Promise<Part[]> {
  const { model, files } = await storedProjectOf(record, load)
  const open = openerOf(record, load)
  const parts = Object.entries(files).flatMap(([path, entry]): Part[] => {
    const pieces = 'link' in entry ? undefined : entry.pieces
    if (pieces === undefined) return []
    const name = `code/${path}`
    return [{ name, size: 0, write: async ({ put }) => put(await Promise.all(pieces.map(open))) }]
  })
  return [jsonPart('code/compose.json', model), ...parts]
}

async function assetParts(record: FunctionRecord, load: LoadBlob): Promise<Part[]> {
  const { assets } = record.bindings
  if (assets === null) return []
  const { files, redirects, headers } = manifestIn(await load(assets.manifest))
  const parts = Object.entries(files).map(
    ([path, file]): Part => ({
      name: `assets${path}`,
      size: file.sizeBytes,
      write: async ({ put }) => put([await load(file)]),
    }),
  )
  const rules = {
    _redirects: redirects.map(({ pattern, to, status }) => `${pattern} ${to} ${status}\n`),
    _headers: headers.flatMap(({ pattern, set, unset }) => [
      `${pattern}\n`,
      ...unset.map((name) => `  ! ${name}\n`),
      ...set.map(([name, value]) => `  ${name}: ${value}\n`),
    ]),
  }
  for (const [name, lines] of Object.entries(rules))
    if (lines.length > 0) parts.push(filePart(`assets/${name}`, () => lines))
  return parts
}

/** Yields a namespace as the file that `wrangler kv bulk put` and `import --namespace` read. */
function* bulkFile(spool: Spool, id: string): Generator<string> {
  const [values, infos] = prefixesOfNamespace(id)
  let comma = ''
  yield '['
  for (const item of spool.items('keys', values)) {
    const key = Buffer.from(item.key).toString('utf8', values.length)
    const base64 = !isUtf8(item.value) || undefined
    const value = Buffer.from(item.value).toString(base64 ? 'base64' : 'utf8')
    const info = spool.value('keys', infos + key)
    const { expiration, metadata } = (info && decodeJsonObject(info)) ?? {}
    yield `${comma}\n${JSON.stringify({ key, value, base64, expiration, metadata })}`
    comma = ','
  }
  yield '\n]\n'
}
