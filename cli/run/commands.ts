/** The declaration of `run`. */
import type { CommandSpec } from '../declaration.ts'
import { CLIENT } from '../flags.ts'

export const RUN: CommandSpec = {
  usage: 'run <name> [command...]',
  help: 'run a program on one of several machines, with a folder that survives that machine',
  forms: {
    'run <name> --volume DIR -- <command> <args...>':
      'run the same line on each machine; one is the primary, and the others take over',
  },
  notes: [
    'It needs Linux with FUSE, and Node. A program that ends with exit code 0 ends `run` too.',
    'An answer through --port leaves only when the cluster has all earlier changes of the folder.',
  ],
  flags: {
    'volume DIR': 'the folder that is replicated. The first run takes over the files that it has',
    'port [HOST:]LISTEN:TARGET,...':
      "pass TCP from LISTEN on each machine to the program's port TARGET (default HOST: 127.0.0.1)",
    'local PATTERN': 'do not replicate these files, as in .gitignore; may be repeated',
    service: 'install this line as a systemd service, which runs from boot on',
    'run-as USER': "the user of the system's service (default: as for `service install`)",
    ...CLIENT,
  },
  examples: ['run notes --volume ./data --port 8080:3000 -- ./notes-server --dir ./data'],
  load: async () => (await import('./run.ts')).run,
}
