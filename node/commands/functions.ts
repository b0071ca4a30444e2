/** `raft-p2p deploy`, `functions` and `serve`: code that runs on the machines of the cluster (node/functions/). */
import type { Client } from '../../client/client.ts'
import {
  CODE_BYTES_MAX,
  FUNCTIONS_PREFIX,
  type FunctionRecord,
  isFunctionName,
  keyOf,
  keyOfVersion,
  nameIn,
  openRecord,
  sealRecord,
} from '../functions/record.ts'
import { parseHostPort } from '../options/config.ts'
import { nodeDisk } from '../storage/node-disk.ts'
import {
  CommandError,
  EXIT,
  type Invocation,
  type Run,
  report,
  textFlag,
  UsageError,
} from './command.ts'
import { findCluster } from './find-cluster.ts'
import { onEndingSignal } from './signals.ts'
import { timeoutOf, withClient, withClientAt } from './with-client.ts'

const VERSIONS_KEPT = 5
/** `--cron none` ends the schedule of the version before. */
const NONE = 'none'
const ACTIONS = ['list', 'remove', 'rollback'] as const

export const deploy: Run = async (invocation) => {
  const [name = '', file = ''] = invocation.args
  checkName(name)
  const code = readCode(file)
  const given = { cron: textFlag(invocation, 'cron'), watch: textFlag(invocation, 'watch') }
  if (given.cron !== null && given.cron !== NONE) await checkCron(given.cron)
  await checkModule(code, file, given)
  return withClient(invocation, 'admin', async (client) => {
    const before = await recordOf(client, name)
    const kept = (flag: 'cron' | 'watch') => {
      const value = given[flag] ?? before?.[flag] ?? null
      return value === NONE ? null : value
    }
    const record = await store(client, name, { code, cron: kept('cron'), watch: kept('watch') })
    return report(invocation, shown(record), [`deployed ${name}, version ${record.version}`])
  })
}

export const functions: Run = async (invocation) => {
  const [action = 'list', name = ''] = invocation.args
  const known = ACTIONS.find((one) => one === action)
  if (known === undefined)
    throw new UsageError(`functions takes ${ACTIONS.join(', ')}, not ${action}`)
  if (known !== 'list') checkName(name)
  return withClient(invocation, 'admin', async (client) => {
    if (known === 'list') return list(invocation, client)
    if (known === 'remove') return remove(invocation, client, name)
    const record = await rollBack(client, name)
    return report(invocation, shown(record), [
      `${name} is as it was, now version ${record.version}`,
    ])
  })
}

export const serve: Run = async (invocation) => {
  const text = textFlag(invocation, 'listen') ?? '127.0.0.1:7790'
  const listen = parseHostPort(text, null)
  if (listen === null) throw new UsageError(`--listen takes HOST:PORT, not "${text}"`)
  const { FunctionHost } = await import('../functions/host.ts')
  const target = await findCluster(invocation)
  const { io } = invocation
  const log = (name: string, line: string): void => void io.stdout.write(`${name}: ${line}\n`)
  return withClientAt(
    { ...target, role: 'admin', timeoutMs: timeoutOf(invocation) },
    async (client) => {
      const host = new FunctionHost({ client, urls: target.urls, tls: target.tls ?? {}, log })
      const port = await host.start(listen)
      io.stdout.write(`functions are served at http://${listen.host}:${port}/fn/<name>/\n`)
      await new Promise<void>((resolve) => {
        onEndingSignal(() => resolve())
        // The node that has started this process has ended, perhaps by kill -9.
        process.once('disconnect', resolve)
      })
      await host.close()
      return EXIT.ok
    },
  )
}

// --- the store ----------------------------------------------------------------------------------------------------

async function store(
  client: Client,
  name: string,
  what: Pick<FunctionRecord, 'code' | 'cron' | 'watch'> & { readonly codeOf?: number },
): Promise<FunctionRecord> {
  const token = await adminTokenOf(client)
  const before = await client.getItem(keyOf(name))
  const versions = await versionsOf(client, name)
  const version = Math.max(0, ...versions) + 1
  const deployedAt = new Date().toISOString()
  const record = { codeOf: version, ...what, name, version, deployedAt }
  const sealed = sealRecord(record, token)
  const kept = keyOfVersion(name, version)
  await client.put(kept, sealed)
  const expected = before === null ? null : { revision: before.revision }
  const { succeeded } = await client.cas(keyOf(name), expected, sealed)
  if (!succeeded)
    throw new CommandError(
      'compare-failed',
      `${name} was deployed by another client at this moment`,
    )
  for (const old of versions) {
    if (old <= version - VERSIONS_KEPT) await client.delete(keyOfVersion(name, old))
  }
  return record
}

/** Deploys the code before the present one again. After another rollback that is one step further back. */
async function rollBack(client: Client, name: string): Promise<FunctionRecord> {
  const present = (await recordOf(client, name))?.codeOf ?? Number.POSITIVE_INFINITY
  const earlier = (await versionsOf(client, name)).filter((version) => version < present)
  for (const version of earlier.sort((a, b) => b - a)) {
    const before = await recordOf(client, name, version)
    if (before !== null && before.codeOf === version) return store(client, name, before)
  }
  throw new CommandError('not-found', `there is no earlier version of ${name}`)
}

/** Null also for one that no administrator has signed: a client with a write token may have changed it, and a rollback would sign it. */
async function recordOf(
  client: Client,
  name: string,
  version?: number,
): Promise<FunctionRecord | null> {
  const sealed = await client.get(version === undefined ? keyOf(name) : keyOfVersion(name, version))
  return sealed === null ? null : openRecord(name, sealed, await adminTokenOf(client))
}

async function versionsOf(client: Client, name: string): Promise<number[]> {
  const prefix = keyOfVersion(name, 0).slice(0, -1)
  const { items } = await client.listBytes(prefix)
  return items.map(({ key }) => Number(new TextDecoder().decode(key).slice(prefix.length)))
}

async function list(invocation: Invocation, client: Client): Promise<number> {
  const token = await adminTokenOf(client)
  const { items } = await client.listBytes(FUNCTIONS_PREFIX)
  const records = items.flatMap(({ key, value }) => {
    const name = nameIn(new TextDecoder().decode(key))
    if (name === null) return []
    const record = openRecord(name, new TextDecoder().decode(value), token)
    return [record === null ? { name, version: null } : shown(record)]
  })
  const lines = records.map((one) => {
    if (one.version === null) return `${one.name}  not signed by an administrator: deploy it again`
    const { cron, watch } = one as ReturnType<typeof shown>
    const events = [cron && `at ${cron}`, watch && `on changes of ${watch}`].filter(Boolean)
    return [one.name, `version ${one.version}`, ...events].join('  ')
  })
  return report(invocation, records, lines)
}

async function remove(invocation: Invocation, client: Client, name: string): Promise<number> {
  if ((await client.get(keyOf(name))) === null) {
    throw new CommandError('not-found', `there is no function ${name}`)
  }
  await client.delete(keyOf(name))
  await client.deleteRange({ prefix: `${keyOf(name)}/` })
  await client.delete(`schedule/${encodeURIComponent(keyOf(name))}`)
  return report(invocation, { name }, [`removed ${name}`])
}

function shown({ code: _, ...record }: FunctionRecord): Omit<FunctionRecord, 'code'> {
  return record
}

async function adminTokenOf(client: Client): Promise<string> {
  return ((await client.admin('token', { role: 'admin' })) as { readonly token: string }).token
}

// --- the module ---------------------------------------------------------------------------------------------------

function checkName(name: string): void {
  if (isFunctionName(name)) return
  throw new UsageError(
    `the name of a function has lower-case letters, digits and "-", not "${name}"`,
  )
}

function readCode(file: string): string {
  const bytes = nodeDisk.read(file)
  if (bytes === null) throw new UsageError(`there is no file ${file}`)
  if (bytes.length <= CODE_BYTES_MAX) return new TextDecoder().decode(bytes)
  throw new UsageError(
    `${file} has ${bytes.length} bytes; a function has at most ${CODE_BYTES_MAX}`,
  )
}

/** Loads it here as the machines will, so that a version that cannot run is refused. */
async function checkModule(
  code: string,
  file: string,
  { cron, watch }: { readonly cron: string | null; readonly watch: string | null },
): Promise<void> {
  if ('Bun' in globalThis) return
  const { exportsOf } = await import('../functions/function-process.ts')
  const exports = await exportsOf(code).catch((error: Error) => {
    throw new UsageError(`${file}: ${error.message}`)
  })
  const wanted = { fetch: false, scheduled: cron !== null, changed: watch !== null }
  if (!Object.keys(wanted).some((name) => exports.includes(name))) {
    throw new UsageError(`${file}: the default export has none of fetch, scheduled and changed`)
  }
  for (const [name, isNeeded] of Object.entries(wanted)) {
    if (isNeeded && !exports.includes(name)) {
      throw new UsageError(`${file}: the default export has no function "${name}"`)
    }
  }
}

async function checkCron(cron: string): Promise<void> {
  const { Cron } = await import('croner')
  try {
    new Cron(cron, { paused: true })
  } catch (error) {
    throw new UsageError(`--cron "${cron}": ${(error as Error).message}`)
  }
}
