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
  /**
   * Called as the work advances. Each stage counts its bytes from 0. `total` is null if it is
   * unknown.
   */
  readonly onProgress?:
    | ((progress: { stage: string; bytes: number; total: number | null }) => void)
    | undefined
}

export interface InitBackupsOptions extends BackupTarget {
  /** Continues the backups of the cluster that this one replaces. */
  readonly takeOver?: boolean | undefined
  /**
   * Accepts a target on which the cluster's earlier backups are missing, such as a replaced disk,
   * and starts again with an empty one.
   */
  readonly new?: boolean | undefined
  /** Only returns what would happen. */
  readonly dryRun?: boolean | undefined
}

export interface RunBackupOptions extends BackupTarget, BackupProgress {
  /** The upload rate: at least 1024, or null for no limit. Default: the rate of the schedule. */
  readonly bytesPerSecond?: number | null | undefined
}

export interface ScheduleBackupsOptions extends InitBackupsOptions {
  /** When to back up, as a cron expression in UTC. */
  readonly cron?: string | undefined
  /** The retention, such as `1d:14d,7d:84d`. */
  readonly keep?: string | undefined
  /** The upload rate: at least 1024, or null for no limit. */
  readonly bytesPerSecond?: number | null | undefined
  /** With false, a scheduled run removes nothing. */
  readonly prune?: boolean | undefined
}

export interface PruneBackupsOptions extends BackupTarget {
  /** The retention. Default: as stored on the target. */
  readonly keep?: string | undefined
  /** Only returns which backups would be removed. */
  readonly dryRun?: boolean | undefined
}

export interface VerifyBackupsOptions extends BackupTarget, BackupProgress {
  /** Replaces damaged keys and metadata from their second copy, and chunks from the cluster. */
  readonly repair?: boolean | undefined
}

export interface ExportOptions extends BackupProgress {
  /** Also writes the apps' secrets, unencrypted. */
  readonly secrets?: boolean | undefined
  /** Exports a backup instead of the cluster: the one numbered `id`, or else the newest. */
  readonly from?: (Omit<BackupTarget, 'signal'> & { readonly id?: number | undefined }) | undefined
  /** Ends the call with the code `aborted`. */
  readonly signal?: AbortSignal | undefined
}

export interface PreparedTarget {
  /** The target's absolute path or URL. */
  readonly target: string
  /** What is lost by the change. The command asks the user to confirm these. */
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
  /** The backup has all writes up to this log index. */
  readonly index: number
  /** The size of its keys and metadata. */
  readonly stateBytes: number
  /** The total size of the files that are stored as chunks, outside the replicated state. */
  readonly chunkBytes: number
  /** False if the cluster had lost chunks when it was made. */
  readonly isWhole: boolean
}

export interface BackupList {
  /** The oldest comes first. */
  readonly backups: readonly BackupInfo[]
  /** A message for each backup that cannot be read. */
  readonly warnings: readonly string[]
}

export interface MadeBackup extends Omit<BackupInfo, 'clusterId' | 'isWhole'> {
  /** The number of bytes that this run has written to the target. */
  readonly sentBytes: number
  /** What the command would print as warnings. */
  readonly warnings: readonly string[]
}

export interface PrunedBackups {
  /** The retention that applies. */
  readonly keep: string
  /** The numbers of the removed backups. */
  readonly removed: readonly number[]
  /** The space that was freed. It is 0 in a dry run. */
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
  /**
   * Whether the damage is to the backup's keys and metadata, or to its manifest, the file that
   * describes it. Every restore needs those.
   */
  readonly isFatal?: true
}

export interface VerifiedBackups {
  /** Whether `damaged`, `damagedCopies`, `unreadable` and `newer` are all empty. */
  readonly isWhole: boolean
  /** How many backups were read. */
  readonly backups: number
  /** How many chunks of files were read. */
  readonly chunks: number
  /**
   * The damaged files that have no intact second copy. A target stores keys and metadata twice, and
   * chunks once.
   */
  readonly damaged: readonly BackupDamage[]
  /** The problems of files whose other copy is intact. */
  readonly damagedCopies: readonly string[]
  /** The errors of those damaged files and copies that could not be read at all. */
  readonly unreadable: readonly string[]
  /** The backups that only a later version can read. */
  readonly newer: readonly number[]
  /** How many files `repair` has written. */
  readonly repaired: number
  /** Why `repair` could not replace damaged files, such as that the cluster is down. */
  readonly repairFailure?: string
  /**
   * How many files have no second copy, because an earlier version wrote them or the target was
   * full.
   */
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
  /** The export has all writes up to this log index. */
  readonly index: number
  /** When the data was captured, in milliseconds since 1970. */
  readonly atMs: number
  /** The number of the backup that was read, or null. */
  readonly backup: number | null
  /** Whether an earlier call began this export. */
  readonly isResumed: boolean
  /** How many files the export has, according to its manifest. */
  readonly files: number
  /** The total size of those files. */
  readonly bytes: number
  /** How many files are in the export's folder `renamed/`, because their names cannot be paths. */
  readonly renamed: number
  /** How many secrets of apps were left out. */
  readonly omittedSecrets: number
  /** The export is complete only if this is empty. */
  readonly problems: readonly ExportProblem[]
}
