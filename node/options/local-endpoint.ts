/**
 * What a node leaves for the commands of its own user: its address and the admin token in its data directory (0600), and, for a
 * directory that `--data` named, a record of where that is. A failure here must never prevent the start of the node.
 */
import { isWildcard, LOOPBACK, urlOf } from '../../discovery/addresses.ts'
import { type DataDirectory, dataRoot, type Endpoint, writeEndpoint } from '../storage/directory.ts'
import type { IdentityRecord } from '../storage/identity.ts'
import { recordDirectory } from '../storage/local-nodes.ts'
import { nodeDisk } from '../storage/node-disk.ts'
import type { Log } from './log.ts'
import { ownPidNamespace } from './pid-namespace.ts'

export interface LocalEndpoint extends Omit<Endpoint, 'url' | 'pid'> {
  readonly listener: { readonly host: string; readonly port: number }
  /** Hex. */
  readonly discoveryKey: string
  readonly log: Log
}

export function leaveEndpoint({ path, slot }: DataDirectory, left: LocalEndpoint): void {
  const { listener, discoveryKey, log, ...endpoint } = left
  const host = isWildcard(listener.host) ? LOOPBACK : listener.host
  const scheme = endpoint.fingerprint === undefined ? 'ws' : 'wss'
  const url = urlOf({ host, port: listener.port }, scheme)
  const pidNamespace = ownPidNamespace()
  writeEndpoint(nodeDisk, path, {
    url,
    pid: process.pid,
    ...(pidNamespace && { pidNamespace }),
    ...endpoint,
  })
  if (slot !== null) return
  try {
    recordDirectory(nodeDisk, dataRoot(), { path, discoveryKey })
  } catch (error) {
    // A service may have no home folder, or one that it cannot write.
    const detail = `commands find this node only with --data ${path}`
    log('info', 'node.not-recorded', { detail, reason: (error as Error).message })
  }
}

/** The port of this node's last address that the members know. Null when they know none. */
export function lastPort({ members, publicKey, storageId }: IdentityRecord): number | null {
  const self = members.find(
    (member) => member.nodeKey === publicKey && member.storageId === storageId,
  )
  const [url] = self?.urls ?? []
  const port = url === undefined ? Number.NaN : Number(new URL(url).port)
  return Number.isSafeInteger(port) && port > 0 ? port : null
}
