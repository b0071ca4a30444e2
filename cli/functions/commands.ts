/** The commands for deployed functions. */
import type { CommandSpec } from '../declaration.ts'
import { CLIENT, COMMON, type Flags } from '../flags.ts'

const PROJECT: Flags = {
  'env NAME': 'use this environment of the wrangler file',
  'engine NAME': 'workerd or built-in (default for a new project: workerd, if it is installed)',
  'cron EXPR': 'run `scheduled` at these times, on one machine; may be repeated',
  'watch PREFIX': 'run `changed` for each change of these keys',
}

export const FUNCTION_COMMANDS: readonly CommandSpec[] = [
  {
    usage: 'deploy [name] [file]',
    help: 'run a Workers project or a module on the machines of the cluster; a new version replaces the old one',
    forms: {
      'deploy [folder]': 'the project with the wrangler file in this folder (default: .)',
      'deploy <name> <folder>': 'the same under another name',
      'deploy <name> <file>': 'a JavaScript or TypeScript module, with what it imports',
      'deploy <name> --rollback': 'deploy the previous code again',
    },
    notes: [
      '--port, --host, --cron and --watch stay for later versions, until you give them as none.',
      'A deployed function keeps its engine, until you give --engine.',
    ],
    flags: {
      'port N': 'serve it at the root of this port on every machine',
      'host NAME,...': 'serve it at the root of these host names on the shared port',
      ...PROJECT,
      rollback: 'without a file: deploy the previous code again',
      ...CLIENT,
    },
    load: async () => (await import('./deploy.ts')).deploy,
  },
  {
    usage: 'dev [dir]',
    help: 'run a Workers project or a module on a throwaway node, and deploy it again on each save',
    flags: {
      'port N': 'serve it at this port of 127.0.0.1; 0: any (default: 8787 or a free port)',
      ...PROJECT,
      unconfined: 'on Bun: run it with access to files and processes',
      'log-level LEVEL': COMMON['log-level LEVEL'] as string,
    },
    load: async () => (await import('./dev.ts')).dev,
  },
  {
    usage: 'functions [action] [args...]',
    help: 'list the deployed functions, or change one',
    forms: {
      functions: 'list the functions',
      'functions rollback <name>': 'deploy the previous version again',
      'functions start <name>': 'let a copy that `undo` has made run',
      'functions remove <name>': 'remove a function with all its versions',
      'functions logs <name> [-f]': 'what it has printed, on all machines',
      'functions set <name> <KEY> <value>': 'give it a setting, as env.KEY',
      'functions secret <name> <KEY> < FILE': 'the same for a secret, which is never shown again',
      'functions unset <name> <KEY>': 'remove a setting or a secret',
      'functions allow <name> <HOST:PORT,...>':
        'let it reach these addresses on its own machine; or none',
      'functions memory <name> <size>': 'limit its memory, such as 2GiB; or default',
    },
    flags: {
      follow: 'with logs: print new lines until Ctrl-C',
      'since WHEN':
        'with logs: all lines since this time, or of the last 2h (default: 100 lines a machine)',
      bytes: 'with secret: keep the exact bytes; the function gets a Uint8Array',
      ...CLIENT,
    },
    load: async () => (await import('./functions.ts')).functions,
  },
  {
    usage: 'serve',
    help: 'run the deployed functions beside a node of this machine, as `join --functions` does',
    flags: {
      'listen HOST:PORT': 'where to serve them (default: 127.0.0.1, and 7790 or a free port)',
      'trust-proxy NET,...': "as join's --functions-trust-proxy",
      'idle D': "as join's --functions-idle",
      unconfined: "as join's --functions-unconfined",
      ...CLIENT,
    },
    load: async () => (await import('./serve.ts')).serve,
  },
]
