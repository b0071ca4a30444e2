/** The options and results of the library's calls for backups. */
import type { Loss } from '../../protocol/status.ts'

export interface BackupTarget {
  /** A folder on this machine, or the URL of a bucket. Default: the scheduled target. */
  readonly target?: string | undefined
  /** The content of the key file, or null for no encryption. The scheduled target needs none. */
  readonly key?: string | null | undefined
  /**
   * The variables with the target's credentials, such as `process.env`. None is read by default.
   */
  readonly env?: Readonly<Record<string, string | undefined>> | undefined
  /** Ends the call with the code `aborted`. */
  readonly signal?: AbortSignal | undefined
}

export interface BackupProgress {
  /** Each stage counts its bytes from 0. `total` is null if it is unknown. */
  readonly onProgress?:
    | ((progress: { stage: string; bytes: number; total: number | null }) => void)
    | undefined
}

export interface InitBackupsOptions extends BackupTarget {
  /** Continues the backups of the cluster that this one replaces. */
  readonly takeOver?: boolean | undefined
  /** Begins anew where the cluster had backups before, as on a replaced disk. */
  readonly new?: boolean | undefined
  /** Only returns what would happen. */
  readonly dryRun?: boolean | undefined
}

export interface RunBackupOptions extends BackupTarget, BackupProgress {
  /** At least 1024, or null for no limit. Default: as scheduled. */
  readonly bytesPerSecond?: number | null | undefined
}

export interface ScheduleBackupsOptions extends InitBackupsOptions {
  /** In UTC. */
  readonly cron?: string | undefined
  /** The retention, such as `1d:14d,7d:84d`. */
  readonly keep?: string | undefined
  /** At least 1024, or null for no limit. */
  readonly bytesPerSecond?: number | null | undefined
  /** With false, a scheduled run removes nothing. */
  readonly prune?: boolean | undefined
}

export interface PruneBackupsOptions extends BackupTarget {
  /** The retention. Default: as stored on the target. */
  readonly keep?: string | undefined
  /** Only returns which backups would go. */
  readonly dryRun?: boolean | undefined
}

export interface VerifyBackupsOptions extends BackupTarget, BackupProgress {
  /** Replaces damaged keys and metadata from their second copy, and chunks from the cluster. */
  readonly repair?: boolean | undefined
}

export interface ExportOptions extends BackupProgress {
  /** Also writes the apps' secrets, unencrypted. */
  readonly secrets?: boolean | undefined
  /** Reads a backup instead of the cluster: that of the number `id`, or else the newest. */
  readonly from?: (Omit<BackupTarget, 'signal'> & { readonly id?: number | undefined }) | undefined
  /** Ends the call with the code `aborted`. */
  readonly signal?: AbortSignal | undefined
}

export interface PreparedTarget {
  /** Its absolute path or its URL. */
  readonly target: string
  /** What the change takes away. The command asks before it goes on. */
  readonly losses: readonly Loss[]
}

export interface ScheduledBackups extends PreparedTarget {
  /** When backups are made, in UTC. */
  readonly cron: string
  /** The retention that applies. */
  readonly keep: string
  /** What the command would print as warnings. */
  readonly warnings: readonly string[]
}

export interface BackupInfo {
  /** The backups of a target are numbered from 1. */
  readonly id: number
  /** When it was taken, in milliseconds since 1970. */
  readonly atMs: number
  /** The cluster that made it. */
  readonly clusterId: string
  /** The index of the log up to which it has all writes. */
  readonly index: number
  /** The size of its keys and metadata. */
  readonly stateBytes: number
  /** The size of the files that are too large to be in the state. */
  readonly chunkBytes: number
  /** False if the cluster had lost chunks when it was made. */
  readonly isWhole: boolean
}

export interface BackupList {
  /** The oldest comes first. */
  readonly backups: readonly BackupInfo[]
  /** One for each backup that cannot be read. */
  readonly warnings: readonly string[]
}

export interface MadeBackup extends Omit<BackupInfo, 'clusterId' | 'isWhole'> {
  /** What this run has written to the target. */
  readonly sentBytes: number
  /** What the command would print as warnings. */
  readonly warnings: readonly string[]
}

export interface PrunedBackups {
  /** The retention that applies. */
  readonly keep: string
  /** The numbers of the backups. */
  readonly removed: readonly number[]
  /** The room that was gained. It is 0 in a dry run. */
  readonly freedBytes: number
  /** The size of the deleted files that a versioned bucket still stores. */
  readonly versionedBytes: number
  /** What the command would print as warnings. */
  readonly warnings: readonly string[]
}

export interface BackupDamage {
  /** The number of the backup. */
  readonly backup: number
  /** Which file of the target is missing or damaged. */
  readonly problem: string
  /** `BUCKET/KEY`, or null if the damage is not to one object. */
  readonly file: string | null
  /** Whether the damage is to the state or the manifest, which every restore needs. */
  readonly isFatal?: true
}

export interface VerifiedBackups {
  /** Whether all four lists are empty. */
  readonly isWhole: boolean
  /** How many backups were read. */
  readonly backups: number
  /** How many chunks of files were read. */
  readonly chunks: number
  /** The damage that no second copy covers. */
  readonly damaged: readonly BackupDamage[]
  /** The problems of files that have a whole second copy. */
  readonly damagedCopies: readonly string[]
  /** The errors of those damaged files and copies that could not be read at all. */
  readonly unreadable: readonly string[]
  /** The backups that only a later version can read. */
  readonly newer: readonly number[]
  /** How many files `repair` has written. */
  readonly repaired: number
  /** Why `repair` could not replace damaged files, such as that the cluster is down. */
  readonly repairFailure?: string
  /** How many files have no second copy, because of an earlier version or a lack of room. */
  readonly singleCopies: number
}

/** Something that the export lacks, wholly or in part. */
export interface ExportProblem {
  /** The path that it should have had. */
  readonly name: string
  /** Why it is missing or incomplete. */
  readonly problem: string
}

export interface Exported {
  /** The cluster whose data it is. */
  readonly clusterId: string
  /** The instant, as an index of the log. */
  readonly index: number
  /** The time of the instant, in milliseconds since 1970. */
  readonly atMs: number
  /** The number of the backup that was read, or null. */
  readonly backup: number | null
  /** Whether an earlier call began this export. */
  readonly isResumed: boolean
  /** How many files the manifest lists. */
  readonly files: number
  /** Their size. */
  readonly bytes: number
  /** How many files are in `renamed/`. */
  readonly renamed: number
  /** How many secrets of apps were left out. */
  readonly omittedSecrets: number
  /** The export is whole only if there are none. */
  readonly problems: readonly ExportProblem[]
}
