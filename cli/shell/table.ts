/**
 * The commands that the shell can offer. Using cli/table.ts would be an import cycle, because
 * `join`, `demo` and `repl` open a shell.
 */

import { ALERTS, BENCH, CLUSTER_COMMANDS } from '../cluster/commands.ts'
import { D1 } from '../d1/commands.ts'
import type { Entry } from '../declaration.ts'
import { DOMAIN } from '../domains/commands.ts'
import { FUNCTION_COMMANDS } from '../functions/commands.ts'
import { KEY_COMMANDS } from '../keys/commands.ts'
import { LOCK_COMMANDS } from '../locks/commands.ts'
import { BUCKET, FILES, LAYOUT } from '../objects/commands.ts'
import { UNDO_COMMANDS } from '../undo/commands.ts'
import { USER } from '../users/commands.ts'
import { VOLUMES } from '../volumes/commands.ts'

export const CLIENT_COMMANDS: readonly Entry[] = [
  ...KEY_COMMANDS,
  ...LOCK_COMMANDS,
  ...CLUSTER_COMMANDS,
  BENCH,
]

/**
 * In the shell, these commands keep their command-line syntax and run as child processes
 * (passed.ts).
 */
export const PASSED_COMMANDS: readonly Entry[] = [
  BUCKET,
  FILES,
  LAYOUT,
  USER,
  ...FUNCTION_COMMANDS.filter(({ usage }) => !/^(dev|serve)\b/.test(usage)),
  D1,
  VOLUMES,
  ...UNDO_COMMANDS,
  DOMAIN,
  ALERTS,
]
