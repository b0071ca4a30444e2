/** The schedule of backups, as a command asks for it and as the cluster stores it. */

import {
  type Checked,
  flag,
  integer,
  listOf,
  objectOf,
  optional,
  orNull,
  text,
} from '../base/pure/shapes.ts'
import { isSameLocation } from './target.ts'
import { ADDRESS_FIELDS } from './targets/kinds.ts'

/**
 * The names of the replicated notes (protocol/notes.ts). `good` has the time of the last complete
 * backup to the scheduled target, or to any target if there is no schedule. `targets` lists the
 * other targets, and `places` says which member has each folder. `verified` has the result of
 * `backup verify`.
 */
export const BACKUP_NOTES = {
  schedule: 'backup schedule',
  outcome: 'backup outcome',
  good: 'backup good',
  targets: 'backup targets',
  places: 'backup places',
  verified: 'backup verified',
} as const

export const TARGETS_MAX = 8
export const DAMAGED_LISTED_MAX = 100
export const FAILURE_CHARS_MAX = 600

const SETTINGS = {
  cron: text(200),
  keep: text(100),
  bytesPerSecond: optional(integer(1)),
  /** If true, a scheduled run removes nothing. */
  isAppendOnly: optional(flag),
}
export const isSettings = objectOf(SETTINGS)
export type Settings = Checked<typeof isSettings>

const WANTED = {
  ...ADDRESS_FIELDS,
  key: orNull(text(1024)),
  ...SETTINGS,
}
/**
 * A requested schedule. `member` is the member that has the folder, if it is not the one that
 * receives the request.
 */
export const isWanted = objectOf({ ...WANTED, member: optional(integer(1)) })
export const isSchedule = objectOf({
  ...WANTED,
  sinceMs: integer(0),
  member: integer(1),
  clusterId: text(32),
  /** `Repository.id`. A schedule that was stored at feature level 4 may lack it. */
  repository: optional(text(32)),
})
export type Schedule = Checked<typeof isSchedule>

/** A target that the cluster has used, with the time of its last complete backup. */
export const isUsedTarget = objectOf({
  location: text(2048),
  repository: optional(text(32)),
  atMs: optional(integer(0)),
})
export type UsedTarget = Checked<typeof isUsedTarget>
export const isUsedTargets = listOf(isUsedTarget, TARGETS_MAX)

/** The member whose machine has a backup folder, and whether the folder is on its data disk. */
const isPlace = objectOf({
  location: text(2048),
  repository: optional(text(32)),
  member: integer(1),
  isBesideData: flag,
})
export type Place = Checked<typeof isPlace>
export const isPlaces = listOf(isPlace, TARGETS_MAX + 1)

/**
 * Compares both location and repository id. Two machines may have different folders under one path,
 * and a copied folder keeps its id.
 */
export function isSameTarget(one: UsedTarget, other: UsedTarget): boolean {
  const ids = [one.repository, other.repository]
  return (
    isSameLocation(one.location, other.location) && (ids[0] === ids[1] || ids.includes(undefined))
  )
}

export interface StoredSchedule {
  readonly schedule: Schedule | null
  readonly targets: readonly UsedTarget[]
  /** The files that the schedule has found damaged, and could not replace. */
  readonly damaged?: readonly string[] | undefined
}

/** How far the files of the target were read back, and when. */
const isReadBack = objectOf({
  after: text(200),
  atMs: integer(0),
  /** The paths of damaged files that the cluster could not replace. */
  damaged: listOf(text(200), DAMAGED_LISTED_MAX),
})
export type ReadBack = Checked<typeof isReadBack>

/** The outcome of the last scheduled run. `sinceMs` identifies the schedule that it belongs to. */
export const isOutcome = objectOf({
  sinceMs: integer(0),
  endedMs: integer(0),
  nextMs: integer(0),
  failure: optional(text(FAILURE_CHARS_MAX)),
  pruneFailure: optional(text(FAILURE_CHARS_MAX)),
  readFailure: optional(text(FAILURE_CHARS_MAX)),
  /** Whether the target was too full for the second copy that each file but a chunk should have. */
  lacksRoom: optional(flag),
  /** Whether the deletes of the last prune freed no space, as in a versioned bucket. */
  isVersioned: optional(flag),
  readBack: optional(isReadBack),
  /** Whether a file was added to `readBack.damaged` since the schedule was set. */
  hasNewDamage: optional(flag),
})
export type Outcome = Checked<typeof isOutcome>

/**
 * The last result of `backup verify` for the scheduled target. `sinceMs` identifies the schedule.
 */
export const isVerified = objectOf({ sinceMs: integer(0), damagedFiles: integer(1) })
