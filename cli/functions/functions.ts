/** `raft-p2p deploy` and `functions`: code that runs on the machines of the cluster (node/functions/). */
import { keysOfSchedule } from '../../client/coordination/schedule-keys.ts'
import { ticksOf } from '../../client/coordination/ticks.ts'
import { type Access, accessOf } from '../../node/functions/access.ts'
import { hostsOf } from '../../node/functions/presence.ts'
import {
  CODE_BYTES_MAX,
  type FunctionRecord,
  isFunctionName,
  keyOf,
  NO_BINDINGS,
} from '../../node/functions/record.ts'
import { storedSecret } from '../../node/functions/secret-value.ts'
import { addVersion, earlierCode, functionNames, recordAt } from '../../node/functions/versions.ts'
import { decodeSource } from '../../protocol/text/decode.ts'
import { INPUT_BYTES_MAX, isMissing, readFileBytes } from '../../protocol/text/read.ts'
import {
  CommandError,
  type Invocation,
  type Run,
  report,
  switchFlag,
  textFlag,
  UsageError,
} from '../command.ts'
import { withClient } from '../connect/with-client.ts'
import { logs, NO_HOST } from './function-logs.ts'
import { givenSecret } from './given-secret.ts'

/** `--cron none` ends the schedule of the version before. */
const NONE = 'none'
/** Upper case keeps them apart from `kv`, `lock` and `once`. */
const VARIABLE = /^[A-Z][A-Z0-9_]{0,63}$/
const VARIABLES_BYTES_MAX = 32_000

type Action = (invocation: Invocation, access: Access, name: string) => Promise<number>

/** Each action of `functions`, and its arguments. */
const ACTIONS = new Map<string, readonly [Action, ...string[]]>([
  ['list', [list]],
  ['logs', [logs, '<name>']],
  ['rollback', [rollBack, '<name>']],
  ['remove', [remove, '<name>']],
  ['set', [setVariable, '<name>', '<KEY>', '<value>']],
  ['secret', [setVariable, '<name>', '<KEY>']],
  ['unset', [setVariable, '<name>', '<KEY>']],
])

/** What a module may export, and the flag that says when it runs. */
const TRIGGERS = [
  ['scheduled', 'cron'],
  ['changed', 'watch'],
] as const

export const deploy: Run = async (invocation) => {
  const [name = '', file] = invocation.args
  checkName(name)
  if (switchFlag(invocation, 'rollback') !== (file === undefined)) {
    throw new UsageError('deploy takes a name and a file, or a name and --rollback')
  }
  if (file === undefined) return functions({ ...invocation, args: ['rollback', name] })
  const code = readCode(file)
  const chosen = (flag: 'cron' | 'watch', present: FunctionRecord | null): string | null => {
    const value =
      textFlag(invocation, flag) ??
      (flag === 'cron' ? present?.crons[0]?.text : present?.watch) ??
      null
    return value === NONE ? null : value
  }
  const given = { cron: chosen('cron', null), watch: chosen('watch', null) }
  if (given.cron !== null) await checkCron(given.cron)
  const exports = await checkModule(code, file, given)
  return withClient(invocation, 'admin', async (client) => {
    const access = await accessOf(client)
    const record = await addVersion(access, name, (present) => ({
      code,
      bundle: null,
      bindings: NO_BINDINGS,
      port: null,
      hosts: [],
      crons: [chosen('cron', present) ?? []].flat().map((text) => ({ text, expression: text })),
      watch: chosen('watch', present),
      ...variablesOf(present),
    }))
    const urls = (await hostsOf(access)).map(({ url }) => `${url}/fn/${name}/`)
    const idle = TRIGGERS.filter(
      ([name, flag]) => exports.includes(name) && chosen(flag, record) === null,
    )
    return report(invocation, { ...shown(record), urls }, [
      `deployed ${name}, version ${record.version}`,
      ...(urls.length === 0 ? [NO_HOST] : urls.map((url) => `  ${url}`)),
      ...idle.map(([name, flag]) => `"${name}" does not run until you deploy with --${flag}.`),
    ])
  })
}

export const functions: Run = async (invocation) => {
  const [word = 'list', ...args] = invocation.args
  const [action, ...wanted] = ACTIONS.get(word) ?? []
  if (action === undefined) {
    throw new UsageError(`functions takes ${[...ACTIONS.keys()].join(', ')}, not ${word}`)
  }
  if (args.length !== wanted.length) {
    const input = word === 'secret' ? ' < FILE' : ''
    throw new UsageError(`write it so: raft-p2p functions ${[word, ...wanted].join(' ')}${input}`)
  }
  const [name] = args
  if (name !== undefined) checkName(name)
  return withClient(invocation, 'admin', async (client) => {
    const access = await accessOf(client)
    // A rollback also brings back a function whose key was deleted.
    if (name !== undefined && word !== 'rollback' && (await client.get(keyOf(name))) === null) {
      throw new CommandError('not-found', `there is no function ${name}`)
    }
    return action(invocation, access, name ?? '')
  })
}

// --- actions -------------------------------------------------------------------------------------

/** Deploys the code before the present one. After another rollback that is one step further back. */
async function rollBack(invocation: Invocation, access: Access, name: string): Promise<number> {
  const record = await addVersion(access, name, async (present) => {
    const earlier = await earlierCode(access, name, present?.codeOf ?? Number.POSITIVE_INFINITY)
    if (earlier !== null) return { ...earlier, ...variablesOf(present) }
    throw new CommandError('not-found', `there is no earlier version of ${name}`)
  })
  return report(invocation, shown(record), [`${name} is as it was, now version ${record.version}`])
}

async function setVariable(invocation: Invocation, access: Access, name: string): Promise<number> {
  const [word, , key = '', value = ''] = invocation.args
  // The message leaves the key out: it may be a secret in the wrong place.
  if (!VARIABLE.test(key)) throw new UsageError('a KEY has upper-case letters, digits and "_"')
  const secret = word === 'secret' ? await givenSecret(invocation) : null
  const record = await addVersion(access, name, (present) => {
    if (present === null) throw new CommandError('not-found', `deploy ${name} again first`)
    const { [key]: oldSetting, ...settings } = { ...present.settings }
    const { [key]: oldSecret, ...secrets } = { ...present.secrets }
    if (secret !== null) secrets[key] = storedSecret(secret)
    else if (word === 'set') settings[key] = value
    else if ((oldSetting ?? oldSecret) === undefined) {
      throw new CommandError('not-found', `${name} has no ${key}`)
    }
    if (Buffer.byteLength(JSON.stringify([settings, secrets])) > VARIABLES_BYTES_MAX) {
      throw new UsageError(`settings and secrets have at most ${VARIABLES_BYTES_MAX} bytes in all`)
    }
    return { ...present, settings, secrets }
  })
  const has = word === 'unset' ? 'has no' : 'has'
  return report(invocation, shown(record), [
    `${name} ${has} env.${key}, now version ${record.version}`,
    ...(secret instanceof Uint8Array ? [`env.${key} is bytes, not text: a Uint8Array`] : []),
  ])
}

async function list(invocation: Invocation, access: Access): Promise<number> {
  const records: unknown[] = []
  const lines: string[] = []
  for (const name of await functionNames(access)) {
    const record = await recordAt(access, name)
    records.push(record === null ? { name, version: null } : shown(record))
    lines.push(`${name}  ${summaryOf(record)}`)
  }
  return report(invocation, records, lines)
}

function summaryOf(record: FunctionRecord | null): string {
  if (record === null) return 'not signed by an administrator: deploy it again'
  const { version, crons, watch, settings, secrets } = record
  const parts = [
    `version ${version}`,
    ...crons.map(({ text }) => `at ${text}`),
    watch && `on changes of ${watch}`,
    ...Object.entries(settings).map(([key, value]) => `${key}=${JSON.stringify(value)}`),
    ...Object.keys(secrets).map((key) => `${key}=[secret]`),
  ]
  return parts.filter(Boolean).join('  ')
}

async function remove(invocation: Invocation, { client }: Access, name: string): Promise<number> {
  await client.delete(keyOf(name))
  await client.deleteRange({ prefix: `${keyOf(name)}/` })
  for (const key of Object.values(keysOfSchedule(keyOf(name)))) await client.delete(key)
  return report(invocation, { name }, [`removed ${name}`])
}

function variablesOf(record: FunctionRecord | null): Pick<FunctionRecord, 'settings' | 'secrets'> {
  return { settings: record?.settings ?? {}, secrets: record?.secrets ?? {} }
}

function shown({ code: _, secrets, ...record }: FunctionRecord): object {
  return { ...record, cron: record.crons[0]?.text ?? null, secrets: Object.keys(secrets) }
}

// --- the module ---------------------------------------------------------------------------------------------------

function checkName(name: string): void {
  if (isFunctionName(name)) return
  throw new UsageError(
    `the name of a function has lower-case letters, digits and "-", not "${name}"`,
  )
}

function readCode(file: string): string {
  const code = decodeSource(bytesOfModule(file), file)
  const sizeBytes = Buffer.byteLength(code)
  if (sizeBytes <= CODE_BYTES_MAX) return code
  throw new UsageError(`${file} has ${sizeBytes} bytes; a function has at most ${CODE_BYTES_MAX}`)
}

function bytesOfModule(file: string): Uint8Array {
  try {
    return readFileBytes(file, INPUT_BYTES_MAX.module)
  } catch (error) {
    if (isMissing(error)) throw new UsageError(`there is no file ${file}`)
    if ((error as CommandError).code !== 'too-large') throw error
    throw new UsageError(`${file} is too large; a function has at most ${CODE_BYTES_MAX} bytes`)
  }
}

/** Loads it here as the machines will, so that a version that cannot run is refused. Returns what it exports. */
async function checkModule(
  code: string,
  file: string,
  { cron, watch }: { readonly cron: string | null; readonly watch: string | null },
): Promise<readonly string[]> {
  if ('Bun' in globalThis) return []
  const { exportsOf } = await import('../../node/functions/function-process.ts')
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
  return exports
}

async function checkCron(cron: string): Promise<void> {
  const { Cron } = await import('croner')
  try {
    await ticksOf(new Cron(cron, { timezone: 'UTC' }), undefined, undefined)
  } catch (error) {
    throw new UsageError(`--cron "${cron}": ${(error as Error).message}`)
  }
}
