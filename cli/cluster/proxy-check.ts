/**
 * The `proxy` check of `doctor`. By default a node requires no token from local programs of its own
 * OS user. A reverse proxy that runs as that user therefore lets all its callers in, unless it adds
 * a header such as X-Forwarded-For.
 */

import { readdirSync, readFileSync, readlinkSync } from 'node:fs'
import { ownerOf } from '../../base/file-owner.ts'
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

/** Returns no check on systems other than Linux, because there every caller needs a token. */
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
  const text =
    'If it forwards to the node, give it a user of its own, or add this flag to the start or join line'
  return [check('proxy', 'warning', detail, step(text, '--require-token'))]
}

/**
 * Whether the node refuses its own user without a token. Returns false if that cannot be tested:
 * the node does not answer, or this process runs as another user, which always needs a token.
 */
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

/**
 * Lists the running proxies, without those that are the parent of another: the nginx master runs as
 * root and forwards nothing.
 */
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
    // The process has exited.
    return null
  }
}

/**
 * Whether the process is in another network namespace, and so cannot reach the node over loopback.
 * Returns false if the kernel hides that.
 */
function isInOtherNetwork(pid: number): boolean {
  try {
    return readlinkSync(`/proc/${pid}/ns/net`) !== readlinkSync('/proc/self/ns/net')
  } catch {
    return false
  }
}
