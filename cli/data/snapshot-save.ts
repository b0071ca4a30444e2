/**
 * `raft-p2p snapshot save <file>`: saves the replicated state of the cluster as one checksummed
 * file, while writes continue. The file gets its final name only when it is complete and its
 * checksum matches. `-` is stdout.
 */

import { createHash } from 'node:crypto'
import { advice, onCluster } from '../../base/pure/advice.ts'
import { callAdmin } from '../../client/admin/call.ts'
import type { Client, Snapshot } from '../../client/client.ts'
import { findCluster } from '../../client/locate/find-cluster.ts'
import { RaftError } from '../../protocol/errors.ts'
import { CommandError, type Invocation, type Run, textFlag, UsageError, warn } from '../command.ts'
import { timeoutOf, withClientAt } from '../connect/with-client.ts'
import { isStdout, reportOutput, type Write, withOutput } from '../output/output-file.ts'
import { withProgress } from '../output/progress.ts'
import { needWholeOutput } from '../stdio.ts'

const STATUS_MS_MAX = 1000
const EXTENDED_MS = 30 * 60_000
const METADATA_ONLY = advice`This snapshot holds only the metadata of objects, such as files and databases. \`${onCluster('backup')}\` also holds their data.`

export const save: Run = async (invocation) => {
  const [file = ''] = invocation.args
  if (isStdout(file)) {
    if (invocation.io.stdout.isTTY === true) {
      throw new UsageError(
        'a snapshot is binary, and stdout is a terminal: redirect it, or name a file',
      )
    }
    needWholeOutput()
  }
  const target = await findCluster(invocation)
  const timeoutMs = timeoutOf(invocation)
  const isDefault = textFlag(invocation, 'timeout') === null
  const saved = await withOutput(invocation, file, (write) =>
    // A snapshot transfer is tied to its connection, so the client must not follow the leader to
    // another node.
    withClientAt(
      { ...target, role: 'admin', timeoutMs, followLeader: false, operator: true },
      async (client) =>
        saveWhole(invocation, client, await begin(client, timeoutMs, isDefault), write),
    ),
  )
  const { bytes, index, sha256 } = saved
  return reportOutput(invocation, file, { file, ...saved }, [
    `OK ${file}  (${bytes} bytes, index ${index}, sha256 ${sha256})`,
    ...(saved.lacksObjectData ? [METADATA_ONLY] : []),
  ])
}

async function saveWhole(invocation: Invocation, client: Client, snapshot: Snapshot, write: Write) {
  const hash = createHash('sha256')
  await transfer(invocation, snapshot, (piece) => {
    hash.update(piece)
    return write(piece)
  })
  const { clusterId, index, sizeBytes: bytes, checksum: sha256, lacks } = snapshot
  if (hash.digest('hex') !== sha256) throw brokenOff('its checksum does not match')
  if (lacks !== undefined) warn(invocation.io, `the snapshot lacks ${lacks}`)
  const lacksObjectData =
    lacks !== undefined || (await hasOtherBuckets(invocation, client, snapshot))
  return { bytes, sha256, clusterId, index, ...(lacksObjectData && { lacksObjectData }) }
}

/**
 * Whether the cluster has buckets whose data the file lacks. If the node stops answering now, the
 * snapshot is already saved, so that is only a warning.
 */
async function hasOtherBuckets(
  invocation: Invocation,
  client: Client,
  { hasAssets }: Snapshot,
): Promise<boolean> {
  try {
    const { buckets = 0 } = (await client.status()).objects ?? {}
    if (buckets > 0 && !hasAssets) await requireNoAssets(client)
    return buckets > (hasAssets ? 1 : 0)
  } catch (error) {
    if (!(error instanceof RaftError)) throw error
    warn(
      invocation.io,
      advice`the node did not say whether the cluster has buckets. ${METADATA_ONLY}`,
    )
    return false
  }
}

/** Throws if the node has left out assets without saying so, as one of 0.7.0 does. */
async function requireNoAssets(client: Client): Promise<void> {
  const { version } = await client.status()
  if (!/^0\.7\./.test(version)) return
  const buckets = await callAdmin(client, 'buckets.list', {})
  if (buckets.some(({ appPart, objects }) => appPart === 'assets' && objects !== 0))
    throw new CommandError(
      'unsupported',
      'this node is older than the command, so the snapshot would lack the assets of large sites',
      'Restart the node with this version, or save the snapshot with the command of its version',
    )
}

/**
 * Requests the snapshot. The timeout covers only the wait until it is ready; the transfer of the
 * bytes has no time limit. A node reads all assets in that time, so the default timeout is extended
 * if the node and its cluster are working.
 */
async function begin(client: Client, timeoutMs: number, mayExtend: boolean): Promise<Snapshot> {
  try {
    return await client.snapshot({ timeoutMs })
  } catch (error) {
    if ((error as { readonly code?: unknown }).code !== 'timeout') throw error
    const why = await whyNone(client, timeoutMs)
    if (why.code !== 'timeout' || !mayExtend) throw why
    return begin(client, EXTENDED_MS, false)
  }
}

/**
 * Explains a timeout. A snapshot needs a leader, because it must contain every write that was
 * acknowledged before it.
 */
async function whyNone(client: Client, timeoutMs: number): Promise<CommandError> {
  const status = await client.status({ timeoutMs: STATUS_MS_MAX }).catch(() => null)
  if (status === null) {
    return new CommandError(
      'unreachable',
      `the node does not answer: no answer in ${timeoutMs} ms, nor to a status request`,
      'Check that it runs and can be reached, or name another node with --connect URL',
    )
  }
  if (status.leaderId === null) {
    return new CommandError(
      'no-leader',
      `no node leads the cluster, as ${status.name} sees it: a snapshot needs a majority of the voters up and linked`,
    )
  }
  const what = `${status.name} has no snapshot ready within ${timeoutMs} ms`
  return new CommandError('timeout', what, 'A large state needs more time: --timeout 5m')
}

async function transfer(invocation: Invocation, snapshot: Snapshot, write: Write): Promise<void> {
  const task = { label: 'saving', unit: 'bytes', total: snapshot.sizeBytes } as const
  await withProgress(invocation, task, async (advance) => {
    for await (const chunk of chunksOf(snapshot)) {
      await write(chunk)
      advance(chunk.length)
    }
  })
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
  return new CommandError('unreachable', `the snapshot did not arrive as it was sent: ${why}`, hint)
}
