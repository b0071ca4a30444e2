/**
 * `raft-p2p snapshot save <file>`: the whole state of the cluster as one checksummed file, taken while writes go on. The file gets its
 * name only when all of it is there and its checksum fits.
 */
import { createHash } from 'node:crypto'
import { type FileHandle, open, rename, rm } from 'node:fs/promises'
import { dirname } from 'node:path'
import type { Client, Snapshot } from '../../client/client.ts'
import { CommandError, type Run, report } from '../command.ts'
import { findCluster } from '../connect/find-cluster.ts'
import { timeoutOf, withClientAt } from '../connect/with-client.ts'

const STATUS_MS_MAX = 1000

type Saved = Awaited<ReturnType<typeof write>>

export const save: Run = async (invocation) => {
  const [file = ''] = invocation.args
  const target = await findCluster(invocation)
  const timeoutMs = timeoutOf(invocation)
  const partial = `${file}.part`
  const orUnwritable = (error: unknown): never => {
    throw unwritable(file, error)
  }
  // Opened before the cluster is asked for a backup, because a backup without a place is useless. Another user of the folder may have
  // put a link to a file of this user there: it is removed, not followed.
  await rm(partial, { force: true }).catch(orUnwritable)
  const handle = await open(partial, 'wx', 0o600).catch(orUnwritable)
  let saved: Saved
  try {
    try {
      // The snapshot belongs to the connection, which therefore stays with its node.
      saved = await withClientAt(
        { ...target, role: 'admin', timeoutMs, followLeader: false, operator: true },
        async (client) => write(file, handle, await begin(client, timeoutMs)),
      )
    } finally {
      await handle.close()
    }
    await rename(partial, file).catch(orUnwritable)
  } catch (error) {
    await rm(partial, { force: true })
    throw error
  }
  const { bytes, index, sha256 } = saved
  return report(invocation, saved, [
    `OK ${file}  (${bytes} bytes, index ${index}, sha256 ${sha256})`,
  ])
}

/** The timeout is for the snapshot to be ready. The transfer of the bytes has no limit. */
async function begin(client: Client, timeoutMs: number): Promise<Snapshot> {
  try {
    return await client.snapshot({ timeoutMs })
  } catch (error) {
    if ((error as { readonly code?: unknown }).code !== 'timeout') throw error
    throw await whyNone(client, timeoutMs)
  }
}

/** Without a leader there is no backup: it must hold every write that was acknowledged before. */
async function whyNone(client: Client, timeoutMs: number): Promise<CommandError> {
  const status = await client.status({ timeoutMs: STATUS_MS_MAX }).catch(() => null)
  if (status === null) {
    return new CommandError('unreachable', `the node does not answer: no answer in ${timeoutMs} ms`)
  }
  if (status.leaderId === null) {
    return new CommandError('no-leader', `no node leads the cluster, as ${status.name} sees it`)
  }
  return new CommandError('timeout', `${status.name} has no snapshot ready within ${timeoutMs} ms`)
}

async function write(file: string, handle: FileHandle, snapshot: Snapshot) {
  const hash = createHash('sha256')
  let bytes = 0
  for await (const chunk of chunksOf(snapshot)) {
    hash.update(chunk)
    bytes += chunk.length
    // Unlike `write`, it goes on until all of it is written.
    await handle.writeFile(chunk).catch((error) => Promise.reject(unwritable(file, error)))
  }
  await handle.sync().catch((error) => Promise.reject(unwritable(file, error)))
  const sha256 = hash.digest('hex')
  if (sha256 !== snapshot.checksum) throw brokenOff('its checksum is another')
  const { clusterId, index } = snapshot
  return { file, bytes, sha256, clusterId, index }
}

async function* chunksOf({ chunks }: Snapshot): AsyncGenerator<Uint8Array> {
  try {
    for await (const chunk of chunks) yield chunk
  } catch (error) {
    throw brokenOff((error as Error).message)
  }
}

function brokenOff(why: string): CommandError {
  const hint = 'Nothing was saved: try again, or name another node with --connect URL'
  return new CommandError('unreachable', `the backup did not arrive as it was sent: ${why}`, hint)
}

function unwritable(file: string, error: unknown): CommandError {
  const { code, message } = error as { readonly code?: string; readonly message: string }
  const why: Readonly<Record<string, string>> = {
    ENOENT: `there is no folder ${dirname(file)}`,
    ENOTDIR: `${dirname(file)} is no folder`,
    EISDIR: 'it is a folder',
    EACCES: 'permission denied',
    EROFS: 'the file system is read-only',
    ENOSPC: 'the disk is full',
  }
  const reason = (code === undefined ? undefined : why[code]) ?? message
  return new CommandError('unwritable', `${file} cannot be written: ${reason}`)
}
