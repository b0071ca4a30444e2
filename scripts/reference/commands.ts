/** docs/reference/commands.md, from the table that `--help` is made from. */
import { COMMANDS, type CommandSpec, helpBelow } from '../../cli/table.ts'
import { code, fenced, type Page, prose, table } from './markdown.ts'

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
  const notes = helpBelow({ ...command, forms: {}, flags: {} }).trim()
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

export function commandsPage(): Page {
  const common = new Map(COMMANDS.flatMap(({ flags }) => Object.entries(flags).filter(isCommon)))
  return {
    title: 'Command reference',
    blocks: [
      '`raft-p2p <command> --help` prints the same text. Exit codes: [errors.md](errors.md#exit-codes).',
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
    ],
    problems: [],
  }
}
