/** Apps for programs. It checks the options, and calls what the commands call. */

import { existsSync } from 'node:fs'
import { failureOf, UsageError } from '../../base/command-error.ts'
import {
  checkFields,
  FLAG,
  type Kind,
  MS,
  oneOf,
  type Rules,
  SIGNAL,
  TEXT,
} from '../../base/options/check.ts'
import { plain, type Text } from '../../base/pure/advice.ts'
import { integer, listOf, text } from '../../base/pure/shapes.ts'
import type { Client } from '../../client/client.ts'
import { aborted } from '../../client/retry.ts'
import { type Access, accessOf } from '../../hosting/access.ts'
import { checkName, hostNameIn } from '../build/names.ts'
import { checkCron } from '../build/project/cron.ts'
import { storedLogs } from '../host/logs.ts'
import { type FunctionRecord, isPrivate } from '../store/record.ts'
import { functionNames, presentOf, unsignedWarning } from '../store/versions.ts'
import type {
  AppChange,
  AppChangeOptions,
  AppInfo,
  AppOptions,
  DeployOptions,
  RollbackOptions,
} from './app-types.ts'
import {
  hasCodeOf,
  planRemoval,
  removeApp,
  requireApp,
  rollBackApp,
  rolledBack,
  startApp,
} from './changes.ts'
import { buildApp, planDeploy, workingUrls } from './deploy.ts'
import type { Choices } from './release.ts'
import { type HostOutcome, rollout } from './rollout.ts'
import { rolloutOfCode } from './server-start.ts'
import { migrationWarnings } from './unapplied.ts'
import { changeVariables, checkVariableName, exposureWarning, type Variable } from './variables.ts'

/**
 * Unlike the general rules FLAG and TEXT (base/options/check.ts), these rules for options accept no
 * value of another type.
 */
const BOOLEAN: Kind = { wanted: FLAG.wanted, fits: FLAG.fits }
const STRING: Kind = { wanted: TEXT.wanted, fits: TEXT.fits }
const STRINGS: Kind = { wanted: 'a list of strings', fits: listOf(text(Infinity), Infinity) }
const CALL: Rules<AppOptions> = { signal: SIGNAL }
const CHANGE: Rules<AppChangeOptions> = { ...CALL, dryRun: BOOLEAN }
const ROLLBACK: Rules<RollbackOptions> = {
  ...CHANGE,
  to: { wanted: 'an integer of at least 1', fits: integer(1, Number.MAX_SAFE_INTEGER) },
}
const DEPLOY: Rules<DeployOptions> = {
  ...CHANGE,
  name: STRING,
  env: STRING,
  // A misspelt engine must not count as the built-in one.
  engine: { ...oneOf('workerd', 'built-in'), tolerates: () => false },
  kind: { ...oneOf('site', 'server'), tolerates: () => false },
  port: { wanted: 'an integer from 1 to 65535', fits: integer(1, 65_535) },
  hosts: STRINGS,
  public: BOOLEAN,
  crons: STRINGS,
  watch: STRING,
  keepRunning: BOOLEAN,
  shareWith: STRING,
}

/**
 * `deploy` and the `functions` commands as calls. They never ask for confirmation, so use `dryRun`
 * to see what would be lost. An unknown option is a TypeError.
 */
export class Apps {
  readonly #client: Client

  /** The client needs the admin role. */
  constructor(client: Client) {
    this.#client = client
  }

  /** Lists the apps by name. */
  async list(): Promise<AppInfo[]> {
    const access = await accessOf(this.#client)
    const names = await functionNames(access)
    return Promise.all(names.map(async (name) => infoOf(await presentOf(access, name))))
  }

  /**
   * Builds a project's folder or a module in this process, and waits until the hosts serve it. If
   * the app is a server that exits before it listens, the earlier code keeps running, and the call
   * rejects with `not-started`.
   */
  async deploy(path: string, options: DeployOptions = {}): Promise<AppChange> {
    checkFields('apps.deploy', options, DEPLOY)
    const { name = null, env = null, engine = null, kind = null } = options
    if (name !== null) checkName(name)
    if (typeof path !== 'string' || !existsSync(path))
      throw new UsageError(`there is no folder or file ${path}`)
    const choices = await choicesOf(options)
    const topicFile = process.env.RAFT_P2P_TOPIC_FILE || null
    const built = await buildApp({ path, name, environment: env, topicFile, engine, kind })
    const access = await accessOf(this.#client)
    const warnings: Text[] = []
    const planned = await planDeploy(access, built, choices, (more) => warnings.push(...more))
    const { plan, present, losses } = planned
    requireWanted(options)
    if (options.dryRun) {
      await planned.check()
      return { ...changeOf(present, warnings), losses }
    }
    const released = await planned.apply(true)
    const { record, notes } = released
    const { urls, problems } = await served(access, record, options, [], async () => {
      const started = await rolloutOfCode(access, plan, released, options.signal)
      warnings.push(...started.warnings)
      return started.hosts
    })
    warnings.push(...notes, ...(await migrationWarnings(access, plan, record, { env })))
    return { ...changeOf(record, warnings), urls: workingUrls(plan, urls), problems, losses }
  }

  /** Deploys the previous code again. Without `to`, each call goes one more version back. */
  async rollback(name: string, options: RollbackOptions = {}): Promise<AppChange> {
    const { access, present, warnings } = await this.#find('rollback', name, options, ROLLBACK)
    const to = options.to ?? undefined
    if (options.dryRun)
      return rolledBack(access, present, to).then(() => changeOf(present, warnings))
    const record = hasCodeOf(present, to)
      ? present
      : await rollBackApp(access, name, { to, ifVersion: present.version })
    return served(access, record, options, warnings)
  }

  /**
   * Starts a copy that an undo has made, or an app that an interrupted vacuum or import has left
   * stopped.
   */
  async start(name: string, options: AppOptions = {}): Promise<AppChange> {
    const { access, present } = await this.#find('start', name, options, CALL)
    const isRunning = present.version > 0 && !present.stopped
    return served(access, isRunning ? present : await startApp(access, present), options)
  }

  /** Sets a variable of `env`, also before the first deploy. */
  async set(
    name: string,
    key: string,
    value: string,
    options: AppOptions = {},
  ): Promise<AppChange> {
    if (typeof value !== 'string')
      throw new TypeError(`a setting must be a string, but is of type ${typeof value}`)
    return this.#vary('set', { name, key, variable: { value } }, options)
  }

  /** Like `set`, but the value is encrypted, and is never listed. */
  async secret(
    name: string,
    key: string,
    secret: string | Uint8Array,
    options: AppOptions = {},
  ): Promise<AppChange> {
    if (!(typeof secret === 'string' || secret instanceof Uint8Array) || secret.length === 0)
      throw new TypeError('a secret must be a string or bytes, and must not be empty')
    return this.#vary('secret', { name, key, variable: { secret } }, options)
  }

  /** Removes a setting or a secret. A rollback does not bring it back. */
  unset(name: string, key: string, options: AppOptions = {}): Promise<AppChange> {
    return this.#vary('unset', { name, key, variable: null }, options)
  }

  /**
   * Returns what an app has printed on all machines, the oldest line first: the last 100 lines of
   * each, or those since the time `sinceMs`. `silent` names the machines that have not answered.
   */
  async logs(
    name: string,
    options: AppOptions & { readonly sinceMs?: number | undefined } = {},
  ): Promise<{ lines: { at: string; node: string; text: string }[]; silent: string[] }> {
    const rules = { ...CALL, sinceMs: MS }
    const { access } = await this.#find('logs', name, options, rules)
    await requireApp(access, name)
    const logs = await storedLogs(access, { name, sinceMs: options.sinceMs }, options)
    requireWanted(options)
    return logs
  }

  /** Removes an app with its versions, settings and secrets. Its stored data stays. */
  async remove(name: string, options: AppChangeOptions = {}): Promise<AppChange> {
    const { access } = await this.#find('remove', name, options, CHANGE)
    await requireApp(access, name)
    const { present, losses } = await planRemoval(access, name)
    const warnings: Text[] = []
    if (!options.dryRun)
      await removeApp(access, name, { planned: null, warn: (one) => warnings.push(one) })
    return { ...changeOf(present, warnings), losses }
  }

  async #vary(
    method: string,
    { name, key, variable }: { name: string; key: string; variable: Variable },
    options: AppOptions,
  ): Promise<AppChange> {
    checkVariableName(typeof key === 'string' ? key : '')
    const { access, present, warnings } = await this.#find(method, name, options, CALL)
    if (method === 'set' && Object.hasOwn(present.secrets, key)) warnings.push(exposureWarning(key))
    return served(
      access,
      await changeVariables(access, { name, variables: { [key]: variable }, planned: null }),
      options,
      warnings,
    )
  }

  async #find(
    method: string,
    name: string,
    options: AppOptions,
    rules: Rules<AppOptions>,
  ): Promise<{ access: Access; present: FunctionRecord; warnings: Text[] }> {
    checkFields(`apps.${method}`, options, rules)
    if (typeof name !== 'string')
      throw new TypeError(`apps.${method} takes the name of an app first`)
    checkName(name)
    const access = await accessOf(this.#client)
    const unsigned = await unsignedWarning(access, name)
    const present = await presentOf(access, name)
    requireWanted(options)
    return { access, present, warnings: unsigned === null ? [] : [unsigned] }
  }
}

function requireWanted({ signal }: AppOptions): void {
  if (signal?.aborted) throw aborted(signal)
}

/**
 * Waits until the hosts serve the version. A failure is returned in `problems` instead of thrown,
 * because the version is already stored, and after an error the caller might repeat a rollback. The
 * exception is `not-started`, which is thrown: the new code did not start, and the earlier code has
 * been deployed again.
 */
async function served(
  access: Access,
  record: FunctionRecord,
  { signal }: AppOptions,
  warnings: readonly Text[] = [],
  untilServed = (): Promise<readonly HostOutcome[]> => rollout(access, record, signal),
): Promise<AppChange> {
  const change = changeOf(record, warnings)
  if (record.version === 0) return change
  try {
    const hosts = await untilServed()
    const problems = hosts.flatMap(({ node, reason }) =>
      reason === null ? [] : `${node}: ${plain(reason)}`,
    )
    if (hosts.length === 0 && !record.stopped) problems.push('no machine runs functions')
    return { ...change, urls: [...new Set(hosts.flatMap(({ urls }) => urls))], problems }
  } catch (error) {
    if (failureOf(error).code === 'not-started') throw error
    return {
      ...change,
      problems: [`the wait for the hosts has ended: ${plain(failureOf(error).message)}`],
    }
  }
}

function changeOf(record: FunctionRecord, warnings: readonly Text[]): AppChange {
  return { ...infoOf(record), urls: [], problems: [], warnings: warnings.map(plain), losses: [] }
}

function infoOf(record: FunctionRecord): AppInfo {
  const { name, version, port, hosts, settings } = record
  const crons = record.crons.map((one) => one.text)
  const secrets = Object.keys(record.secrets)
  return {
    name,
    version,
    port,
    hosts,
    isPrivate: isPrivate(record),
    crons,
    settings,
    secrets,
    isStopped: Boolean(record.stopped),
  }
}

async function choicesOf(options: DeployOptions): Promise<Choices> {
  const { port, watch, keepRunning, shareWith } = options
  const crons = [...new Set(options.crons)].map((one) => ({ text: one, expression: one }))
  for (const one of crons) await checkCron(one, '"crons"')
  const hosts = options.hosts?.map((one) => {
    const name = hostNameIn(one)
    if (name !== null) return name
    throw new UsageError(
      `"hosts" takes names such as app.example.com, without a port or *, not "${one}"`,
    )
  })
  return {
    ...(options.crons !== undefined && { crons }),
    ...(options.hosts !== undefined && { hosts: [...new Set(hosts)] }),
    ...(typeof options.public === 'boolean' && { isPublic: options.public }),
    ...(port !== undefined && { port }),
    ...(watch !== undefined && { watch }),
    ...(shareWith !== undefined && { shareWith }),
    ...(keepRunning !== undefined && { keepsRunning: keepRunning }),
  }
}
