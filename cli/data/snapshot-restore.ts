/**
 * `raft-p2p snapshot restore <file>`: a data directory that begins a new cluster from a backup. The directory must be blank; the
 * file is verified before anything of it counts.
 */
import { createHash, randomBytes } from 'node:crypto'
import { LIMITS } from '../../node/options/config.ts'
import { newKeyPair } from '../../node/options/key-pair.ts'
import { importBackup } from '../../node/preview/import.ts'
import { isPreviewSnapshot } from '../../node/preview/snapshot.ts'
import { decodeConfigurationRecord } from '../../node/raft/configuration.ts'
import { loadSnapshot, type OldState } from '../../node/snapshots/reseed.ts'
import { isReseedOpen, reseed } from '../../node/snapshots/reseed-directory.ts'
import { AppliedState } from '../../node/state/applied-state.ts'
import { levelOfConfiguration, refuseNewerData } from '../../node/storage/data-level.ts'
import { dataRoot, foreignNames, holdsNode, takeDirectory } from '../../node/storage/directory.ts'
import { newIdentity, RESEEDING_FOLDER, readIdentity } from '../../node/storage/identity.ts'
import { nodeDisk } from '../../node/storage/node-disk.ts'
import { openSnapshots } from '../../node/storage/snapshot-folder.ts'
import {
  decodeSnapshotHeader,
  SNAPSHOT_HEADER_BYTES,
  snapshotHeaderBytes,
  snapshotVersion,
} from '../../node/storage/snapshot-format.ts'
import type { SnapshotOffer } from '../../node/storage/snapshots.ts'
import { promised, StorageError } from '../../node/storage/storage.ts'
import { CommandError, dataFlag, type Invocation, type Run, report, textFlag } from '../command.ts'
import { derive, topicHere } from '../connect/find-cluster.ts'
import { withNodeSettings } from '../connect/named-cluster.ts'
import { machineFor } from '../node/own-machine.ts'
import { confirmOnTerminal } from '../output/confirm.ts'

const CHUNK_BYTES = 1 << 20
/** The copy of the file while it is read. */
const COPY_FOLDER = 'restoring'

export const restore: Run = async (given) => {
  const invocation = withNodeSettings(given)
  const [file = ''] = invocation.args
  const offer = offerOf(file)
  const wanted = await wantedDirectory(invocation)
  // Checked before the lock is taken, because the lock would leave its folder in a directory that belongs to another program.
  if ('data' in wanted && !holdsNode(nodeDisk, wanted.data)) refuseForeign(wanted.data)
  const directory = await takeDirectory(nodeDisk, wanted)
  const { path, lock } = directory
  try {
    if (readIdentity(nodeDisk, path) !== null) {
      throw new CommandError(
        'not-empty',
        `there is a node in ${path} already`,
        'Name another directory with --data DIR, or archive what is there with: raft-p2p rejoin',
      )
    }
    if (isReseedOpen(nodeDisk, path)) {
      throw new CommandError(
        'not-empty',
        `an earlier restore was cut short in ${path}`,
        'End that one with: raft-p2p recover, or name another directory with --data DIR',
      )
    }
    refuseForeign(path)
    const old = await stateOf(invocation, path, file, offer).catch((error) => {
      const isDamaged = error instanceof StorageError && error.code === 'corrupt-snapshot'
      throw isDamaged ? damaged(`${file} is damaged, or not all of it is there`) : error
    })
    await confirmOnTerminal(invocation, [
      `${path} becomes the first node of a new cluster, with the data of cluster ${offer.clusterId} at index ${offer.index}.`,
      'What that cluster has written since is not in it, and the two never merge.',
    ])
    const name = textFlag(invocation, 'name')
    const identity = newIdentity({ makeKeyPair: newKeyPair })
    const made = await reseed(
      {
        disk: nodeDisk,
        directory: path,
        identity: name === null ? identity : { ...identity, name },
        clusterId: randomBytes(16).toString('hex'),
        urls: [],
        reason: `restored from cluster ${offer.clusterId} at index ${offer.index}`,
      },
      old,
    )
    const { clusterId } = made.record
    return report(invocation, { data: path, clusterId, index: made.start.index }, [
      `${path} now holds cluster ${clusterId}, restored from the backup.`,
      `Start it with: raft-p2p join <topic> ${dataFlag(path)}`,
      `On other machines: raft-p2p join <topic>.${clusterId}`,
    ])
  } finally {
    await lock.release()
  }
}

/** The restored data replaces folders of the same names, and with them perhaps the backup itself. */
function refuseForeign(path: string): void {
  const [name] = foreignNames(nodeDisk, path, [RESEEDING_FOLDER, COPY_FOLDER])
  if (name === undefined) return
  throw new CommandError(
    'not-empty',
    `${path} is not empty: there is ${name} in it`,
    'Name a directory with --data DIR that is empty or not there yet',
  )
}

async function wantedDirectory(
  invocation: Invocation,
): Promise<{ data: string } | { dataRoot: string; discoveryKey: string }> {
  const data = textFlag(invocation, 'data')
  // A mistyped topic is an error even when `--data` names the directory.
  const topic = await topicHere(invocation)
  if (data !== null) return { data }
  if (topic === null) {
    throw new CommandError(
      'usage',
      'name the directory with --data DIR, or the topic with --topic T',
    )
  }
  const { discoveryKey } = await derive(topic, invocation.io.env)
  return { dataRoot: dataRoot(), discoveryKey: Buffer.from(discoveryKey).toString('hex') }
}

/** Of the backup, not of a node. */
function damaged(message: string): CommandError {
  return new CommandError(
    'corrupt-snapshot',
    message,
    'Restore another backup: this one cannot be trusted',
  )
}

/** What the file says it is. Throws CommandError `corrupt-snapshot`, or `no-data` when there is none. */
function offerOf(file: string): SnapshotOffer {
  const stat = nodeDisk.stat(file)
  if (stat?.kind !== 'file') throw new CommandError('no-data', `there is no file ${file}`)
  const head = nodeDisk.readPart(file, 0, SNAPSHOT_HEADER_BYTES) ?? new Uint8Array(0)
  const version = snapshotVersion(head)
  if (typeof version === 'number') refuseNewerData(version, `The backup ${file}`)
  const length = snapshotHeaderBytes(head)
  const header =
    typeof length === 'string'
      ? length
      : decodeSnapshotHeader(nodeDisk.readPart(file, 0, length) ?? head)
  if (typeof header === 'string') {
    throw damaged(`${file} is no snapshot: ${header}`)
  }
  refuseNewerData(levelOfConfiguration(header.meta.configuration.payload), `The backup ${file}`)
  const hash = createHash('sha256')
  for (let at = 0; at < stat.sizeBytes; at += CHUNK_BYTES) {
    hash.update(nodeDisk.readPart(file, at, CHUNK_BYTES) ?? new Uint8Array(0))
  }
  const { clusterId, index, term } = header.meta
  return { clusterId, index, term, sizeBytes: stat.sizeBytes, checksum: hash.digest('hex') }
}

/** Through a copy in the directory, because only files of a snapshot folder are verified and loaded. */
async function stateOf(
  invocation: Invocation,
  path: string,
  file: string,
  offer: SnapshotOffer,
): Promise<OldState> {
  const folder = `${path}/${COPY_FOLDER}`
  nodeDisk.remove(folder)
  try {
    await copy(folder, file, offer)
    const snapshots = openSnapshots({ disk: nodeDisk, directory: folder })
    const info = snapshots.newest
    const record = info === null ? null : decodeConfigurationRecord(info.configuration.payload)
    if (info === null || record === null) {
      throw new StorageError('corrupt-snapshot', `${file} is no whole snapshot.`)
    }
    if (isPreviewSnapshot(nodeDisk, file)) {
      const machine = await machineFor(invocation, null, 'any-version')
      return await importBackup(snapshots, info, { machine, ...LIMITS })
    }
    const machine = await machineFor(invocation, record, 'any-version')
    const restorer = AppliedState.restorer({ machine, ...LIMITS })
    const applied = await loadSnapshot(snapshots, info, restorer)
    const settings = { ...record.settings, ...(machine.name && { machine: machine.name }) }
    const last = { term: info.term, index: info.index }
    return { applied, last, record: { ...record, settings } }
  } finally {
    nodeDisk.remove(folder)
  }
}

async function copy(folder: string, file: string, offer: SnapshotOffer): Promise<void> {
  const receiver = openSnapshots({ disk: nodeDisk, directory: folder }).receive(offer)
  for (let at = 0; at < offer.sizeBytes; at += CHUNK_BYTES) {
    const bytes = nodeDisk.readPart(file, at, CHUNK_BYTES) ?? new Uint8Array(0)
    await promised((done) => receiver.write(bytes, done))
  }
  await promised((done) => receiver.finish(done))
}
