/** The declaration of `context`, which saves connection settings under a name. */
import type { CommandSpec } from '../declaration.ts'
import { CLUSTER, COMMON } from '../flags.ts'

export const CONTEXT: CommandSpec = {
  usage: 'context [action] [name]',
  help: 'give clusters names, and choose the one that commands go to',
  forms: {
    'context list': 'all contexts; * marks the one in use',
    'context add <name>': 'save the given flags under this name',
    'context use <name>': 'commands go there from now on; `local` is this machine',
    'context remove <name>': 'forget a context',
  },
  // `context add` saves only flags, so the mentions of environment variables are removed from the
  // help texts.
  flags: {
    ...Object.fromEntries(
      Object.entries(CLUSTER)
        .filter(([flag]) => flag !== 'config FILE')
        .map(([flag, help]) => [flag, help.replace(/ \(or .*/, '')]),
    ),
    ...COMMON,
  },
  load: async () => (await import('./context.ts')).context,
}
