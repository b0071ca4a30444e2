/** The schedule of backups, as a command asks for it and as the cluster stores it. */
import { type Checked, integer, objectOf, optional, orNull, text } from '../../base/pure/shapes.ts'

/** The names of the notes (protocol/notes.ts). `good` has the time of the last whole backup. */
export const BACKUP_NOTES = {
  schedule: 'backup schedule',
  outcome: 'backup outcome',
  good: 'backup good',
} as const

const WANTED = {
  location: text(2048),
  s3: optional(
    objectOf({
      accessKeyId: text(256),
      secretAccessKey: text(256),
      sessionToken: optional(text(4096)),
      region: text(64),
    }),
  ),
  key: orNull(text(1024)),
  cron: text(200),
  keep: text(100),
  bytesPerSecond: optional(integer(1)),
}
export const isWanted = objectOf(WANTED)
export const isSchedule = objectOf({
  ...WANTED,
  sinceMs: integer(0),
  member: integer(1),
  clusterId: text(32),
})
export type Schedule = Checked<typeof isSchedule>

/** The end of the last run of the schedule that has this `sinceMs`. */
export const isOutcome = objectOf({
  sinceMs: integer(0),
  endedMs: integer(0),
  nextMs: integer(0),
  failure: optional(text(600)),
})
export type Outcome = Checked<typeof isOutcome>
