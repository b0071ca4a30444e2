/** docs/reference/commands.md, from the table that `--help` is made from. */
import * as ts from 'typescript/unstable/ast'
import { SHELL_COMMANDS } from '../../cli/shell/dispatch.ts'
import { COMMANDS, type CommandSpec } from '../../cli/table.ts'
import { code, fenced, type Page, prose, table } from './markdown.ts'
import { descendants, type Source } from './source.ts'

type Flag = readonly [flag: string, help: string]

/** A flag that more commands than this take, with the same meaning, is described once. */
const REPEATS_MAX = 8

function nameOf({ usage }: CommandSpec): string {
  return usage.replace(/ [<[].*/, '')
}

function flagTable(flags: readonly Flag[]): string {
  return table(
    ['flag', 'meaning'],
    flags.map(([flag, help]) => [code(`--${flag}`), help]),
  )
}

function isCommon([flag, help]: Flag): boolean {
  return COMMANDS.filter(({ flags }) => flags[flag] === help).length > REPEATS_MAX
}

function sectionOf(command: CommandSpec): string[] {
  const { usage, alias, help, forms = {} } = command
  const flags = Object.entries(command.flags)
  const common = flags.filter(isCommon).map(([flag]) => code(`--${flag.split(' ')[0]}`))
  const notes = command.notes?.join('\n').trim() ?? ''
  return [
    `### ${nameOf(command)}`,
    `${code(`raft-p2p ${usage}`)}: ${prose(help)}.${alias ? ` Alias: ${code(alias)}.` : ''}`,
    table(
      ['form', 'meaning'],
      Object.entries(forms).map(([form, meaning]) => [code(form), meaning]),
    ),
    flagTable(flags.filter((flag) => !isCommon(flag))),
    common.length === 0 ? '' : `[Common flags](#common-flags): ${common.join(' ')}.`,
    notes === '' ? '' : fenced('text', notes),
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
      SHELL_COMMANDS.map(({ usage, aliases = [], help }) => [
        code(usage),
        aliases.map(code).join(', '),
        help,
      ]),
    ),
    `The shell of \`demo\` also controls its nodes: ${ofDemo.map(code).join(', ')}.`,
  ]
}

export function commandsPage(source: Source): Page {
  const common = new Map(COMMANDS.flatMap(({ flags }) => Object.entries(flags).filter(isCommon)))
  return {
    title: 'Command reference',
    blocks: [
      '`raft-p2p <command> --help` prints the same text. The commands of [the shell](#the-shell) are at the end. Exit codes: [errors.md](errors.md#exit-codes).',
      table(
        ['command', 'what it does'],
        COMMANDS.map((command) => {
          const name = nameOf(command)
          return [`[${name}](#${name.replaceAll(' ', '-')})`, command.help]
        }),
      ),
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
      ...COMMANDS.flatMap(sectionOf),
      ...shellBlocks(source),
    ],
    problems: [],
  }
}
