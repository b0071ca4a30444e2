/** The command that opens the shell. */
import type { CommandSpec } from '../declaration.ts'
import { CLIENT } from '../flags.ts'

export const REPL: CommandSpec = {
  usage: 'repl [topic]',
  alias: 'client',
  help: 'the interactive shell; without a terminal it runs the commands on stdin',
  flags: CLIENT,
  load: async () => (await import('./repl.ts')).repl,
}
