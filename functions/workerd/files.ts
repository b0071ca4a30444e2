/**
 * Reads and writes whole objects over the client protocol. A connection has one transfer at a time,
 * so those of one client take turns.
 */
import { hash } from 'node:crypto'
import type { Client } from '../../client/client.ts'
import { askFiles } from '../../client/file-requests.ts'
import { FILE_PIECE_BYTES, type FileInfo } from '../../protocol/objects.ts'

export type Path = Readonly<Record<'bucket' | 'key', string>>

const lastTransfers = new WeakMap<Client, Promise<unknown>>()

export function getFile(client: Client, path: Path): Promise<Buffer> {
  return inTurn(client, async () => {
    await askFiles(client, 'open', path)
    for (const pieces: Uint8Array[] = []; ; ) {
      const { body } = await askFiles(client, 'read', {})
      if (body.length === 0) return Buffer.concat(pieces)
      pieces.push(new Uint8Array(body))
    }
  })
}

/** Returns null if there is no such object or bucket. */
export function findFile(client: Client, path: Path): Promise<Buffer | null> {
  return getFile(client, path).catch((error) => {
    if (error?.code !== 'not-found') throw error
    return null
  })
}

export function putFile(client: Client, path: Path, bytes: Uint8Array): Promise<void> {
  return inTurn(client, async () => {
    await askFiles(client, 'create', { ...path, size: bytes.length, mediaType: '' })
    for (let at = 0; at < bytes.length; at += FILE_PIECE_BYTES) {
      await askFiles(client, 'write', {}, { body: bytes.subarray(at, at + FILE_PIECE_BYTES) })
    }
    await askFiles(client, 'commit', { md5: hash('md5', bytes) })
  })
}

/** Lists all objects whose keys begin with the path's key. */
export async function listFiles(client: Client, { bucket, key }: Path): Promise<FileInfo[]> {
  const all: FileInfo[] = []
  for (let after = ''; ; ) {
    const { head } = await askFiles(client, 'list', { bucket, prefix: key, delimiter: '', after })
    all.push(...head.files)
    if (head.next === null) return all
    after = head.next
  }
}

function inTurn<T>(client: Client, transfer: () => Promise<T>): Promise<T> {
  const result = (lastTransfers.get(client) ?? Promise.resolve()).then(transfer)
  const forget = (): void => {}
  lastTransfers.set(client, result.then(forget, forget))
  return result
}
