/** The declaration of `run`. */
import type { CommandSpec } from '../declaration.ts'
import { CLIENT, type Flags } from '../flags.ts'

/** With the ports, these must be the same on all machines. */
export const VOLUME_SETTINGS: Flags = {
  'local PATTERN': 'do not replicate these files, as in .gitignore; may be repeated',
  'fsync MODE':
    'with local, fsync returns at once, which is safe if the program answers only through --port (default: cluster)',
}

export const RUN: CommandSpec = {
  usage: 'run <name> [command...]',
  help: 'run a program on one of several machines, with a folder that survives that machine',
  forms: {
    'run <name> --volume DIR -- <command> <args...>':
      'run the same line on each machine; one is the primary, and the others take over',
  },
  notes: [
    'It needs Linux with FUSE, and Node. A program that ends with exit code 0 ends `run` too.',
    'An answer through --port leaves, and fsync returns, only when the cluster has all earlier changes of the folder.',
  ],
  flags: {
    'volume DIR': 'the folder that is replicated. The first run takes over the files that it has',
    'port [HOST:]LISTEN:TARGET,...':
      "pass TCP from LISTEN on each machine to the program's port TARGET (default HOST: 127.0.0.1)",
    ...VOLUME_SETTINGS,
    'health PATH': 'restart the program when a GET of this path at its first port keeps failing',
    'stop-timeout D': 'kill the program if it has not ended this long after SIGTERM (default: 90s)',
    'keep-links': 'at the first run, accept links that lead to data outside the folder',
    service: 'install this line as a systemd service, which runs from boot on',
    'run-as USER': "the user of the system's service (default: as for `service install`)",
    ...CLIENT,
  },
  examples: ['run notes --volume ./data --port 8080:3000 -- ./notes-server --dir ./data'],
  load: async () => (await import('./run.ts')).run,
}
