/**
 * Flags that apply to only some forms of a command, as `--follow` does to `functions logs`.
 * Elsewhere they cause a warning or an error.
 */
import { type Invocation, UsageError, warn } from './command.ts'

interface Use {
  readonly command: string
  readonly flags: readonly string[]
  /** The form of the command that `flags` apply to, as the warning or error names it. */
  readonly form: string
  readonly isUsed: (args: readonly string[], flags: Invocation['flags']) => boolean
  /**
   * True if ignoring the flag would do something other than what the user asked for. The command
   * then fails instead of warning.
   */
  readonly matters?: boolean
}

const after =
  (word: string): Use['isUsed'] =>
  ([action]) =>
    action === word

const USES: readonly Use[] = [
  {
    command: 'token',
    flags: ['revoke', 'replace-keys', 'grace'],
    form: 'token rotate',
    isUsed: after('rotate'),
    matters: true,
  },
  {
    command: 'token',
    flags: ['role'],
    form: 'token; rotate renews every role',
    isUsed: ([action]) => action !== 'rotate',
  },
  {
    command: 'user',
    flags: ['read', 'write', 'read-range', 'write-range', 'read-bucket', 'write-bucket'],
    form: 'user add, user grant and user revoke',
    isUsed: ([action = '']) => ['add', 'grant', 'revoke'].includes(action),
    matters: true,
  },
  {
    command: 'deploy',
    flags: ['cron', 'watch', 'port', 'host', 'env', 'engine'],
    form: 'a deploy with a file',
    isUsed: (_, { rollback }) => !rollback,
    matters: true,
  },
  {
    command: 'functions',
    flags: ['follow', 'since'],
    form: 'functions logs',
    isUsed: after('logs'),
  },
  {
    command: 'functions',
    flags: ['bytes'],
    form: 'functions secret',
    isUsed: after('secret'),
    matters: true,
  },
  {
    command: 'members',
    flags: ['with', 'revoke', 'replace-keys', 'dry-run', 'if-config'],
    form: 'a change of members',
    isUsed: ([action = 'list']) => action !== 'list',
  },
  {
    command: 'domain',
    flags: ['app', 's3', 'bucket', 'email', 'acme', 'cert', 'key'],
    form: 'domain add',
    isUsed: after('add'),
    matters: true,
  },
  { command: 'alerts', flags: ['after'], form: 'alerts set', isUsed: after('set'), matters: true },
  { command: 'config', flags: ['dry-run', 'if-config'], form: 'config set', isUsed: after('set') },
  {
    command: 'elect',
    flags: ['ttl', 'wait'],
    form: 'elect <name> <value>',
    isUsed: (args) => args.length > 1,
  },
  {
    command: 'context',
    flags: ['connect', 'topic', 'topic-file', 'bootstrap', 'data', 'token', 'tls-ca'],
    form: 'context add',
    isUsed: after('add'),
  },
]

/**
 * Warns of each flag that this form of the command does not use. Throws UsageError for one that
 * must not be ignored.
 */
export function checkUnusedFlags(name: string, { args, flags, io }: Invocation): void {
  for (const use of USES.filter(
    ({ command, isUsed }) => command === name && !isUsed(args, flags),
  )) {
    for (const flag of use.flags.filter((one) => flags[one] !== undefined)) {
      if (use.matters) throw new UsageError(`--${flag} is for ${use.form}`)
      warn(io, `--${flag} has no effect here: it is for ${use.form}`)
    }
  }
}
