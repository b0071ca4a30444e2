/**
 * The commands that the shell can offer. Using cli/table.ts would be an import cycle, because
 * `join`, `demo` and `repl` open a shell.
 */
import { BENCH, CLUSTER_COMMANDS } from '../cluster/commands.ts'
import type { CommandSpec } from '../declaration.ts'
import { KEY_COMMANDS } from '../keys/commands.ts'
import { LOCK_COMMANDS } from '../locks/commands.ts'

export const CLIENT_COMMANDS: readonly CommandSpec[] = [
  ...KEY_COMMANDS,
  ...LOCK_COMMANDS,
  ...CLUSTER_COMMANDS,
  BENCH,
]
