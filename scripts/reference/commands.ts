/** docs/reference/commands.md, from the table that `--help` is made from. */
import * as ts from 'typescript/ast'
import { type CommandSpec, commandsOf, type Entry, nameOf } from '../../cli/declaration.ts'
import { CLIENT, DESTRUCTIVE, type Flags, flagName, flagSections } from '../../cli/flags.ts'
import { helpRows, SHELL_COMMANDS } from '../../cli/shell/dispatch.ts'
import { TABLE } from '../../cli/table.ts'
import { code, fenced, type Page, prose, table } from './markdown.ts'
import { descendants, present, type Source } from './source.ts'

type Flag = readonly [flag: string, help: string]

/** A command that shares more flags than this with `join` refers to it for their meaning. */
const REPEATS_MAX = 2

const JOIN = present(
  TABLE.flatMap(commandsOf).find((command) => nameOf(command) === 'join'),
  'join',
)
const LISTED_ONCE: Flags = { ...CLIENT, ...DESTRUCTIVE }

/** The words that the help texts use without explaining them. */
const TERMS = [
  'A *function* is a deployed [app](../guide/workers.md). It is a Workers project, a [site](../guide/sites.md), a [server](../guide/servers.md) or a single module. Its *wrangler file* is the [configuration](apps.md#configuration) of a Workers project, and all apps are served on one [shared port](apps.md#addresses).',
  '[D1 and R2](../guide/databases.md) are the SQL databases and the file storage of apps. An app keeps both in [a bucket of its own](../guide/databases.md#r2-over-s3).',
  'An *object* is a file in a bucket.',
  'A [named user](../guide/users.md) has a token of its own, and its *grants* say which keys and buckets it may use.',
  'A [zone](../operating/storage.md#zones) is a group of members that may fail together, such as those in one home.',
  'To [scrub](../operating/storage.md#repair-and-scrubbing) is to check the stored copies of files for damage.',
  'The [history](semantics.md#history) is the record of recent changes that watches read. A *cursor* is a position in it.',
  'The token of a lock or an election is its [fencing token](../guide/locks.md#fencing).',
  'A *point* is a [restore point](../operating/undo.md#restore-points). A *hold* keeps deleted files while a backup reads them.',
  'A *target* is the folder or bucket that holds [backups](../operating/backups.md), and the *scheduled target* is the one of `backup schedule`. Every backup stores keys and metadata twice on its target, and the extra files are its *second copies*.',
  '`EVERY:FOR` is a [retention](../operating/backups.md#retention): `1d:14d` keeps one backup or restore point a day, for 14 days.',
  'A *phrase* is a topic that a person has made up, unlike one that `raft-p2p topic` generates.',
  'The *shell* is [the REPL](#the-repl).',
]

function flagTable(flags: readonly Flag[]): string {
  return table(
    ['flag', 'meaning'],
    flags.map(([flag, help]) => [code(`--${flag}`), help]),
  )
}

/** Returns the flags of `listed` that `flags` has too, with the same help. */
function sharedFlags(listed: Flags, flags: Flags): string[] {
  return Object.keys(listed).filter((flag) => flags[flag] === listed[flag])
}

/** A flag that a command describes in its own words is not missing: its own table has it. */
function missingFlags(listed: Flags, flags: Flags): string[] {
  const names = Object.keys(flags).map(flagName)
  return Object.keys(listed).filter((flag) => !names.includes(flagName(flag)))
}

function namesOf(flags: readonly string[]): string {
  return flags.map((flag) => code(`--${flagName(flag)}`)).join(' ')
}

function linkTable(heading: string, entries: readonly Entry[]): string {
  return table(
    [heading, 'what it does'],
    entries.map((entry) => {
      const name = nameOf(entry)
      const help = 'isDefault' in entry ? `${entry.help} (default)` : entry.help
      return [`[${name}](#${name.replaceAll(' ', '-')})`, help]
    }),
  )
}

function sectionOf(entry: Entry): string[] {
  const { usage, alias, help, actions = [] } = entry
  const name = nameOf(entry)
  const notes = entry.notes?.join('\n').trim() ?? ''
  return [
    `${name.includes(' ') ? '####' : '###'} ${name}`,
    `${code(`raft-p2p ${usage}`)}: ${prose(help)}.${alias ? ` Alias: ${code(alias)}.` : ''}`,
    ...('load' in entry ? usageBlocks(entry) : []),
    notes === '' ? '' : fenced('text', notes),
    linkTable('action', actions),
    ...actions.flatMap(sectionOf),
  ]
}

function usageBlocks(command: CommandSpec): string[] {
  const common = sharedFlags(LISTED_ONCE, command.flags)
  const shared = command === JOIN ? [] : sharedFlags(JOIN.flags, command.flags)
  const ofJoin = shared.length > REPEATS_MAX ? shared : []
  return [
    table(
      ['form', 'meaning'],
      Object.entries(command.forms ?? {}).map(([form, meaning]) => [code(form), meaning]),
    ),
    ...flagSections(command).flatMap(([heading, flags]) => {
      const own = flags.filter(([flag]) => !common.includes(flag) && !ofJoin.includes(flag))
      return own.length === 0 ? [] : [command.flagHeadings ? `**${heading}**` : '', flagTable(own)]
    }),
    [joinFlagsNote(command, ofJoin), ...commonFlagsNotes(command)]
      .filter((note) => note !== '')
      .join(' '),
  ]
}

/** Names the shared flags or the others, whichever list is shorter. */
function joinFlagsNote({ flags }: CommandSpec, shared: readonly string[]): string {
  if (shared.length === 0) return ''
  const others = missingFlags(JOIN.flags, flags)
  if (others.length >= shared.length)
    return `It takes these flags of [join](#join): ${namesOf(shared)}.`
  const exceptions = others.length === 0 ? '' : `, except ${namesOf(others)}`
  return `It takes all flags of [join](#join)${exceptions}.`
}

/** Most commands take all flags of `CLIENT`, so only the exceptions get a note. */
function commonFlagsNotes({ flags }: CommandSpec): string[] {
  const common = sharedFlags(CLIENT, flags)
  const confirming = sharedFlags(DESTRUCTIVE, flags)
  const link = '[common flags](#common-flags)'
  const limited =
    common.length === 0
      ? `The ${link} do not apply.`
      : `Of the ${link}, it takes ${namesOf(common)}.`
  const isAll = missingFlags(CLIENT, flags).length === 0
  return [
    isAll ? '' : limited,
    confirming.length === 0 ? '' : `It also takes ${namesOf(confirming)}.`,
  ]
}

function shellBlocks(source: Source): string[] {
  const ofDemo = descendants(source.file('cli/demo/demo.ts'))
    .filter(ts.isPropertyAssignment)
    .flatMap(({ name }) => (ts.isStringLiteral(name) && name.text.startsWith('.') ? name.text : []))
  return [
    '## The REPL',
    '`raft-p2p repl`, `demo` and `join --repl` open the REPL. Its commands are case-insensitive. Quote a key with spaces: `PUT "a key" value`.',
    table(
      ['command', 'aliases', 'what it does'],
      SHELL_COMMANDS.flatMap((command) =>
        helpRows(command).map(({ usage, help }) => [
          code(usage),
          (command.aliases ?? []).map(code).join(', '),
          help,
        ]),
      ),
    ),
    `The REPL of \`demo\` also controls its nodes: ${ofDemo.map(code).join(', ')}.`,
  ]
}

export function commandsPage(source: Source): Page {
  return {
    title: 'Command reference',
    blocks: [
      '`raft-p2p <command> [action] --help-all` prints all flags of one command. Commands have [other spellings](../guide/commands.md#actions-and-spellings) too. The commands of [the REPL](#the-repl) are at the end. Exit codes: [errors.md](errors.md#exit-codes).',
      linkTable('command', TABLE),
      '## Terms',
      TERMS.map((term) => `- ${term}`).join('\n'),
      '## Common flags',
      'Every command takes these flags, unless its section says otherwise. Most of them [choose the cluster](../guide/commands.md#choose-a-cluster).',
      flagTable(Object.entries(CLIENT)),
      'A command takes these two only if its section says so:',
      flagTable(Object.entries(DESTRUCTIVE)),
      'The values of flags are written as follows:',
      table(
        ['placeholder', 'what to write'],
        [
          ['`D`', 'a duration such as `250ms`, `2s`, `10m` or `1h`; a bare number is milliseconds'],
          ['`BYTES`', 'a size such as `1048576`, `512KiB`, `64MiB` or `1GiB`'],
          ['`N`', 'a whole number'],
          ['`X,...`', 'a list: separate the items by commas, or repeat the flag'],
          ['`<id>`', "a member's number, its name, or the first digits of its key"],
          [
            '`[name]`',
            'for `stop`, `leave`, `key`, `rejoin` and `recover`: which node, if this machine has several',
          ],
        ],
      ),
      '## Commands',
      ...TABLE.flatMap(sectionOf),
      ...shellBlocks(source),
    ],
    problems: [],
  }
}
