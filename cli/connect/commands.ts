/** The declaration of `context`, which saves connection settings under a name. */

import type { CommandGroup } from '../declaration.ts'
import { CLUSTER, COMMON, DESTRUCTIVE } from '../flags.ts'

/** `context add` saves only flags, so their help texts name no environment variables. */
const SAVED = Object.fromEntries(
  Object.entries(CLUSTER)
    .filter(([flag]) => flag !== 'config FILE')
    .map(([flag, help]) => [flag, help.replace(/ \(or .*/, '')]),
)

export const CONTEXT: CommandGroup = {
  usage: 'context',
  help: 'give clusters names, and choose the one that commands go to',
  actions: [
    {
      usage: 'context list',
      help: 'list the contexts; * marks the one in use',
      isDefault: true,
      flags: COMMON,
      load: async () => (await import('./context.ts')).list,
    },
    {
      usage: 'context add <name>',
      help: 'save the given flags under this name',
      flags: { ...SAVED, use: 'also send commands to this cluster from now on', ...COMMON },
      load: async () => (await import('./context.ts')).add,
    },
    {
      usage: 'context use <context>',
      help: 'send commands to this cluster from now on; `local` is this machine',
      flags: COMMON,
      load: async () => (await import('./context.ts')).use,
    },
    {
      usage: 'context remove <context>',
      help: 'forget a context',
      flags: { ...DESTRUCTIVE, ...COMMON },
      load: async () => (await import('./context.ts')).remove,
    },
  ],
}
