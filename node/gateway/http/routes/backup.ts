/**
 * Sends a backup of the whole state over HTTP, as one checksummed file. It is read in parts, only
 * as fast as the client takes them.
 */
import type { Service } from '../../../service.ts'
import { BACKUP_PART_BYTES } from '../../limits.ts'
import { completeBackup } from '../../requests/complete-backup.ts'
import type { Exchange } from '../wire/exchange.ts'

/** `GET /v1/snapshot`. */
export async function sendBackup(service: Service, exchange: Exchange): Promise<void> {
  const made = await completeBackup(exchange.call, service)
  const { clusterId, index, sizeBytes, checksum } = made.info
  const headers = {
    'content-type': 'application/octet-stream',
    'raft-cluster-id': clusterId,
    'raft-index': String(index),
    'raft-snapshot-sha256': checksum,
  }
  let offset = 0
  exchange.stream({
    headers,
    sizeBytes,
    next: (give) => {
      made.read(offset, BACKUP_PART_BYTES, (bytes) => {
        offset += bytes?.length ?? 0
        give(bytes)
      })
    },
    close: () => made.close(),
  })
}
