/**
 * Writes the files by which commands of the same user find a node. Its address and the admin token
 * go into its data directory (0600). If `--data` named that directory, its path is also recorded
 * under `dataRoot()`. A failure here must never end the node.
 */

import {
  type DataDirectory,
  dataRoot,
  type Endpoint,
  holdsDrill,
  writeEndpoint,
} from '../../directory/directory.ts'
import { recordDirectory } from '../../directory/local-nodes.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { ownPidNamespace } from '../../directory/pid-namespace.ts'
import { StorageError } from '../../directory/storage-error.ts'
import { isWildcard, LOOPBACK, urlOf } from '../../discovery/addresses.ts'
import type { Log } from '../../options/log.ts'
import type { SideFiles } from '../runtime/side-files.ts'
import type { IdentityRecord } from '../storage/identity.ts'

export interface LocalEndpoint extends Omit<Endpoint, 'url' | 'pid' | 'lock'> {
  readonly listener: { readonly host: string; readonly port: number }
  /** The discovery key of the topic, in hex. */
  readonly discoveryKey: string
  readonly log: Log
  readonly sideFiles: Pick<SideFiles, 'write'>
}

export function leaveEndpoint({ path, slot, lock }: DataDirectory, left: LocalEndpoint): void {
  const { listener, discoveryKey, log, sideFiles, ...endpoint } = left
  const host = isWildcard(listener.host) ? LOOPBACK : listener.host
  const scheme = endpoint.fingerprint === undefined ? 'ws' : 'wss'
  const url = urlOf({ host, port: listener.port }, scheme)
  const pidNamespace = ownPidNamespace()
  const own = {
    url,
    pid: process.pid,
    lock: lock.name,
    ...(pidNamespace && { pidNamespace }),
    ...endpoint,
  }
  sideFiles.write('endpoint.json', () => writeEndpoint(nodeDisk, path, own))
  // Commands without --data must go on finding the real cluster, and never a trial copy beside it
  // that `backup restore --drill` has made.
  if (slot !== null || holdsDrill(nodeDisk, path)) return
  const record = (): void => {
    try {
      recordDirectory(nodeDisk, dataRoot(), { path, discoveryKey })
    } catch (error) {
      if (error instanceof StorageError && error.code === 'disk-full') throw error
      // A service may have no home folder, or one that it cannot write.
      const detail = `commands find this node only with --data ${path}`
      log('info', 'node.not-recorded', { detail, reason: (error as Error).message })
    }
  }
  sideFiles.write('the record of the data directory', record, { isElsewhere: true })
}

/**
 * Returns the port of this node's address in the last known configuration, or null when it has
 * none.
 */
export function lastPort({ members, publicKey, storageId }: IdentityRecord): number | null {
  const self = members.find(
    (member) => member.nodeKey === publicKey && member.storageId === storageId,
  )
  const [url] = self?.urls ?? []
  const port = url === undefined ? Number.NaN : Number(new URL(url).port)
  return Number.isSafeInteger(port) && port > 0 ? port : null
}
