/**
 * Sends a backup of the whole state over HTTP, as one checksummed file. It is read in parts, only
 * as fast as the client takes them.
 */
import type { ErrorBody } from '../../../../protocol/protocol.ts'
import type { Backup, Service } from '../../../service.ts'
import { BACKUP_PART_BYTES } from '../../limits.ts'
import { Refusal } from '../../requests/refusal.ts'
import type { Exchange } from '../wire/exchange.ts'

/** `GET /v1/snapshot`. */
export async function sendBackup(service: Service, exchange: Exchange): Promise<void> {
  const made = await exchange.call.ask<Backup | ErrorBody>('read', (answer) =>
    service.backup(answer),
  )
  if ('code' in made) throw new Refusal(made)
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
