/**
 * A running proxy records its ports in the user's data folder, so that other commands can print
 * addresses that work on this machine.
 */

import { hash } from 'node:crypto'
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { processExists } from '../../base/process-exists.ts'
import { onCluster, type Text } from '../../base/pure/advice.ts'
import { integer, objectOf, optional } from '../../base/pure/shapes.ts'
import type { Target } from '../../client/locate/find-cluster.ts'
import { APPLICATION_FOLDER, dataRoot } from '../../directory/directory.ts'
import { PROXY_PORTS, type ProxyService } from '../../protocol/proxy.ts'
import { roamingTokenOf } from '../../protocol/secure/roaming-token.ts'
import type { Io } from '../command.ts'

export type Ports = Partial<Record<ProxyService, number>>

const isPort = optional(integer(1, 65_535))
const isRecord = objectOf({ pid: integer(1), api: isPort, s3: isPort, apps: isPort })

/** Each credential has its own file, because a laptop may run proxies for several clusters. */
async function pathOf({ env }: Io, target: Target): Promise<string> {
  const capability = roamingTokenOf(target.token)?.capability ?? (await target.proof()) ?? ''
  const name = `proxy-${hash('sha256', capability).slice(0, 16)}.json`
  return join(dataRoot(env), APPLICATION_FOLDER, name)
}

/** The record lasts until this process exits. */
export async function recordProxy(io: Io, target: Target, ports: Ports): Promise<void> {
  try {
    const path = await pathOf(io, target)
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 })
    writeFileSync(path, JSON.stringify({ pid: process.pid, ...ports }), { mode: 0o600 })
    process.once('exit', () => rmSync(path, { force: true }))
  } catch {
    // Ignore the failure, so that the proxy also works without a writable home folder.
  }
}

/** Returns the port of the running proxy or else the default, and the command that serves it. */
export async function proxyFor(
  io: Io,
  target: Target,
  service: ProxyService,
): Promise<{ readonly port: number; readonly command: Text }> {
  const port = (await recordedPort(io, target, service).catch(() => null)) ?? PROXY_PORTS[service]
  const flag = port === PROXY_PORTS[service] ? '' : ` --${service}-port ${port}`
  return { port, command: onCluster(`proxy${flag}`) }
}

/**
 * Returns null if the recorded process no longer exists, because a killed proxy leaves its record
 * behind. Rejects if there is no record.
 */
async function recordedPort(io: Io, target: Target, service: ProxyService): Promise<number | null> {
  const record: unknown = JSON.parse(readFileSync(await pathOf(io, target), 'utf8'))
  return isRecord(record) && processExists(record.pid) ? (record[service] ?? null) : null
}
