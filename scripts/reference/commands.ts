/** docs/reference/commands.md, from the table that `--help` is made from. */
import * as ts from 'typescript/unstable/ast'
import { type CommandSpec, commandsOf, type Entry, nameOf } from '../../cli/declaration.ts'
import { flagName, flagSections } from '../../cli/flags.ts'
import { helpRows, SHELL_COMMANDS } from '../../cli/shell/dispatch.ts'
import { TABLE } from '../../cli/table.ts'
import { code, fenced, type Page, prose, table } from './markdown.ts'
import { descendants, type Source } from './source.ts'

type Flag = readonly [flag: string, help: string]

/** A flag that more commands than this take, with the same meaning, is described once. */
const REPEATS_MAX = 10

const COMMANDS = TABLE.flatMap(commandsOf)

function flagTable(flags: readonly Flag[]): string {
  return table(
    ['flag', 'meaning'],
    flags.map(([flag, help]) => [code(`--${flag}`), help]),
  )
}

function isCommon([flag, help]: Flag): boolean {
  return COMMANDS.filter(({ flags }) => flags[flag] === help).length > REPEATS_MAX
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
  const common = Object.entries(command.flags)
    .filter(isCommon)
    .map(([flag]) => code(`--${flagName(flag)}`))
  return [
    table(
      ['form', 'meaning'],
      Object.entries(command.forms ?? {}).map(([form, meaning]) => [code(form), meaning]),
    ),
    ...flagSections(command).flatMap(([heading, flags]) => {
      const own = flags.filter((flag) => !isCommon(flag))
      return own.length === 0 ? [] : [command.flagHeadings ? `**${heading}**` : '', flagTable(own)]
    }),
    common.length === 0 ? '' : `[Common flags](#common-flags): ${common.join(' ')}.`,
  ]
}

function shellBlocks(source: Source): string[] {
  const ofDemo = descendants(source.file('cli/demo/demo.ts'))
    .filter(ts.isPropertyAssignment)
    .flatMap(({ name }) => (ts.isStringLiteral(name) && name.text.startsWith('.') ? name.text : []))
  return [
    '## The shell',
    '`raft-p2p repl`, `demo` and `join --repl` open the shell. Its commands are case-insensitive. Quote a key with spaces: `PUT "a key" value`.',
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
    `The shell of \`demo\` also controls its nodes: ${ofDemo.map(code).join(', ')}.`,
  ]
}

export function commandsPage(source: Source): Page {
  const common = new Map(COMMANDS.flatMap(({ flags }) => Object.entries(flags).filter(isCommon)))
  return {
    title: 'Command reference',
    blocks: [
      '`raft-p2p <command> [action] --help-all` prints the same text. Commands have [other spellings](../guide/commands.md#actions-and-spellings) too. The commands of [the shell](#the-shell) are at the end. Exit codes: [errors.md](errors.md#exit-codes).',
      linkTable('command', TABLE),
      '## Common flags',
      flagTable([...common]),
      table(
        ['placeholder', 'what to write'],
        [
          ['`D`', 'a duration such as `250ms`, `2s`, `10m` or `1h`; a bare number is milliseconds'],
          ['`BYTES`', 'a size such as `1048576`, `512KiB`, `64MiB` or `1GiB`'],
          ['`N`', 'a whole number'],
          ['`X,...`', 'a list: separate the items by commas, or repeat the flag'],
          ['`<id>`', "a member's number, its name, or the first digits of its key"],
        ],
      ),
      '## Commands',
      ...TABLE.flatMap(sectionOf),
      ...shellBlocks(source),
    ],
    problems: [],
  }
}
