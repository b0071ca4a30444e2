/**
 * Lets the host and commands read and write whole files in a function's bucket, over the client
 * protocol. A connection has one transfer at a time, so the transfers of one client take turns.
 */

import { type Client, TIMEOUT_MS_DEFAULT } from '../../client/client.ts'
import { askFiles } from '../../client/file-requests.ts'
import { Download } from '../../client/files/download.ts'
import { listPages } from '../../client/files/requests.ts'
import { sourceOf } from '../../client/files/sources.ts'
import { upload } from '../../client/files/upload.ts'
import type { FileInfo } from '../../protocol/objects.ts'

export type Path = Readonly<Record<'bucket' | 'key', string>>

/**
 * After a failure the host decides anew what to write, so a failed transfer is not retried here.
 */
const LIMITS = { attemptsMax: 1 }

const lastTransfers = new WeakMap<Client, Promise<unknown>>()

export function getFile(client: Client, path: Path, stallMs = TIMEOUT_MS_DEFAULT): Promise<Buffer> {
  return inTurn(client, async () => {
    const open = async (start: number) => (await askFiles(client, 'open', { ...path, start })).head
    const download = new Download(client, {
      ...LIMITS,
      stallMs,
      path,
      info: await open(0),
      reopen: open,
    })
    const pieces: Uint8Array[] = []
    await download.writeTo((piece) => pieces.push(piece))
    return Buffer.concat(pieces)
  })
}

/** Returns null if there is no such object or bucket. */
export function findFile(client: Client, path: Path): Promise<Buffer | null> {
  return getFile(client, path).catch((error) => {
    if (error?.code !== 'not-found') throw error
    return null
  })
}

export function putFile(
  client: Client,
  path: Path,
  bytes: Uint8Array,
  stallMs = TIMEOUT_MS_DEFAULT,
): Promise<void> {
  return inTurn(client, async () => {
    const begin = (size: number | null) =>
      askFiles(client, 'create', { ...path, size, mediaType: '' })
    await upload(client, { ...LIMITS, stallMs, source: sourceOf(bytes), begin })
  })
}

/** Lists all objects whose keys begin with the path's key. */
export async function listFiles(client: Client, { bucket, key }: Path): Promise<FileInfo[]> {
  const all: FileInfo[] = []
  const pages = listPages(async (page) => (await askFiles(client, 'list', page)).head, {
    bucket,
    prefix: key,
  })
  for await (const { files } of pages) all.push(...files)
  return all
}

function inTurn<T>(client: Client, transfer: () => Promise<T>): Promise<T> {
  const result = (lastTransfers.get(client) ?? Promise.resolve()).then(transfer)
  const forget = (): void => {}
  lastTransfers.set(client, result.then(forget, forget))
  return result
}
