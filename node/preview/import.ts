/**
 * Imports a backup or a data directory of the preview, the version before the first release (commit
 * d75d589), whose formats no release reads. The result is the state from which reseed.ts makes a
 * new cluster. Keys, values, revisions and settings are kept. Sessions and idempotency keys only
 * decide which entries of the log apply. It must never drop data that it cannot read.
 */

import { UsageError } from '../../base/command-error.ts'
import type { Disk } from '../../directory/disk.ts'
import { LOG_FOLDER, SNAPSHOT_FOLDER } from '../../directory/file-names.ts'
import { StorageError } from '../../directory/storage-error.ts'
import { MalformedError } from '../../protocol/bytes.ts'
import { newestRecord } from '../raft/configuration.ts'
import type { ConfigurationRecord, Entry } from '../raft/types.ts'
import type { OldState } from '../snapshots/reseed.ts'
import { AppliedState, type AppliedStateOptions } from '../state/applied-state.ts'
import { HISTORY_BYTES_MAX } from '../state/kv/history/history.ts'
import { KvMachine } from '../state/kv/kv.ts'
import { decodeLogTime } from '../state/log-clock.ts'
import type { StateMachine } from '../state/machine.ts'
import { openSnapshots } from '../storage/snapshots/snapshot-folder.ts'
import {
  type SnapshotInfo,
  type SnapshotStorage,
  snapshotFor,
} from '../storage/snapshots/snapshots.ts'
import { Deduplication } from './deduplication.ts'
import { readPreviewLog } from './log.ts'
import { importKeys, importOwn, type MachineImport } from './machines.ts'
import { inMachine, loadPreviewSnapshot, OtherMachineError } from './snapshot.ts'

/** A snapshot, if there is one, and the entries after it. */
interface Source {
  readonly snapshots: SnapshotStorage
  readonly info: SnapshotInfo | null
  readonly entries: readonly Entry[]
}

/**
 * Imports a backup. `options.machine` is the state machine that the user named. Rejects with
 * StorageError, or with UsageError when the data belongs to another state machine.
 */
export function importBackup(
  snapshots: SnapshotStorage,
  info: SnapshotInfo,
  options: AppliedStateOptions,
): Promise<OldState> {
  return importSource({ snapshots, info, entries: [] }, options)
}

/**
 * Imports a data directory, and rejects like `importBackup`. Applies every entry, committed or not,
 * as the recovery of released data does. If a snapshot is damaged, an older one or the whole log is
 * used instead.
 */
export async function importDirectory(
  disk: Disk,
  { path, storageId, clusterId }: Readonly<Record<'path' | 'storageId' | 'clusterId', string>>,
  options: AppliedStateOptions,
): Promise<OldState> {
  const log = readPreviewLog(disk, `${path}/${LOG_FOLDER}`, storageId)
  const snapshots = openSnapshots({ disk, directory: `${path}/${SNAPSHOT_FOLDER}` })
  for (let { found } = snapshots; ;) {
    const info = snapshotFor(log, found, clusterId)
    const entries = log.entries.filter(({ index }) => index > (info?.index ?? 0))
    try {
      return await importSource({ snapshots, info, entries }, options)
    } catch (error) {
      found = found.filter((other) => other !== info)
      const isDamaged = error instanceof StorageError && error.code === 'corrupt-snapshot'
      if (!isDamaged || (found.length === 0 && log.base.index > 0)) throw error
    }
  }
}

async function importSource(source: Source, options: AppliedStateOptions): Promise<OldState> {
  const last = source.entries.at(-1) ?? source.info
  const record = newestRecord(source.entries, source.info)
  if (last === null || record === null) {
    throw new StorageError(
      'storage-lost',
      'This node of the preview (the version before 0.1.0) never received any data. Import the directory of another node.',
    )
  }
  const named = options.machine instanceof KvMachine ? null : options.machine
  const machine = await machineOf(source, named)
  return {
    applied: new AppliedState({ ...options, machine }),
    last: { term: last.term, index: last.index },
    record: translated(record, named),
  }
}

/**
 * Converts the preview's configuration. It drops the feature level, because all of the preview's
 * features are level 1 in the releases, and it adds the settings `historyBytes` and `machine`.
 */
function translated(record: ConfigurationRecord, own: StateMachine | null): ConfigurationRecord {
  const { featureLevel: _ofPreview, ...kept } = record
  const machine = own === null ? {} : { machine: own.name ?? 'unnamed' }
  return { ...kept, settings: { historyBytes: HISTORY_BYTES_MAX, ...record.settings, ...machine } }
}

async function machineOf(source: Source, own: StateMachine | null): Promise<StateMachine> {
  const keys = await replay(source, importKeys())
  if (own === null) {
    if (!(keys instanceof OtherMachineError)) return keys
    throw new UsageError(
      'this is data of the preview (the version before 0.1.0), and not of its key-value store: name its state machine with --machine',
    )
  }
  if (keys instanceof KvMachine && (source.info !== null || keys.revision > 0)) {
    throw new UsageError(
      'this is data of the key-value store: leave out --machine and --machine-exec',
    )
  }
  const machine = await replay(source, importOwn(own))
  if (!(machine instanceof OtherMachineError)) return machine
  throw new UsageError(`this state machine cannot read the preview's data: ${machine.message}`)
}

async function replay(
  { snapshots, info, entries }: Source,
  into: MachineImport,
): Promise<StateMachine | OtherMachineError> {
  try {
    const { machine, deduplication } =
      info === null
        ? { machine: into.empty, deduplication: new Deduplication() }
        : await loadPreviewSnapshot(snapshots, info, into.restorer())
    for (const entry of entries) {
      applyEntry(entry, deduplication, (operation) =>
        inMachine(() => into.apply(machine, operation, entry.index)),
      )
    }
    return machine
  } catch (error) {
    if (error instanceof OtherMachineError) return error
    throw error
  }
}

function applyEntry(
  { kind, index, payload }: Entry,
  deduplication: Deduplication,
  run: (operation: Uint8Array) => number,
): void {
  try {
    if (kind === 'time') deduplication.advance(decodeLogTime(payload) ?? 0)
    if (kind === 'command') deduplication.command(payload, index, run)
  } catch (error) {
    if (!(error instanceof MalformedError)) throw error
    const what = `Entry ${index} of the preview's log is damaged: ${error.message}.`
    throw new StorageError('corrupt-log', what)
  }
}
