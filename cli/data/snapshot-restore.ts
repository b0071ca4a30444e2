/**
 * `raft-p2p snapshot restore <file>`: creates a data directory for a new cluster from a snapshot
 * file. The directory must be empty, and the file is verified before any of it is used. `-` is
 * stdin.
 */
import { randomBytes } from 'node:crypto'
import { hostname } from 'node:os'
import {
  dataRoot,
  foreignNames,
  holdsNode,
  readTopic,
  takeDirectory,
} from '../../directory/directory.ts'
import { OBJECTS_FOLDER, RESEEDING_FOLDER } from '../../directory/file-names.ts'
import { formerTopics, setFormerTopics } from '../../directory/former-topics.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { StorageError } from '../../directory/storage-error.ts'
import { derive, topicHere } from '../../locate/find-cluster.ts'
import { withNodeSettings } from '../../locate/named-cluster.ts'
import { importBackup } from '../../node/preview/import.ts'
import { isPreviewSnapshot } from '../../node/preview/snapshot.ts'
import { decodeConfigurationRecord } from '../../node/raft/configuration.ts'
import { loadSnapshot, type OldState } from '../../node/snapshots/reseed.ts'
import { isReseedOpen, reseed } from '../../node/snapshots/reseed-directory.ts'
import { AppliedState } from '../../node/state/applied-state.ts'
import { newIdentity, readIdentity } from '../../node/storage/identity.ts'
import { openSnapshots } from '../../node/storage/snapshots/snapshot-folder.ts'
import { LIMITS } from '../../options/config.ts'
import { newKeyPair } from '../../options/key-pair.ts'
import { parseTopic } from '../../options/topic.ts'
import { CommandError, dataFlag, type Invocation, type Run, report, textFlag } from '../command.ts'
import { machineFor } from '../node/own-machine.ts'
import { confirmOnTerminal } from '../output/confirm.ts'
import { withProgress } from '../output/progress.ts'
import { atAnyEnd } from '../signals.ts'
import {
  type BackupFile,
  copyBackup,
  countingDisk,
  damaged,
  readBackup,
  receiveBackup,
} from './backup-file.ts'
import { hasObjects, heldCollection } from './held-collection.ts'
import { type InputStream, inputStream } from './input-stream.ts'
import { AFTER_ROTATION } from './local-data.ts'
import { floorOf, warnOfClock } from './new-revisions.ts'

/** The temporary folder that holds a copy of the snapshot during the restore. */
const COPY_FOLDER = 'restoring'

/** Where the snapshot comes from, and what comes with it. */
export interface RestoreSource {
  readonly snapshot: InputStream | BackupFile
  /**
   * Adds to the state and to the directory before they become a node. Returns lines for the user.
   */
  readonly complete?: (old: OldState, path: string) => Promise<readonly string[]>
}

export const restore: Run = (given) =>
  restoreFrom(given, async (invocation) => {
    const [file = ''] = invocation.args
    return { snapshot: inputStream(invocation.io, file) ?? (await readBackup(invocation, file)) }
  })

export async function restoreFrom(
  given: Invocation,
  open: (invocation: Invocation) => Promise<RestoreSource>,
): Promise<number> {
  const invocation = withNodeSettings(given)
  const wanted = await wantedDirectory(invocation)
  const floor = floorOf(invocation)
  const { snapshot: source, complete } = await open(invocation)
  // Check before locking: taking the lock would leave a lock folder in a directory that may belong
  // to another program.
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
        'Finish it with: raft-p2p recover, or name another directory with --data DIR',
      )
    }
    refuseForeign(path)
    const { old, offer } = await load(invocation, source, `${path}/${COPY_FOLDER}`)
    await confirmOnTerminal(invocation, [
      `${path} becomes the first node of a new cluster, with the data of cluster ${offer.clusterId} at index ${offer.index}.`,
      'What that cluster has written since is not in it, and the two never merge.',
    ])
    const ownLines = await complete?.(old, path)
    const name = textFlag(invocation, 'name')
    const identity = newIdentity({ makeKeyPair: newKeyPair, host: hostname() })
    const parts = {
      disk: nodeDisk,
      directory: path,
      identity: name === null ? identity : { ...identity, name },
      clusterId: randomBytes(16).toString('hex'),
      urls: [],
      reason: `restored from cluster ${offer.clusterId} at index ${offer.index}`,
      floor: floor(),
    }
    await keepTopics(invocation, path)
    const task = { label: 'writing the data directory', unit: 'bytes', total: null } as const
    const made = await withProgress(invocation, task, () => reseed(parts, old))
    warnOfClock(invocation, made)
    const { clusterId } = made.record
    const held = heldCollection(hasObjects(old))
    return report(invocation, { data: path, clusterId, index: made.start.index, ...held.fields }, [
      `${path} now holds cluster ${clusterId}, restored from the ${complete === undefined ? 'snapshot' : 'backup'}.`,
      `Start it with: raft-p2p join <topic> ${dataFlag(path)}`,
      `On other machines: raft-p2p join <topic>.${clusterId}`,
      AFTER_ROTATION,
      'A machine with old data keeps its directory, and first runs: raft-p2p rejoin',
      ...(ownLines ?? held.lines),
    ])
  } finally {
    await lock.release()
  }
}

/**
 * Refuses a directory with unrelated files. The restore replaces subfolders such as `snapshots`,
 * where the user may have stored the snapshot itself. The chunks of objects may be there, because
 * the snapshot lacks them.
 */
function refuseForeign(path: string): void {
  const [name] = foreignNames(nodeDisk, path, [RESEEDING_FOLDER, COPY_FOLDER, OBJECTS_FOLDER])
  if (name === undefined) return
  throw new CommandError(
    'not-empty',
    `${path} is not empty: there is ${name} in it`,
    'Name a directory with --data DIR that is empty or does not exist yet',
  )
}

/**
 * The node may start under a new topic, and then needs the old one for the secrets of functions.
 * That is the directory's, or the one that the command names.
 */
async function keepTopics(invocation: Invocation, path: string): Promise<void> {
  const named = await topicHere(invocation)
  const known = [readTopic(nodeDisk, path), named && parseTopic(named).text]
  const topics = [...formerTopics(nodeDisk, path), ...known.filter((one) => one !== null)]
  setFormerTopics(nodeDisk, path, topics)
}

async function wantedDirectory(
  invocation: Invocation,
): Promise<{ data: string } | { dataRoot: string; discoveryKey: string }> {
  const data = textFlag(invocation, 'data')
  // Read the topic first, so that a malformed one is an error even when `--data` names the
  // directory.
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

/**
 * Loads the state from the snapshot, using `folder` as temporary space and removing it afterwards.
 */
async function load(invocation: Invocation, source: InputStream | BackupFile, folder: string) {
  nodeDisk.remove(folder)
  const removeFolder = atAnyEnd(() => nodeDisk.remove(folder))
  try {
    nodeDisk.makeDirectory(folder)
    const backup =
      'offer' in source ? source : await receiveBackup(invocation, source, `${folder}/received`)
    return { old: await stateOf(invocation, backup, `${folder}/copy`), offer: backup.offer }
  } catch (error) {
    const isDamaged = error instanceof StorageError && error.code === 'corrupt-snapshot'
    throw isDamaged ? damaged(`${source.name} is damaged, or not all of it is there`) : error
  } finally {
    removeFolder()
  }
}

async function stateOf(
  invocation: Invocation,
  backup: BackupFile,
  directory: string,
): Promise<OldState> {
  await copyBackup(invocation, backup, directory)
  const info = openSnapshots({ disk: nodeDisk, directory }).newest
  const record = info === null ? null : decodeConfigurationRecord(info.configuration.payload)
  if (info === null || record === null) {
    throw new StorageError('corrupt-snapshot', `${backup.name} is not a complete snapshot.`)
  }
  const isPreview = isPreviewSnapshot(nodeDisk, backup.path)
  const machine = await machineFor(invocation, isPreview ? null : record, 'any-version')
  const task = { label: 'loading', unit: 'bytes', total: backup.offer.sizeBytes } as const
  return withProgress(invocation, task, async (advance) => {
    const snapshots = openSnapshots({ disk: countingDisk(advance), directory })
    if (isPreview) return importBackup(snapshots, info, { machine, ...LIMITS })
    const restorer = AppliedState.restorer({ machine, ...LIMITS })
    const applied = await loadSnapshot(snapshots, info, restorer)
    const settings = { ...record.settings, ...(machine.name && { machine: machine.name }) }
    const last = { term: info.term, index: info.index }
    return { applied, last, record: { ...record, settings } }
  })
}
