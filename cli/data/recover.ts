/**
 * `raft-p2p recover`: after a lost quorum, turns the data of one stopped node into a new
 * single-node cluster (docs/operating/recover.md). It also imports a data directory of the preview
 * (a pre-release with another format), and salvages a damaged one. The old data is archived, never
 * deleted.
 */

import {
  fallbackLines,
  hasObjects,
  heldCollection,
  volumeLines,
} from '../../backup/new-cluster/held-collection.ts'
import { randomId, withFormerLayout } from '../../backup/new-cluster/inheritance.ts'
import { type Salvaged, salvage } from '../../backup/new-cluster/salvage.ts'
import { advice, locally, messageIn, onMachine, type Text } from '../../base/pure/advice.ts'
import {
  LOG_FOLDER,
  OBJECTS_FOLDER,
  OBJECTS_NOTES_FILE,
  SNAPSHOT_FOLDER,
} from '../../directory/file-names.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { StorageError } from '../../directory/storage-error.ts'
import { copyId, successorId } from '../../node/founding/succession.ts'
import { storedSize } from '../../node/local/node-memory.ts'
import { isPreviewDirectory } from '../../node/preview/directory.ts'
import { importDirectory } from '../../node/preview/import.ts'
import { decodeConfigurationRecord } from '../../node/raft/configuration.ts'
import { type OldState, readState } from '../../node/snapshots/reseed.ts'
import { finishReseed, isReseedOpen, reseed } from '../../node/snapshots/reseed-directory.ts'
import { type IdentityRecord, readIdentity } from '../../node/storage/identity.ts'
import { openSnapshots } from '../../node/storage/snapshots/snapshot-folder.ts'
import { openWal } from '../../node/storage/wal/wal.ts'
import { LIMITS } from '../../options/config.ts'
import {
  CommandError,
  EXIT,
  type Invocation,
  type Run,
  report,
  switchFlag,
  UsageError,
  warn,
} from '../command.ts'
import { machineFor } from '../node/own-machine.ts'
import { confirm, reportsDryRun } from '../output/confirm.ts'
import { serviceCommand } from '../service/systemd.ts'
import { AFTER_ROTATION, inStoppedNode } from './local-data.ts'
import { checkMemory } from './memory-check.ts'
import { floorOf, warnOfClock } from './new-revisions.ts'

/** How many digits of the old clusterId the user types to confirm. */
const DIGITS = 8
const WARNING = [
  'If a majority of them can still run, start them instead: nothing is lost then.',
  'Otherwise this node becomes a new cluster with all that its log holds. What only the others had is lost. None of them may',
  advice`continue with its old data: run \`${locally('rejoin')}\` there.`,
]
const REPLACES =
  'If the old cluster has only one voter, that stops for good when it meets this node.'
const FORMER_MEMBER = advice`This node is no member of the old cluster any more, so the new one is a copy, and does not replace it. To add machines to the copy, use: ${onMachine('this machine', 'invite')}`
const OTHERS_REJOIN = advice`Stop the nodes of all other machines first. Then run \`${locally('rejoin')}\` on each, which says how to start it.`
const IMPORT_WARNING = [
  'This is data of the preview. It is imported into a new cluster, with all that the log of this node holds.',
  'Stop all old nodes, and import on one only: the one that shows the highest term here, then the highest index.',
  advice`On the others run \`${locally('rejoin')}\`.`,
]

export const recover: Run = (invocation) =>
  inStoppedNode(invocation, belongsNowhere, async (path) => {
    const floor = floorOf(invocation)
    if (isReseedOpen(nodeDisk, path)) {
      const what = [`This finishes the recovery or restore that was interrupted in ${path}.`]
      if (reportsDryRun(invocation, { what, value: { data: path } })) return EXIT.ok
      finishReseed(nodeDisk, path)
      const identity = readIdentity(nodeDisk, path)
      // Garbage collection is paused if the cluster has objects. The state is not loaded here, so
      // the files of the object store in the directory show whether it has any.
      const isHeld = [OBJECTS_FOLDER, OBJECTS_NOTES_FILE].some(
        (name) => nodeDisk.stat(`${path}/${name}`) !== null,
      )
      return reportNew(invocation, path, {
        clusterId: identity?.clusterId ?? '',
        index: null,
        isHeld,
      })
    }
    const isPreview = isPreviewDirectory(nodeDisk, path)
    const isSalvage = switchFlag(invocation, 'salvage')
    if (isSalvage && isPreview)
      throw new UsageError(
        '--salvage cannot read data of the preview, the version before 0.1.0: leave it out to import the data',
      )
    checkMemory(invocation, 'its snapshot and log', storedSize(path).bytes)
    const { identity, old, loss } = isSalvage
      ? await salvage(path, (record) => machineFor(invocation, record, 'same-version'))
      : await readWhole(invocation, path)
    const clusterId = identity.clusterId ?? old.record.clusterId
    const isFormer = identity.removed && identity.successor === undefined
    const what = [
      summary(clusterId, old),
      ...(isFormer && loss === WARNING ? [] : loss),
      isFormer ? FORMER_MEMBER : REPLACES,
    ]
    const next = successorId(clusterId, randomId())
    if (reportsDryRun(invocation, { what, value: { data: path, clusterId, ...old.last } }))
      return EXIT.ok
    await confirm(invocation, { word: clusterId.slice(0, DIGITS), what })
    const [state, layout] = withFormerLayout(old)
    const made = await reseed(
      {
        disk: nodeDisk,
        directory: path,
        identity,
        clusterId: isFormer ? copyId(next) : next,
        urls: identity.members.find((one) => one.nodeKey === identity.publicKey)?.urls ?? [],
        reason: `${isPreview ? 'imported' : 'recovered'} from cluster ${clusterId}`,
        floor: floor(),
      },
      state,
    )
    warnOfClock(invocation, made)
    if (isSalvage) warn(invocation.io, loss[0] ?? '')
    return reportNew(
      invocation,
      path,
      {
        clusterId: made.record.clusterId,
        index: made.start.index,
        isHeld: hasObjects(old),
        isFormer,
      },
      [...layout, ...fallbackLines(old), ...volumeLines(old)],
    )
  })

async function readWhole(invocation: Invocation, path: string): Promise<Salvaged> {
  const identity = readIdentity(nodeDisk, path)
  if (identity === null || identity.clusterId === null) throw belongsNowhere(path)
  const isPreview = isPreviewDirectory(nodeDisk, path)
  const read = isPreview ? importedStateOf : stateOf
  const old = await read(invocation, path, identity, identity.clusterId)
  return { identity, old, loss: isPreview ? IMPORT_WARNING : WARNING }
}

function belongsNowhere(path: string): CommandError {
  return new CommandError(
    'no-data',
    `no node in ${path} belongs to a cluster`,
    'Name the data directory of the survivor with --data DIR',
  )
}

async function stateOf(
  invocation: Invocation,
  path: string,
  identity: IdentityRecord,
  clusterId: string,
): Promise<OldState> {
  const { storageId } = identity
  const log = openWal({ disk: nodeDisk, directory: `${path}/${LOG_FOLDER}`, storageId })
  try {
    const snapshots = openSnapshots({ disk: nodeDisk, directory: `${path}/${SNAPSHOT_FOLDER}` })
    const newest =
      log.recovered.entries.findLast(({ kind }) => kind === 'configuration') ??
      snapshots.newest?.configuration
    const record = newest === undefined ? null : decodeConfigurationRecord(newest.payload)
    const machine = await machineFor(invocation, record, 'same-version')
    return await readState(log, snapshots, clusterId, { machine, ...LIMITS })
  } finally {
    await new Promise<void>((resolve) => log.close(resolve))
  }
}

async function importedStateOf(
  invocation: Invocation,
  path: string,
  { storageId }: IdentityRecord,
  clusterId: string,
): Promise<OldState> {
  const machine = await machineFor(invocation, null, 'any-version')
  try {
    return await importDirectory(nodeDisk, { path, storageId, clusterId }, { machine, ...LIMITS })
  } catch (error) {
    const isDamaged =
      error instanceof StorageError &&
      ['corrupt-log', 'corrupt-snapshot', 'storage-lost'].includes(error.code)
    if (!isDamaged) throw error
    // The default hint for these codes suggests --salvage, which cannot read the data of the
    // preview (the version before 0.1.0).
    const hint = advice`Run recover on another node of the old cluster, or restore a snapshot with: ${locally('snapshot restore <file> --data <new directory>')}`
    throw new CommandError(error.code, messageIn(error), hint)
  }
}

function summary(clusterId: string, old: OldState): string {
  const { voters, members } = old.record.configuration
  const names = members
    .filter((member) => voters.includes(member.memberId))
    .map((member) => member.name)
  return `Cluster ${clusterId}, log up to index ${old.last.index} of term ${old.last.term}; its voters were ${names.join(', ')}.`
}

interface Recovered {
  readonly clusterId: string
  readonly index: number | null
  readonly isHeld: boolean
  readonly isFormer?: boolean
}

function reportNew(
  invocation: Invocation,
  path: string,
  { clusterId, index, isHeld, isFormer }: Recovered,
  layout: readonly Text[] = [],
): number {
  const service = serviceCommand(invocation.io.env, path)
  const held = heldCollection(isHeld)
  return report(invocation, { data: path, clusterId, index, ...held.fields }, [
    `The data of ${path} is now cluster ${clusterId}.`,
    service === null
      ? 'Start its node with the same command as before.'
      : advice`Start it with: ${service} restart`,
    ...(isFormer ? [FORMER_MEMBER] : [OTHERS_REJOIN, AFTER_ROTATION]),
    ...layout,
    ...held.lines,
  ])
}
