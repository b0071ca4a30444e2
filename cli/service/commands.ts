/** The commands that run this machine's node under systemd. */

import { JOIN_FLAGS } from '../../options/config.ts'
import type { CommandGroup } from '../declaration.ts'
import { COMMON, DESTRUCTIVE, DRY_RUN, flagsOf } from '../flags.ts'
import { JOIN_HEADINGS } from '../node/commands.ts'
import { ALLOW_HELP } from '../projects/commands.ts'

const SCOPE = 'As root or with sudo it is a service of the system, and otherwise one of your user.'

export const SERVICE: CommandGroup = {
  usage: 'service',
  help: "run this machine's node under systemd, from boot on",
  actions: [
    {
      usage: 'service install [topic]',
      help: 'write and start a systemd unit with these flags of `join`; it takes over your node and its data',
      flags: {
        print: 'print the unit, and change nothing',
        'run-as USER': "the user of the system's service (default: the one who called sudo)",
        containers:
          "also run the cluster's Compose projects on this machine's Docker; it needs sudo",
        'containers-allow WHAT,...': ALLOW_HELP,
        'without NAME,...':
          'remove these flags or variables from the node, such as s3 or NODE_EXTRA_CA_CERTS',
        ...DESTRUCTIVE,
        'config FILE': 'the node reads further options from this file at each start',
        json: COMMON.json as string,
        ...flagsOf(JOIN_FLAGS.filter(({ flag }) => flag !== 'repl')),
      },
      flagHeadings: {
        'The service': [
          'print',
          'run-as',
          'containers',
          'containers-allow',
          'without',
          'dry-run',
          'yes',
        ],
        ...JOIN_HEADINGS,
      },
      notes: [
        SCOPE,
        'It keeps the flags of `start` and of an earlier service, so name only what changes.',
      ],
      load: async () => (await import('./install.ts')).install,
    },
    {
      usage: 'service restart',
      help: 'wait until the cluster can spare the node, restart it, and wait until it has caught up',
      flags: { 'timeout D': 'give up after this time (default: 10m)', ...COMMON },
      notes: [
        SCOPE,
        'The services of `run --service` hand over first, and come back with the node.',
      ],
      load: async () => (await import('./restart.ts')).restart,
    },
    {
      usage: 'service uninstall [volume]',
      help: 'stop the service and remove its unit; the node keeps its data, and stays a member',
      flags: { ...DRY_RUN, ...COMMON },
      notes: [
        SCOPE,
        'With the name of a volume, it removes the service of `run --service` instead.',
      ],
      load: async () => (await import('./install.ts')).uninstall,
    },
  ],
}
