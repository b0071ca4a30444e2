/**
 * `raft-p2p snapshot restore <file>`: creates a data directory for a new cluster from a snapshot
 * file. The directory must be empty, and the file is verified before any of it is used. `-` is
 * stdin.
 */

import { hostname } from 'node:os'
import { hasObjects, heldCollection } from '../../backup/new-cluster/held-collection.ts'
import {
  randomId,
  withFormerLayout,
  withInvitation,
  withNotes,
  withoutInvitations,
} from '../../backup/new-cluster/inheritance.ts'
import type { Text } from '../../base/pure/advice.ts'
import { withNodeSettings } from '../../client/locate/named-cluster.ts'
import { archive, holdsNode, takeDirectory } from '../../directory/directory.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { StorageError } from '../../directory/storage-error.ts'
import { INSTANCES_PREFIX } from '../../functions/workerd/cluster/registry.ts'
import { copyId, successorId } from '../../node/founding/succession.ts'
import { importBackup } from '../../node/preview/import.ts'
import { isPreviewSnapshot } from '../../node/preview/snapshot.ts'
import { decodeConfigurationRecord } from '../../node/raft/configuration.ts'
import { loadSnapshot, type OldState } from '../../node/snapshots/reseed.ts'
import { reseed } from '../../node/snapshots/reseed-directory.ts'
import { AppliedState } from '../../node/state/applied-state.ts'
import { updateStore } from '../../node/state/catalog/rows.ts'
import { newIdentity } from '../../node/storage/identity.ts'
import { openSnapshots } from '../../node/storage/snapshots/snapshot-folder.ts'
import { LIMITS } from '../../options/config.ts'
import { newKeyPair } from '../../options/key-pair.ts'
import { DRILL_NOTE } from '../../protocol/notes.ts'
import { EXIT, type Invocation, type Run, report, switchFlag, textFlag } from '../command.ts'
import { machineFor } from '../node/own-machine.ts'
import { confirmOnTerminal, reportsDryRun } from '../output/confirm.ts'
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
import {
  COPY_FOLDER,
  type Destination,
  destinationOf,
  requireEmpty,
  settle,
  startLines,
} from './destination.ts'
import { type InputStream, inputStream } from './input-stream.ts'
import { checkMemory } from './memory-check.ts'
import { floorOf, warnOfClock } from './new-revisions.ts'
import { requireTopicOfApps } from './snapshot-apps.ts'
import { restoreAssets } from './snapshot-assets.ts'

/** Where the snapshot comes from, and what comes with it. */
export interface RestoreSource {
  readonly snapshot: InputStream | BackupFile
  /** Further sentences for `--dry-run` and for the confirmation prompt. */
  readonly what?: readonly Text[]
  /** Further fields for `--json`. */
  readonly fields?: object
  /** Lets `backup restore` change the state and add files, before the node is created. */
  readonly complete?: (
    old: OldState,
    made: Readonly<Record<'path' | 'clusterId', string>>,
  ) => Promise<Completed>
}

export interface Completed {
  readonly state: OldState
  readonly resumesCollection: boolean
  readonly lines: readonly Text[]
}

export const restore: Run = (given) =>
  restoreFrom(given, async (invocation) => {
    const [file = ''] = invocation.args
    return { snapshot: inputStream(invocation.io, file) ?? (await readBackup(invocation, file)) }
  })

export async function restoreFrom(
  given: Invocation,
  open: (invocation: Invocation, destination: Destination) => Promise<RestoreSource>,
): Promise<number> {
  const invocation = withNodeSettings(given)
  const destination = await destinationOf(given)
  const { path, isDrill } = destination
  const floor = floorOf(invocation)
  const { snapshot: source, complete, what = [], fields } = await open(invocation, destination)
  const planFor = (offer: BackupFile['offer'] | null): Text[] => [
    `${path} becomes the first node of a new cluster, with the data of ${offer ? `cluster ${offer.clusterId} at index ${offer.index}` : source.name}.`,
    'What the old cluster has written since is not in it, and the two never merge.',
    ...what,
  ]
  // Check before locking: taking the lock would leave a lock folder in a directory that may belong
  // to another program.
  if (!holdsNode(nodeDisk, path) || switchFlag(invocation, 'dry-run')) requireEmpty(path)
  const plan = {
    what: planFor('offer' in source ? source.offer : null),
    value: { data: path, ...fields },
  }
  if (reportsDryRun(invocation, plan)) return EXIT.ok
  const { lock, left } = await takeDirectory(nodeDisk, { data: path })
  let removeCopies = (): void => {}
  try {
    if (left && destination.isSlot) archive(nodeDisk, path)
    requireEmpty(path)
    const folder = `${path}/${COPY_FOLDER}`
    removeCopies = atAnyEnd(() => nodeDisk.remove(folder))
    const { old, file } = await load(invocation, source, folder)
    const { offer } = file
    // A backup brings the admin token that opens its apps.
    if (!complete) await requireTopicOfApps(invocation, old, destination)
    await confirmOnTerminal(invocation, planFor(offer))
    // `backup restore` passes the function `complete`, which writes all chunks, including those of
    // the assets.
    const assets = complete ? [] : await restoreAssets(invocation, file, old, destination)
    removeCopies()
    // A drill (a test restore of a backup) gets an id that is unrelated to the old one, so that an
    // invitation of the production cluster can never lead to the drill.
    const next = isDrill ? randomId() : successorId(offer.clusterId, randomId())
    const clusterId = destination.invites ? next : copyId(next)
    const completed = await complete?.(old, { path, clusterId })
    // The old cluster's instances would keep their Durable Objects until their leases expire. None
    // of them runs in this cluster, so the first call may take those objects over.
    old.applied.changes?.endLeasesUnder?.(Buffer.from(INSTANCES_PREFIX))
    const marked = withNotes(withoutInvitations(completed?.state ?? old), {
      [DRILL_NOTE]: isDrill || null,
    })
    const [placed, layout] = isDrill ? [marked, []] : withFormerLayout(marked)
    const [state, key] = destination.invites ? withInvitation(placed) : [placed, null]
    const name = textFlag(invocation, 'name')
    const identity = newIdentity({ makeKeyPair: newKeyPair, host: hostname() })
    const catalog = old.applied.changes?.catalog
    const isHeld = !completed?.resumesCollection
    const parts = {
      disk: nodeDisk,
      directory: path,
      identity: name === null ? identity : { ...identity, name },
      clusterId,
      urls: [],
      reason: `restored from cluster ${offer.clusterId} at index ${offer.index}`,
      floor: floor(),
      // Clear `evictedMs`, the time at which a restore point was last removed for lack of space,
      // because the disks of the old cluster caused that.
      amend: () =>
        catalog &&
        updateStore(catalog, { isHeld, keepsFound: !isHeld, evictedMs: undefined as never }),
    }
    const invitationFile = await settle(invocation, destination, { clusterId, key })
    const task = { label: 'writing the data directory', unit: 'bytes', total: null } as const
    const made = await withProgress(invocation, task, () => reseed(parts, state))
    warnOfClock(invocation, made)
    const held = heldCollection(isHeld && hasObjects(old))
    const value = { data: path, clusterId, index: made.start.index, invitationFile }
    return report(invocation, { ...value, ...held.fields, ...fields }, [
      `${path} now holds cluster ${clusterId}, restored from the ${complete === undefined ? 'snapshot' : 'backup'}.`,
      ...assets,
      ...(completed?.lines ?? held.lines),
      ...layout,
      ...startLines(invocation, destination),
    ])
  } finally {
    removeCopies()
    await lock.release()
  }
}

/** Loads the state from the snapshot. The returned file is in `folder` if it came as a stream. */
async function load(invocation: Invocation, source: InputStream | BackupFile, folder: string) {
  nodeDisk.remove(folder)
  try {
    nodeDisk.makeDirectory(folder)
    const file =
      'offer' in source ? source : await receiveBackup(invocation, source, `${folder}/received`)
    const old = await stateOf(invocation, file, `${folder}/copy`)
    nodeDisk.remove(`${folder}/copy`)
    return { old, file }
  } catch (error) {
    const isDamaged = error instanceof StorageError && error.code === 'corrupt-snapshot'
    throw isDamaged ? damaged(`${source.name} is damaged, or not all of it is there`) : error
  }
}

async function stateOf(
  invocation: Invocation,
  backup: BackupFile,
  directory: string,
): Promise<OldState> {
  await copyBackup(invocation, backup, directory)
  checkMemory(invocation, 'the snapshot', backup.offer.sizeBytes)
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
