/** The commands for deployed functions. */
import type { CommandSpec } from '../declaration.ts'
import { CLIENT } from '../flags.ts'

export const FUNCTION_COMMANDS: readonly CommandSpec[] = [
  {
    usage: 'deploy <name> [file]',
    help: 'run a JavaScript module on the machines of the cluster; a new version takes the place of the old one',
    flags: {
      'cron EXPR': 'run `scheduled` at these times, on one machine',
      'watch PREFIX': 'run `changed` for each change of these keys',
      rollback: 'without a file: deploy the code before the present one again',
      ...CLIENT,
    },
    load: async () => (await import('./functions.ts')).deploy,
  },
  {
    usage: 'functions [action] [args...]',
    help: 'list the deployed functions, or change one',
    forms: {
      functions: 'list the functions',
      'functions rollback <name>': 'deploy the version before again',
      'functions remove <name>': 'remove a function with all its versions',
      'functions logs <name> [-f]': 'what it has printed, on all machines',
      'functions set <name> <KEY> <value>': 'give it a setting, as env.KEY',
      'functions secret <name> <KEY> < FILE': 'the same for a secret, which is never shown again',
      'functions unset <name> <KEY>': 'remove a setting or a secret',
    },
    flags: {
      follow: 'with logs: print new lines until Ctrl-C',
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
