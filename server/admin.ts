/**
 * The package `raft-p2p/admin`. Apart from `administer`, its calls read local files or build code,
 * so they need Node, Bun or Deno.
 */

export { Backups } from '../backup/calls/backups.ts'
export type * from '../backup/calls/types.ts'
export { type UndoOptions, undoApp, undoFiles, undoKeys, undoVolume } from '../backup/undo/calls.ts'
export { administer } from '../client/admin/call.ts'
export type * from '../functions/deploy/app-types.ts'
export { Apps } from '../functions/deploy/apps.ts'
export type { UndoResult } from '../protocol/undo.ts'
