/** The commands that explain the others. */

import type { CommandSpec } from '../declaration.ts'
import { COMMON } from '../flags.ts'
import { CHEAT_SHEETS } from './cheat-sheets.ts'

export const HELP_COMMANDS: readonly CommandSpec[] = [
  {
    usage: 'cheat [subject]',
    help: 'print worked examples',
    forms: Object.fromEntries(
      Object.entries(CHEAT_SHEETS).map(([subject, { help }]) => [`cheat ${subject}`, help]),
    ),
    flags: COMMON,
    load: async () => (await import('./cheat.ts')).cheat,
  },
  {
    usage: 'completion <shell> [words...]',
    help: 'print a script that lets Tab complete commands and flags',
    forms: {
      'completion bash': 'in ~/.bashrc: eval "$(raft-p2p completion bash)"',
      'completion zsh': 'in ~/.zshrc: eval "$(raft-p2p completion zsh)"',
      'completion fish': 'in config.fish: raft-p2p completion fish | source',
      'completion <shell> -- <words...>': 'for these scripts: complete the last word',
    },
    flags: COMMON,
    load: async (commands) => {
      const { completion } = await import('./completion.ts')
      return async (invocation) => completion(commands, invocation)
    },
  },
]
