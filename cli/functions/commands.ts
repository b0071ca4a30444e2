/** The commands for deployed functions. */

import type { Entry } from '../declaration.ts'
import { CLIENT, COMMON, DESTRUCTIVE, DRY_RUN, type Flags } from '../flags.ts'

const PROJECT: Flags = {
  'env NAME': 'use this environment of the wrangler file',
  'engine NAME': 'workerd or built-in (default for a new project: workerd, if it is installed)',
  'kind KIND': 'site or server, for a folder that could be either',
  'cron EXPR': 'run the `scheduled` handler at these times, on one machine; may be repeated',
  'watch PREFIX': 'run the `changed` handler for each change of these keys',
  'retries N': 'run a failed `scheduled` or `changed` again, up to N times (default 0)',
}

export const FUNCTION_COMMANDS: readonly Entry[] = [
  {
    usage: 'deploy [name] [file]',
    help: 'run a Workers or Pages project, a site, a server, a module or a Compose project on the machines of the cluster; a new version replaces the old one',
    forms: {
      'deploy [folder]': 'the project, site or server in this folder (default: .)',
      'deploy <name> <folder>': 'the same under another name',
      'deploy <name> <file>': 'a JavaScript or TypeScript module, with what it imports',
      'deploy <name> --rollback': 'deploy the previous code again',
    },
    notes: [
      "A new app is private: it answers on a member's loopback, and through `proxy` to roaming users with --call. --public, --port, --host or a domain publishes it.",
      '--port, --host, --cron, --watch and --retries stay for later versions, until you give them as none.',
      'A deployed function keeps its engine until you give --engine, and stays a site or a server until you give --kind.',
    ],
    flags: {
      'port N': 'serve it at the root of this port on every machine',
      'host NAME,...': 'serve it at the root of these host names on the shared port',
      public: 'let anyone who reaches the shared port call it; later versions stay public',
      private: 'make it private again, without its port and host names',
      ...PROJECT,
      'keep-running':
        'start it without a request, and never stop it when idle (default for a server)',
      'no-keep-running':
        'let it sleep when idle, which stops its timers; later versions keep either choice',
      'kind KIND': 'site, server or project, for a folder that could be several',
      'health PATH':
        'for a Compose project: it is healthy while a GET of this path at its first port succeeds',
      'take-data':
        "for a Compose project: begin with a copy of its volumes in this machine's Docker",
      'no-take-data': 'begin with empty volumes, although this machine has some',
      'share-with NAME':
        'use the D1 databases and R2 buckets of the function NAME where their names match; `none` gives it its own',
      'without-point': 'take no restore point before a Durable Object class is deleted',
      rollback: 'without a file: deploy the previous code again',
      ...DESTRUCTIVE,
      ...CLIENT,
    },
    load: async () => (await import('./deploy.ts')).deploy,
  },
  {
    usage: 'dev [dir]',
    help: 'run a project, site, server or module on a throwaway node, and deploy it again on each save',
    flags: {
      'port N': 'serve it at this port of 127.0.0.1; 0: any (default: 8787 or a free port)',
      ...PROJECT,
      unconfined: 'on Bun: let the built-in engine run it, with access to files and processes',
      'log-level LEVEL': COMMON['log-level LEVEL'] as string,
    },
    load: async () => (await import('./dev.ts')).dev,
  },
  {
    usage: 'functions',
    alias: 'apps',
    help: 'list the deployed functions, or change one',
    actions: [
      {
        usage: 'functions list',
        help: 'list the deployed functions',
        isDefault: true,
        flags: CLIENT,
        load: async () => (await import('./functions.ts')).list,
      },
      {
        usage: 'functions logs <name>',
        alias: 'log',
        help: 'print what a function, a project or the program of a volume has printed, on all machines',
        flags: {
          follow: 'print new lines until Ctrl-C',
          'since WHEN':
            'all lines since this time, or of the last 2h (default: 100 lines a machine)',
          ...CLIENT,
        },
        load: async () => (await import('./functions.ts')).logs,
      },
      {
        usage: 'functions rollback <name>',
        help: 'deploy the previous code again; settings, secrets and data stay',
        flags: {
          'to VERSION': "deploy this version's code; unlike a plain rollback, it is safe to repeat",
          ...DRY_RUN,
          ...CLIENT,
        },
        load: async () => (await import('./functions.ts')).rollback,
      },
      {
        usage: 'functions vacuum <name>',
        help: "erase deleted data from a function's databases, Durable Objects, queues and Workflows; the function stops meanwhile",
        flags: { ...DESTRUCTIVE, ...CLIENT },
        load: async () => (await import('../d1/vacuum.ts')).vacuumFunction,
      },
      {
        usage: 'functions mend <name> <id>',
        help: 'repair a database or Durable Object whose log of writes has a gap; a host runs this by itself, and `functions logs` shows the id',
        flags: { ...DESTRUCTIVE, ...CLIENT },
        load: async () => (await import('../d1/mend.ts')).mend,
      },
      {
        usage: 'functions stop <name>',
        help: 'stop a project or the program of a volume, until `functions start`',
        flags: CLIENT,
        load: async () => (await import('./functions.ts')).stop,
      },
      {
        usage: 'functions start <name>',
        help: 'start what `functions stop` has stopped, a copy that `undo` has made, or a function that an interrupted vacuum or import has left stopped',
        flags: CLIENT,
        load: async () => (await import('./functions.ts')).start,
      },
      {
        usage: 'functions remove <name>',
        help: 'remove a function with all its versions',
        flags: { 'without-point': 'take no restore point first', ...DESTRUCTIVE, ...CLIENT },
        load: async () => (await import('./functions.ts')).remove,
      },
      {
        usage: 'functions set <name> <KEY> <value>',
        help: 'give a function a setting, as env.KEY',
        flags: CLIENT,
        load: async () => (await import('./functions.ts')).set,
      },
      {
        usage: 'functions secret <name> <KEY>',
        help: 'give a function the secret on stdin, as env.KEY; it is never shown again',
        notes: ['Example: raft-p2p functions secret shop API_KEY < key.txt'],
        flags: { bytes: 'keep the exact bytes; the function gets a Uint8Array', ...CLIENT },
        load: async () => (await import('./functions.ts')).secret,
      },
      {
        usage: 'functions env <name> <file>',
        help: 'give a function all values of a .env file as secrets, in one version; - is stdin',
        notes: ['Its other settings and secrets stay.'],
        flags: { plain: 'store them as settings, whose values are listed', ...CLIENT },
        load: async () => (await import('./functions.ts')).env,
      },
      {
        usage: 'functions unset <name> <KEY>',
        help: 'remove a setting or a secret',
        flags: { ...DESTRUCTIVE, ...CLIENT },
        load: async () => (await import('./functions.ts')).unset,
      },
      {
        usage: 'functions public <name>',
        help: 'let anyone who reaches the shared port call a function',
        flags: CLIENT,
        load: async () => (await import('./functions.ts')).makePublic,
      },
      {
        usage: 'functions private <name>',
        help: "let a function answer only on a member's loopback, through `proxy` and at its domains; it loses its port and host names",
        flags: CLIENT,
        load: async () => (await import('./functions.ts')).makePrivate,
      },
      {
        usage: 'functions allow <name> <addresses>',
        help: 'let a function reach HOST:PORT,... on its own machine; `none` clears the list',
        flags: CLIENT,
        load: async () => (await import('./functions.ts')).allow,
      },
      {
        usage: 'functions memory <name> <size>',
        help: 'limit the memory of a function, such as 2GiB; `default` resets the limit',
        flags: CLIENT,
        load: async () => (await import('./functions.ts')).memory,
      },
    ],
  },
  {
    usage: 'serve',
    help: 'run the deployed functions beside a node of this machine, as `join --functions` does',
    flags: {
      'listen HOST:PORT': 'where to serve them (default: 127.0.0.1, and 7790 or a free port)',
      'trust-proxy NET,...': "as join's --functions-trust-proxy",
      'idle D': "as join's --functions-idle",
      unconfined: "as join's --functions-unconfined",
      'clear-text': 'let apps reach a node of another machine over ws://, unencrypted',
      ...CLIENT,
    },
    load: async () => (await import('./serve.ts')).serve,
  },
]
