/**
 * Parses a command line with the commander package, and prints the help. It sets up only the
 * command that the line names, because the flags of all commands would slow the start.
 */

import { Command, CommanderError, type ErrorOptions, Option } from 'commander'
import { advice, locally, plain } from '../base/pure/advice.ts'
import { VERSION } from '../options/version.ts'
import { EXIT, type Invocation, type Io, warn } from './command.ts'
import { collectValues, invocationOf } from './command-line.ts'
import { type CommandSpec, commandsOf, type Entry, nameOf, wordOf } from './declaration.ts'
import { flagName, flagSections } from './flags.ts'
import { exampleLines, helpBelow, shortHelpEnd } from './help/help-text.ts'
import { missingAction, unknownAction, unknownCommand } from './help/unknown.ts'
import { type Route, routeOf } from './route.ts'
import { HELP_SECTIONS, TABLE, USUAL_COMMANDS } from './table.ts'

const DESCRIPTION =
  'Strongly consistent keys, locks, S3 files and Workers apps, on a few machines that share one secret'
const EXAMPLES: readonly string[] = ['start', 'put greeting hello', 'deploy ./my-app']

/** Commander repeats all arguments when there are too many, but one of them may be a secret. */
class DiscreetCommand extends Command {
  override createCommand(name?: string): Command {
    return new DiscreetCommand(name)
  }

  override error(message: string, options?: ErrorOptions): never {
    const isExcess = options?.code === 'commander.excessArguments'
    return super.error(isExcess ? message.replace(/( but got \d+):.*/s, '$1.') : message, options)
  }
}

/**
 * Throws UsageError, or CommanderError. The latter means that the help, the version or, without
 * `--json`, an error has been printed.
 */
export async function parseCommandLine(
  typed: readonly string[],
  io: Io,
): Promise<{ readonly spec: CommandSpec; readonly invocation: Invocation }> {
  const fullHelpAt = typed.findIndex((word) => word === '--help-all' || word === '--')
  const isFullHelp = typed[fullHelpAt] === '--help-all'
  const argv = isFullHelp ? typed.with(fullHelpAt, '--help') : typed
  const json = argv.includes('--json')
  const program = new DiscreetCommand('raft-p2p')
    .description(DESCRIPTION)
    .version(VERSION)
    .exitOverride()
    .configureOutput({
      writeOut: (text) => io.stdout.write(text),
      writeErr: (text) => io.stderr.write(text),
      outputError: (text, write) => json || write(text),
    })
  const route = routeOf(argv, TABLE)
  if (route === undefined) return withoutCommand(program, argv, isFullHelp)
  const { entry, spec, words } = route
  if (spec === undefined) return withoutAction(program, route, argv)
  const command = addCommand(program, spec)
  const seeHelp = advice`See: ${locally(`${nameOf(spec)} --help`)}`
  command.showHelpAfterError(io.addClusterFlags?.(seeHelp) ?? plain(seeHelp))
  // Hide the less usual flags only when help is requested. For a mistyped flag, commander suggests
  // only visible ones.
  if (route.asksHelp && !isFullHelp && spec.usualFlags) shortenHelp(command, spec)
  else command.addHelpText('after', () => helpBelow(spec))
  // The flags of the other actions are parsed too, so that an error can say where they belong.
  for (const flag of commandsOf(entry).flatMap(({ flags }) => Object.keys(flags))) {
    if (!command.options.some(({ long }) => long === `--${flagName(flag)}`))
      command.addOption(optionOf(flag, '').hideHelp())
  }
  program.parse([command.name(), ...words], { from: 'user' })
  for (const [word, warning] of Object.entries(spec.warnings ?? {}))
    if (word === route.action && !words.includes('--')) warn(io, warning)
  return { spec, invocation: { ...(await invocationOf({ entry, spec }, command, io)), argv } }
}

function addCommand(program: Command, spec: CommandSpec): Command {
  const name = nameOf(spec)
  const command = program
    .command(spec.usage.replace(name, 'command'))
    .name(name)
    .description(spec.help)
    .action(() => {})
  if (spec.alias !== undefined) command.alias(spec.alias)
  for (const [heading, flags] of flagSections(spec)) {
    for (const [flag, help] of flags)
      command.addOption(optionOf(flag, help).helpGroup(`${heading}:`))
  }
  return command
}

function shortenHelp(command: Command, spec: CommandSpec): void {
  const isUsual = (flag: string): boolean => spec.usualFlags?.includes(flagName(flag)) === true
  const usual = command.options.filter((option) => isUsual(option.name()))
  for (const option of usual) option.helpGroup('Usual flags:')
  command
    .configureHelp({ visibleOptions: () => usual })
    .addHelpText('after', () => `${helpBelow(spec, isUsual)}\n${shortHelpEnd(nameOf(spec))}`)
}

function optionOf(flag: string, help: string): Option {
  const [name, takes] = flag.split(' ')
  const names = name === 'follow' ? '-f, --follow' : `--${name}`
  if (takes === undefined) return new Option(names, help)
  return collectValues(
    new Option(`${names} ${/^\[.*\]$/.test(takes) ? takes : `<${takes}>`}`, help),
  )
}

/** Prints the version or the list of commands, or refuses the first word. */
function withoutCommand(program: Command, argv: readonly string[], isFullHelp: boolean): never {
  const sections = isFullHelp ? HELP_SECTIONS : { 'Usual commands:': USUAL_COMMANDS }
  for (const [heading, names] of Object.entries(sections)) {
    for (const entry of names.flatMap((name) => TABLE.filter((one) => wordOf(one) === name)))
      addListed(program, entry).helpGroup(heading)
  }
  if (!isFullHelp)
    program.addHelpText('after', () => [...exampleLines(EXAMPLES), shortHelpEnd()].join('\n'))
  const help = new Command('help').usage('help [command] [action]')
  program.commandsGroup('More:').addHelpCommand(help.description('print the help of a command'))
  program.on('command:*', ([word = '']: readonly string[]) => {
    throw unknownCommand(word, TABLE)
  })
  const [first, second = ''] = argv
  if (first === 'help' && /^(?!help$)\w/.test(second)) throw unknownCommand(second, TABLE)
  if (argv.length === 0) {
    program.outputHelp()
    throw new CommanderError(EXIT.usage, 'usage', 'no command was given')
  }
  program.parse(first === 'version' ? ['--version'] : argv, { from: 'user' })
  return program.help({ error: true })
}

/** Prints the version or the list of a command's actions, or refuses the action. */
function withoutAction(program: Command, route: Route, argv: readonly string[]): never {
  const { entry, words, action, asksHelp } = route
  // This prints the version, if the line asks for it.
  program.parseOptions([...words])
  // With an unknown action x, `members x --help` prints the help of `members`, but `help members x`
  // is an error.
  if (action !== undefined && (!asksHelp || argv.includes('help')))
    throw unknownAction(action, entry)
  if (argv.includes('--json') && !asksHelp) throw missingAction(entry)
  const { actions = [] } = entry
  const group = program
    .command(wordOf(entry))
    .usage(actions.some(({ isDefault }) => isDefault) ? '[action] [options]' : '<action> [options]')
    .description(entry.help)
    .helpCommand(false)
    .helpOption(false)
    .commandsGroup('Actions:')
  if (!('load' in entry)) group.addHelpText('after', helpBelow(entry))
  for (const one of actions) addListed(group, one)
  return group.help({ error: !asksHelp })
}

/** Adds a line to the list in `--help`, such as `put <key> <value...>`. */
function addListed(parent: Command, entry: Entry): Command {
  parent.configureHelp({ subcommandTerm: (command) => command.usage() })
  const names = [wordOf(entry), entry.alias ?? []].flat().join('|')
  return parent
    .command(wordOf(entry))
    .usage(entry.usage.replace(nameOf(entry), names))
    .description('isDefault' in entry ? `${entry.help} (default)` : entry.help)
}
