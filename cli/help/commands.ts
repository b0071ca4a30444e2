/** The commands that explain the others. */

import type { CommandGroup, CommandSpec } from '../declaration.ts'
import { COMMON } from '../flags.ts'
import { CHEAT_SHEETS } from './cheat-sheets.ts'
import type { ShellName } from './completion.ts'

export const HELP_COMMANDS: readonly CommandGroup[] = [
  {
    usage: 'cheat',
    help: 'print worked examples',
    actions: [
      {
        usage: 'cheat list',
        help: 'list the subjects',
        isDefault: true,
        flags: COMMON,
        load: async () => (await import('./cheat.ts')).list,
      },
      ...Object.entries(CHEAT_SHEETS).map(([subject, sheet]) => ({
        usage: `cheat ${subject}`,
        help: sheet.help,
        flags: COMMON,
        load: async () => (await import('./cheat.ts')).show(subject, sheet),
      })),
    ],
  },
  {
    usage: 'completion',
    help: 'print a script that lets Tab complete commands and flags',
    actions: [
      completionFor('bash', 'in ~/.bashrc: eval "$(raft-p2p completion bash)"'),
      completionFor('zsh', 'in ~/.zshrc: eval "$(raft-p2p completion zsh)"'),
      completionFor('fish', 'in config.fish: raft-p2p completion fish | source'),
    ],
  },
]

function completionFor(shell: ShellName, help: string): CommandSpec {
  return {
    usage: `completion ${shell} [words...]`,
    help,
    notes: [
      'The script passes the typed words after --, and gets the completions of the last one.',
    ],
    flags: COMMON,
    load: async (table) => (await import('./completion.ts')).completion(shell, table),
  }
}
