/**
 * Operations that a node runs for the dashboard; the code calls them *errands*. A command or a
 * program does this work in its own process. A browser cannot, because the work needs the format of
 * snapshots or the keys of functions. So the dashboard asks a node to run the same code, as a
 * client of itself (server/errands.ts).
 */
import type { UndoResult } from '../undo.ts'
import { FLAG, list, object, optional, TEXT, unchecked, WHOLE } from './fields.ts'
import { ADMIN_READ, ADMIN_WRITE, DRY_RUN, type Rows } from './row.ts'

/** server/errands.ts runs these operations. */
export const ERRAND_OPERATIONS = {
  'undo.files': {
    ...ADMIN_WRITE,
    summary: 'bring back the files at BUCKET or BUCKET/PREFIX from a restore point',
    command: null,
    isStrict: true,
    timeoutMs: 3_600_000,
    args: { path: TEXT, at: WHOLE, missingOnly: FLAG, dryRun: DRY_RUN, ifPlan: optional(TEXT) },
    result: unchecked<UndoResult>(),
  },
  'functions.logs': {
    ...ADMIN_READ,
    summary: 'the last lines of a function from each host, and the hosts that have sent none',
    command: null,
    timeoutMs: 30_000,
    args: { name: TEXT },
    result: object({
      lines: list(object({ at: TEXT, node: TEXT, text: TEXT })),
      silent: list(TEXT),
    }),
  },
  'functions.rollback': {
    ...ADMIN_WRITE,
    summary:
      'deploy the previous code again; with `ifVersion`, only if that is the present version',
    command: null,
    isStrict: true,
    timeoutMs: 300_000,
    args: { name: TEXT, dryRun: DRY_RUN, ifVersion: optional(WHOLE) },
    result: object({ version: WHOLE, codeOf: WHOLE, warnings: list(TEXT) }),
  },
} as const satisfies Rows
