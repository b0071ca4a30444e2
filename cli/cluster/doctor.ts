/** `doctor`: checks this machine, its nodes and their cluster. It changes nothing. */

import { existsSync, statSync } from 'node:fs'
import { dirname } from 'node:path'
import { advice, locally, messageIn, onMachine, textIn } from '../../base/pure/advice.ts'
import type { NodeStatus } from '../../client/client.ts'
import {
  findCluster,
  hasOnlyRoamingToken,
  localNodes,
  namesAddresses,
  wantedTopic,
} from '../../client/locate/find-cluster.ts'
import { causesIn, diagnose, durationText, type Finding, step } from '../../diagnosis/diagnosis.ts'
import { specOf } from '../../diagnosis/kinds.ts'
import { dataRoot, holdsNode, type NodeDirectory } from '../../directory/directory.ts'
import { revival } from '../../directory/launch-file.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { importCommand, isPreviewDirectory } from '../../node/preview/directory.ts'
import { runtimeName } from '../../options/version.ts'
import { CommandError, EXIT, failureOf, type Invocation, type Run, report } from '../command.ts'
import { openNode, timeoutOf, viewOf, withClientAt } from '../connect/with-client.ts'
import { identityOf } from '../data/local-data.ts'
import { launchIn } from '../node/launch.ts'
import { missingFile } from '../service/startable.ts'
import { commandFor, installedServices, lingerCommand } from '../service/systemd.ts'
import type { Unit } from '../service/unit.ts'
import { accessChecks } from './access-checks.ts'
import {
  type Check,
  check,
  checkFreeSpace,
  checkFsync,
  checkMulticast,
  checkNativeCode,
  checkRuntime,
  checkUdp,
} from './machine-checks.ts'
import { networkChecks } from './network-checks.ts'
import { type Look, paintOf, stepLines, wrapped } from './status-screen.ts'

const MARKS = {
  ok: { sign: '✓', tone: 'green' },
  warning: { sign: '!', tone: 'yellow' },
  failed: { sign: '✗', tone: 'red' },
  skipped: { sign: '-', tone: 'dim' },
} as const

/** The result of asking a node for its status. `status` is null if the node gave none. */
interface Asked {
  readonly check: Check
  readonly status: NodeStatus | null
}

export const doctor: Run = async (invocation) => {
  const nodes = await localNodes(invocation)
  const checks = [
    checkRuntime(runtimeName(), process.platform),
    ...(await checkNativeCode()),
    await checkUdp(),
    await checkMulticast(runtimeName()),
    ...installedServices(invocation.io.env).map(checkService),
  ]
  for (const directory of onePerDisk(nodes, dataRoot(invocation.io.env))) {
    checks.push(await checkFreeSpace(directory), await checkFsync(directory))
  }
  const asked = await askNodes(invocation, nodes)
  checks.push(...asked.map((one) => one.check))
  const statuses = asked.flatMap(({ status }) => status ?? [])
  checks.push(...accessChecks(statuses))
  const byCluster = new Map(statuses.map((one) => [`${one.topic} ${one.clusterId}`, one]))
  for (const status of byCluster.values()) checks.push(...clusterChecks(status))
  if (statuses.length === 0) {
    checks.push(
      check(
        'cluster',
        'skipped',
        'NAT, links, timeouts, clocks, topic and founders need a node that answers',
      ),
    )
  }
  const ok = checks.every(({ result }) => result !== 'failed')
  const lines = checks.flatMap((one) => linesOf(one, viewOf(invocation)))
  report(invocation, { ok, checks }, lines)
  return ok ? EXIT.ok : EXIT.error
}

function checkService(unit: Unit): Check {
  const missing = missingFile(unit)
  const caFile = unit.env.NODE_EXTRA_CA_CERTS
  if (missing !== null) {
    const renew = step(
      'Bring it back. If Node or raft-p2p has moved, renew the unit, which keeps its settings',
      advice`${commandFor(unit)} install`,
    )
    return check('service', 'warning', `the service will not start again: ${missing}`, renew)
  }
  const linger = unit.isSystem ? null : lingerCommand(unit.user)
  if (linger !== null) {
    const detail = `the service ends when ${unit.user} logs out, and does not start at boot`
    return check('service', 'warning', detail, step('Let it run without a login', linger))
  }
  return caFile && !existsSync(caFile)
    ? check('service', 'warning', `the service's NODE_EXTRA_CA_CERTS ${caFile} does not exist`)
    : check('service', 'ok', 'the files that its unit names exist')
}

/**
 * Returns one directory for each disk that holds a node. Without nodes, returns one on the disk
 * that `join` would use.
 */
function onePerDisk(nodes: readonly NodeDirectory[], root: string): string[] {
  const existing = (path: string): string => (existsSync(path) ? path : existing(dirname(path)))
  const paths = (nodes.length === 0 ? [root] : nodes.map(({ path }) => path)).map(existing)
  return [...new Map(paths.map((path) => [statSync(path).dev, path])).values()]
}

async function askNodes(invocation: Invocation, nodes: readonly NodeDirectory[]): Promise<Asked[]> {
  const timeoutMs = timeoutOf(invocation)
  const own = nodes.filter(({ path, left }) => !left && holdsNode(nodeDisk, path))
  const isElsewhere =
    namesAddresses(invocation) ||
    (own.length === 0 && wantedTopic(invocation) !== null) ||
    (await hasOnlyRoamingToken(invocation))
  if (!isElsewhere) return Promise.all(own.map((node) => askOwnNode(invocation, node)))
  try {
    const how = { role: 'read', timeoutMs, followLeader: false, operator: true } as const
    const target = { ...(await findCluster(invocation)), ...how }
    return [answered(await withClientAt(target, (client) => client.status()))]
  } catch (error) {
    if (failureOf(error).exitCode === EXIT.usage) throw error
    const there = step(
      'Check the address and the token. On the machine of the node',
      onMachine('a member', 'doctor'),
    )
    return [{ check: check('node', 'failed', (error as Error).message, there), status: null }]
  }
}

async function askOwnNode(invocation: Invocation, node: NodeDirectory): Promise<Asked> {
  const { path, live, endpoint } = node
  const name = identityOf(path)?.name ?? path
  if (isPreviewDirectory(nodeDisk, path)) {
    const steps = [
      step('Stop all old nodes, and import the data on one of them', importCommand(path)),
      step('On each of the others', locally('rejoin')),
    ]
    const detail = `${name} has data of the preview, which this version must import`
    return { check: check('node', 'failed', detail, ...steps), status: null }
  }
  const { text, command } = revival(nodeDisk, path, launchIn(invocation.io.env, path))
  const start = step(text, command)
  if (!live) return { check: check('node', 'warning', `${name} is stopped`, start), status: null }
  try {
    const client = await openNode(node, timeoutOf(invocation))
    return answered(await client.status().finally(() => client.close()))
  } catch (error) {
    const { message } = error as Error
    // Skip the check if the node is still starting or runs in another container. The advice below,
    // to kill its process id, would be wrong then.
    if (error instanceof CommandError || endpoint === null) {
      return { check: check('node', 'skipped', message), status: null }
    }
    if (failureOf(error).exitCode !== EXIT.unavailable) {
      return { check: check('node', 'failed', advice`${name}: ${messageIn(error)}`), status: null }
    }
    const steps = [
      step('See that this is its process, and whether it is paused', `ps -l -p ${endpoint.pid}`),
      step('End it; no acknowledged write is lost', `kill -9 ${endpoint.pid}`),
      start,
    ]
    const detail = advice`${name} runs, but does not answer: ${messageIn(error)}`
    return { check: check('node', 'failed', detail, ...steps), status: null }
  }
}

function answered(status: NodeStatus): Asked {
  const detail = `${status.name} answers, and has run for ${durationText(status.uptimeMs)}`
  return { check: check('node', 'ok', detail), status }
}

/**
 * Turns the diagnosis of a status into checks. A finding of severity `notice` becomes a warning,
 * and any other finding a failure. A check without findings passes or is skipped.
 */
export function clusterChecks(status: NodeStatus): Check[] {
  const { findings, nextFailure } = diagnose(status)
  if (status.entriesToReplay !== undefined) return [check('cluster', 'skipped', nextFailure)]
  const offsetsMs = (status.reports ?? []).flatMap(({ clockOffsetMs }) => clockOffsetMs ?? [])
  const spreadMs = Math.max(0, ...offsetsMs) - Math.min(0, ...offsetsMs)
  const passing = [
    ...networkChecks(status),
    offsetsMs.length < 2
      ? check('clocks', 'skipped', 'no other member has reported its clock yet')
      : check('clocks', 'ok', `${offsetsMs.length} members differ by ${durationText(spreadMs)}`),
    check('topic', 'ok', `${status.name} has met no second cluster on its topic`),
    check('founders', 'ok', `cluster ${status.clusterId} is founded`),
    check('cluster', status.leaderId === null ? 'skipped' : 'ok', nextFailure),
  ]
  return passing.flatMap((passed) => {
    const found = causesIn(findings).filter(
      ({ kind }) => (specOf(kind).check ?? 'cluster') === passed.name,
    )
    return found.length === 0 ? passed : found.map((one) => checkOfFinding(passed.name, one))
  })
}

function checkOfFinding(name: string, found: Finding): Check {
  const { severity, steps } = found
  return check(
    name,
    severity === 'notice' ? 'warning' : 'failed',
    textIn(found, 'problem'),
    ...steps,
  )
}

function linesOf(one: Check, look: Look): string[] {
  const { name, result, steps } = one
  const { sign, tone } = MARKS[result]
  const start = `${sign} ${name.padEnd(10)} `
  const [first = '', ...more] = wrapped(start, textIn(one, 'detail'), look)
  const marked = paintOf(look)[tone](start) + first.slice(start.length)
  return [marked, ...more, ...stepLines(' '.repeat(start.length), steps, look)]
}
