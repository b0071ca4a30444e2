/**
 * The real programs that judge the etcd API, and the clusters they run against. `.ci/run` puts them
 * on the PATH.
 */

import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import * as assert from 'uvu/assert'
import { freePort } from '../../support/free-port.ts'
import { AUTHORITY, LOCAL_CERTIFICATE } from '../../support/network/certificate.ts'
import {
  eventually,
  http,
  type NodeOptions,
  NodeProcess,
  Running,
  raft,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { leading } from '../../support/process/leading.ts'

/** False after printing the reason for a skip. */
export function areInstalled(...programs: readonly string[]): boolean {
  const missing = programs.find(
    (name) => spawnSync('sh', ['-c', `command -v ${name}`]).status !== 0,
  )
  if (missing !== undefined) console.log(`SKIP ${missing} is not installed here`)
  return missing === undefined
}

/**
 * A real etcd of one member. It serves clients at the returned URL without TLS, and at `moreUrls`.
 */
export async function startEtcd(
  more: readonly string[] = [],
  moreUrls: readonly string[] = [],
): Promise<{ url: string; running: Running }> {
  const url = `http://127.0.0.1:${await freePort()}`
  const peer = `http://127.0.0.1:${await freePort()}`
  const flags = {
    ...{
      'data-dir': temporaryDirectory(),
      'log-level': 'error',
      'initial-cluster': `default=${peer}`,
    },
    ...{ 'listen-client-urls': [url, ...moreUrls], 'advertise-client-urls': url },
    ...{ 'listen-peer-urls': peer, 'initial-advertise-peer-urls': peer },
  }
  const args = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`)
  const running = new Running({ command: ['etcd', ...args, ...more] })
  await eventually(
    () => running.tail(),
    async () => (await http(url, '/health')).status === 200,
  )
  return { url, running }
}

/**
 * Three nodes that keep their ports when they restart, since etcd's clients have a fixed list of
 * endpoints.
 */
export async function startEndpoints(
  options: NodeOptions = {},
): Promise<{ nodes: NodeProcess[]; urls: string[] }> {
  const env = { RAFT_P2P_DATA_ROOT: temporaryDirectory() }
  const nodes: NodeProcess[] = []
  for (let count = 0; count < 3; count++) {
    nodes.push(new NodeProcess({ ...options, env, listen: `127.0.0.1:${await freePort()}` }))
    // A restarted node takes the first free slot under the data root, which must be its own.
    await nodes.at(-1)?.url()
  }
  await leading(nodes)
  return { nodes, urls: await Promise.all(nodes.map((node) => node.url())) }
}

export function fileWith(text: string, name = 'file'): string {
  const path = join(temporaryDirectory(), name)
  writeFileSync(path, text)
  return path
}

/** Adds the user that LOCAL_CERTIFICATE names, with the grant of docs/guide/etcd.md. */
export async function addCertificateUser({
  options: { data, env = {} },
}: NodeProcess): Promise<void> {
  const line = [
    'user',
    'add',
    'localhost',
    '--write-range',
    '..',
    ...(data ? ['--data', data] : []),
  ]
  const { code, stderr } = await raft(line, { env })
  assert.is(code, 0, stderr)
}

/** Of `join`. LOCAL_CERTIFICATE serves as a client's certificate too. */
export function tlsFlags(): string[] {
  const { cert, key } = LOCAL_CERTIFICATE
  return [
    '--tls-cert',
    fileWith(cert),
    '--tls-key',
    fileWith(key),
    '--tls-client-ca',
    fileWith(AUTHORITY),
  ]
}

/** Runs a program to its end. */
export async function run(
  command: readonly string[],
  input = '',
): Promise<{ code: number | null; stdout: string; stderr: string }> {
  const running = new Running({ command, stdin: true })
  running.child.stdin?.on('error', () => {}).end(input)
  const { code } = await running.ended()
  return { code, stdout: running.stdout, stderr: running.stderr }
}

/** Its output; throws if it fails. */
export async function succeed(command: readonly string[], input = ''): Promise<string> {
  const { code, stdout, stderr } = await run(command, input)
  if (code !== 0) throw new Error(`${command.join(' ')}: exit ${code}\n${stdout}${stderr}`)
  return stdout
}

export function prints(running: Running, pattern: RegExp): Promise<RegExpExecArray> {
  return eventually(
    () => `${pattern} in\n${running.tail()}`,
    () => pattern.exec(running.stdout) ?? false,
  )
}
