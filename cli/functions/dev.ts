/**
 * `raft-p2p dev`: runs a project on a throwaway node, and deploys it again whenever one of its
 * files changes.
 */

import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { dirname } from 'node:path'
import { failureText } from '../../base/command-error.ts'
import { advice, joined, locally } from '../../base/pure/advice.ts'
import { escapeControls } from '../../base/text/escape.ts'
import { expandHome } from '../../base/text/read.ts'
import { findCluster } from '../../client/locate/find-cluster.ts'
import { localVariables } from '../../functions/build/project/local-variables.ts'
import { type Plan, planOf } from '../../functions/build/project/plan.ts'
import { codeFor, projectOf } from '../../functions/build/project/project.ts'
import type { Kind } from '../../functions/build/project/recognise.ts'
import { isFolder, type Touch } from '../../functions/build/project/wrangler-file.ts'
import { chooseEngine, localDestination } from '../../functions/deploy/engine.ts'
import { touchMigrations } from '../../functions/deploy/migration-files.ts'
import { type Choices, release } from '../../functions/deploy/release.ts'
import { rolloutOfCode, type Started } from '../../functions/deploy/server-start.ts'
import { migrationWarnings } from '../../functions/deploy/unapplied.ts'
import { FunctionHost } from '../../functions/host/host.ts'
import type { FunctionRecord } from '../../functions/store/record.ts'
import type { Engine } from '../../functions/store/workerd-bindings.ts'
import { findWorkerd } from '../../functions/workerd/binary.ts'
import { type Access, accessOf } from '../../hosting/access.ts'
import {
  CommandError,
  EXIT,
  failureOf,
  type Invocation,
  type Run,
  switchFlag,
  textFlag,
  UsageError,
  withClusterFlags,
} from '../command.ts'
import { openClient } from '../connect/with-client.ts'
import { onEndingSignal } from '../signals.ts'
import { printWarnings, recognisedNote, triggersOf } from './deploy.ts'
import { engineOfFlag, kindOfFlag, portOfFlag } from './deploy-flags.ts'
import { type DevNode, startDevNode } from './dev-node.ts'
import { hostSettings } from './host-settings.ts'
import { ReadFiles } from './read-files.ts'
import { engineNote } from './version-report.ts'

interface Session {
  readonly invocation: Invocation
  readonly path: string
  readonly access: Access
  /** The data directory of the throwaway node. */
  readonly data: string
  readonly triggers: Choices
  readonly engineFlag: Engine | null
  readonly kind: Kind | null
  /**
   * The function's name and port. If null, the first successful build sets them. They then stay the
   * same until `dev` ends.
   */
  name: string | null
  port: number | null
  /**
   * Identifies the running version's code, schedules and settings. Empty before the first deploy.
   */
  fingerprint: string
  /** The running version, or null before the first deploy. */
  record: FunctionRecord | null
  /** Identifies the project's migrations at the time of the last warning about unapplied ones. */
  migrations: string
}

const LOOPBACK = '127.0.0.1'
/** The same default as wrangler's. */
const PORT_DEFAULT = 8787
/**
 * The retry interval after an unresolved import. The missing file may appear in a folder that is
 * not polled for changes.
 */
const RETRY_MS = 2000
const TIMEOUT_MS = 30_000

export const dev: Run = async (invocation) => {
  const path = expandHome(invocation.args[0] ?? '.')
  if (!existsSync(path)) throw new UsageError(`there is no folder or file ${path}`)
  const unconfined = switchFlag(invocation, 'unconfined')
  const settings = hostSettings({ proxies: [], idleMs: 0, unconfined }, '--')
  const given = textFlag(invocation, 'port')
  const port = given === null ? null : await freePort(portOfFlag(given, 0))
  const triggers = await triggersOf(invocation)
  const engineFlag = engineOfFlag(invocation)
  const kind = kindOfFlag(invocation)
  const stop = new AbortController()
  onEndingSignal(() => stop.abort())
  const stopped = once(stop.signal, 'abort')
  const node = await startDevNode()
  const closers: (() => unknown)[] = [node.close]
  const run = async (): Promise<void> => {
    const access = await startHost(invocation, node, settings, closers)
    const state = {
      name: null,
      port,
      fingerprint: '',
      record: null,
      migrations: '',
      data: node.directory,
    }
    invocation.io.stdout.write(
      withClusterFlags(
        invocation.io,
        advice`Its keys last until Ctrl-C: ${locally(`list --data ${node.directory}`)}\n`,
      ),
    )
    await deployAlways(
      { invocation, path, access, triggers, engineFlag, kind, ...state },
      stop.signal,
    )
  }
  try {
    await Promise.race([run(), stopped, node.ended])
    return EXIT.ok
  } finally {
    stop.abort()
    for (const close of closers.reverse()) await close()
  }
}

async function startHost(
  { io }: Invocation,
  node: DevNode,
  settings: ReturnType<typeof hostSettings>,
  closers: (() => unknown)[],
): Promise<Access> {
  await node.listening
  // Pass an empty `env`, because the user's environment variables and saved contexts could select
  // another cluster.
  const where = { args: [], flags: { data: node.directory }, json: false, io: { ...io, env: {} } }
  const target = await findCluster(where)
  const connect = () => openClient({ ...target, role: 'admin', timeoutMs: TIMEOUT_MS })
  const client = await connect()
  closers.push(() => client.close())
  const log = (_: string, line: string): void => {
    // Hide two log lines: that a version is ready, and that Ctrl-C has ended the function's
    // process.
    if (!/^version \d+ is ready$|^the process ended: .*SIGINT$/.test(line))
      io.stdout.write(`${escapeControls(line, 'layout')}\n`)
  }
  const host = new FunctionHost({
    connect,
    spareFolder: node.directory,
    urls: target.urls,
    tls: {},
    log,
    ...settings,
  })
  closers.push(() => host.close())
  await host.start({ host: LOOPBACK, port: 0 })
  return accessOf(client)
}

async function deployAlways(session: Session, signal: AbortSignal): Promise<void> {
  const { stdout, stderr } = session.invocation.io
  let problem = ''
  while (!signal.aborted) {
    const files = new ReadFiles()
    let waitMs = Number.POSITIVE_INFINITY
    try {
      const isNew = await deployOnce(session, (path) => files.add(path))
      if (!isNew && problem !== '') stdout.write('the running version is up to date\n')
      problem = ''
    } catch (error) {
      if (signal.aborted) return
      const text = failureText(failureOf(error))
      const state =
        session.fingerprint === '' ? 'Waiting for a change.' : 'The last version runs on.'
      if (text !== problem) stderr.write(`${escapeControls(text, 'layout')}${state}\n`)
      problem = text
      if (text.includes('Could not resolve')) waitMs = RETRY_MS
    }
    await files.changed(waitMs, signal)
  }
}

/**
 * Builds and deploys the project. Returns false, without deploying, if the result equals the
 * running version.
 */
async function deployOnce(session: Session, touch: Touch): Promise<boolean> {
  const { invocation, path, access, name, kind } = session
  const environment = textFlag(invocation, 'env')
  const plan = await planOf({ path, name, environment, kind, mode: 'development', touch })
  const folders = isFolder(path) ? [path] : [dirname(path), dirname(plan.config?.file ?? path)]
  if (plan.site?.functions) folders.push(dirname(plan.site.functions))
  const { variables: settings, warnings } = localVariables(folders, environment, touch)
  // Each save is built like a first deploy. The data is thrown away, so a class may be renamed
  // without a migration.
  const engine = chooseEngine(plan, session.engineFlag, localDestination())
  const binary = engine === 'workerd' ? findWorkerd() : null
  if (binary instanceof Error) throw new CommandError('dev', binary.message)
  const project = projectOf(plan, await codeFor(plan, engine))
  const { config, stored } = project
  const crons = config?.crons ?? []
  const fingerprint = JSON.stringify([stored, crons, settings, warnings])
  const migrations = JSON.stringify(
    config?.databases.map((one) => touchMigrations(one, touch)) ?? [],
  )
  if (fingerprint === session.fingerprint) {
    if (migrations !== session.migrations) await nameUnapplied(session, plan, migrations)
    return false
  }
  printWarnings(invocation, { warnings: [...project.warnings, ...warnings] })
  session.name = project.name
  session.port ??= await freePort(config?.devPort ?? PORT_DEFAULT).catch(() => freePort(0))
  const choices = { crons, ...session.triggers, settings, port: session.port, hosts: [] }
  const released = await release(access, project, choices)
  const { record, notes } = released
  const start = (): Promise<Started> => rolloutOfCode(access, plan, released)
  let started = await start()
  // The function host, which runs in this process, registers in the store a moment after its start.
  // Until then no host is found.
  while (started.hosts.length === 0) started = await start()
  const reason = started.hosts[0]?.reason
  // A server that crashed at its start but stays deployed has already printed its error. Its host
  // keeps restarting it, for example until its database is up.
  if (reason && !started.hasFailed) throw new CommandError('dev', reason)
  const first = session.fingerprint === '' ? [...engineNote(record), ...recognisedNote(plan)] : []
  session.fingerprint = fingerprint
  session.record = record
  const ready = `${record.name}, version ${record.version}: http://${LOOPBACK}:${record.port}/`
  invocation.io.stdout.write(
    withClusterFlags(invocation.io, joined([ready, ...first, ...notes, ''], '\n')),
  )
  await nameUnapplied(session, plan, migrations)
  return true
}

async function nameUnapplied(session: Session, plan: Plan, migrations: string): Promise<void> {
  const { invocation, access, record, data } = session
  if (record === null) return
  session.migrations = migrations
  const flags = { env: textFlag(invocation, 'env'), data }
  printWarnings(invocation, { warnings: await migrationWarnings(access, plan, record, flags) })
}

/** Returns `port` if it is free, or any free port for 0. Rejects if the port is in use. */
async function freePort(port: number): Promise<number> {
  const server = createServer().listen(port, LOOPBACK)
  await once(server, 'listening').catch(({ message }: Error) => {
    const hint = 'Name another port with --port, or leave it out to take a free one'
    throw new CommandError('port-in-use', `cannot use port ${port}: ${message}`, hint)
  })
  const taken = (server.address() as AddressInfo).port
  await once(server.close(), 'close')
  return taken
}
