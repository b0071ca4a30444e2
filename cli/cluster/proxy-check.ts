/**
 * The check `proxy` of `doctor`. A node asks no token of its own user's programs. So a proxy of that user lets all its callers in, unless
 * it marks their requests.
 */
import { readdirSync, readFileSync, readlinkSync, statSync } from 'node:fs'
import { step } from '../../diagnosis/diagnosis.ts'
import type { NodeDirectory } from '../../directory/directory.ts'
import { RaftError } from '../../protocol/errors.ts'
import { openNode } from '../connect/with-client.ts'
import { type Check, check } from './machine-checks.ts'

const PROXIES = /^(nginx|openresty|caddy|haproxy|traefik|envoy|apache2|httpd|socat|stunnel4?)$/
const RISK =
  'a proxy of that user that adds no X-Forwarded-For lets every caller read and write without a token, ' +
  'as nginx 1.29.7 and later do by default'

interface Proxy {
  readonly name: string
  readonly pid: number
  readonly parent: number
  readonly uid: number
}

/** None on other systems than Linux, where every caller needs a token. */
export async function checkProxies(
  nodes: readonly NodeDirectory[],
  timeoutMs: number,
): Promise<Check[]> {
  if (process.platform !== 'linux') return []
  const demands = await Promise.all(nodes.map((node) => demandsToken(node, timeoutMs)))
  const open = nodes.filter((_, at) => !demands[at])
  if (nodes.length > 0 && open.length === 0) {
    return [check('proxy', 'ok', 'every caller needs a token')]
  }
  const uids = open.length === 0 ? [process.geteuid?.()] : open.map(({ path }) => ownerOf(path))
  const found = runningProxies().find(({ uid }) => uids.includes(uid))
  if (found === undefined) return [check('proxy', 'ok', `none runs as the node's user; ${RISK}`)]
  const detail = `${found.name} (pid ${found.pid}) runs as the node's user; ${RISK}`
  const text = 'If it forwards to the node, give it a user of its own, or start the node with'
  return [check('proxy', 'warning', detail, step(text, 'raft-p2p join <topic> --require-token'))]
}

/** False also when it cannot be told: a node asks other users for a token in any case. */
async function demandsToken(node: NodeDirectory, timeoutMs: number): Promise<boolean> {
  if (node.endpoint === null || ownerOf(node.path) !== process.geteuid?.()) return false
  const { adminToken: _, ...endpoint } = node.endpoint
  try {
    const client = await openNode({ ...node, endpoint }, timeoutMs)
    client.close()
    return false
  } catch (error) {
    return error instanceof RaftError && error.code === 'unauthorised'
  }
}

function ownerOf(path: string): number | undefined {
  return statSync(path, { throwIfNoEntry: false })?.uid
}

/** Workers only: the master of nginx runs as root, and forwards nothing. */
function runningProxies(): Proxy[] {
  const pids = readdirSync('/proc').filter((name) => /^\d+$/.test(name))
  const all = pids.flatMap((pid) => proxyOf(Number(pid)) ?? [])
  return all.filter(({ pid }) => !all.some(({ parent }) => parent === pid))
}

function proxyOf(pid: number): Proxy | null {
  try {
    const status = readFileSync(`/proc/${pid}/status`, 'latin1')
    const [, name = '', parent, uid] =
      /^Name:\t(\S+).*\nPPid:\t(\d+).*\nUid:\t\d+\t(\d+)/s.exec(status) ?? []
    if (!PROXIES.test(name) || isInOtherNetwork(pid)) return null
    return { name, pid, parent: Number(parent), uid: Number(uid) }
  } catch {
    // It has ended.
    return null
  }
}

/** It cannot reach the node over loopback. The kernel hides the namespace of some processes. */
function isInOtherNetwork(pid: number): boolean {
  try {
    return readlinkSync(`/proc/${pid}/ns/net`) !== readlinkSync('/proc/self/ns/net')
  } catch {
    return false
  }
}
