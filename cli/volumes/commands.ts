/** The commands for the volumes of `run`. */
import type { CommandGroup } from '../declaration.ts'
import { CLIENT, DESTRUCTIVE } from '../flags.ts'
import { STALE } from '../objects/commands.ts'
import { VOLUME_SETTINGS } from '../run/commands.ts'

export const VOLUMES: CommandGroup = {
  usage: 'volumes',
  help: 'list the volumes of `run`, or move, copy, change or remove one',
  actions: [
    {
      usage: 'volumes list',
      help: 'list the volumes, with their primaries and replicas',
      isDefault: true,
      flags: CLIENT,
      load: async () => (await import('./volumes.ts')).list,
    },
    {
      usage: 'volumes move <name> [machine]',
      help: 'stop the program, and start it on the replica with this host name, or on any replica',
      flags: CLIENT,
      load: async () => (await import('./volumes.ts')).move,
    },
    {
      usage: 'volumes copy <name> <folder>',
      help: "copy a volume's files as of one instant into a new folder, while the program goes on",
      flags: { ...STALE, ...CLIENT },
      load: async () => (await import('./copy.ts')).copy,
    },
    {
      usage: 'volumes set <name>',
      help: 'replace the flags that every `run` of a volume must have',
      notes: ['A flag that is left out gets its default. Each `run` with other flags ends.'],
      flags: {
        'port LISTEN,...': 'the ports on which every machine listens',
        ...VOLUME_SETTINGS,
        ...DESTRUCTIVE,
        ...CLIENT,
      },
      load: async () => (await import('./volumes.ts')).set,
    },
    {
      usage: 'volumes remove <name>',
      help: 'remove a volume that no machine runs, with its files in the cluster',
      flags: { 'without-point': 'take no restore point first', ...DESTRUCTIVE, ...CLIENT },
      load: async () => (await import('./volumes.ts')).remove,
    },
  ],
}
