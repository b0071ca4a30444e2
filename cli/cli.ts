#!/usr/bin/env node
/**
 * The executable `raft-p2p`: parses the command line by the table in table.ts and runs one command.
 * It must never print a stack trace unless `--log-level debug` asks for it.
 *
 * The shebang line passes no flags to node: BusyBox and the shims of pnpm do not understand
 * `env -S`.
 */
// These come first: signals must be handled, and secrets hidden, before anything else is loaded.
import './signals.ts'
import './exact-arguments.ts'
import './hide-arguments.ts'
import { Command, CommanderError, Option } from 'commander'
import { VERSION } from '../options/version.ts'
import { EXIT, type Io, reportFailure, UsageError } from './command.ts'
import { collectValues, invocationOf } from './command-line.ts'
import { unknownCommand } from './help/unknown.ts'
import { unwritable } from './output/unwritable.ts'
import { closeOutput, IN_SHELL, isHarmless, standardInput, standardOutput } from './stdio.ts'
import { COMMANDS, type CommandSpec, GROUPS, HELP_SECTIONS, helpBelow } from './table.ts'

// A larger thread pool lets more chunks be written at a time, and keeps hung fsyncs from holding up
// name lookups. The pool's size is set at the first asynchronous file operation. The executable is
// CommonJS, because the loader of ES modules would do such an operation before this line runs.
process.env.UV_THREADPOOL_SIZE ??= '32'

// A command that the shell runs must not outlive it.
if (process.env[IN_SHELL]) process.once('disconnect', () => process.kill(process.pid, 'SIGINT'))

const io: Io = {
  // This is a getter because Node creates the stdin stream at its first use, and most commands
  // never read it.
  get stdin() {
    return standardInput()
  },
  stdout: standardOutput(),
  stderr: process.stderr,
  env: process.env,
}

/**
 * Returns only the commands that the first argument names, or all if it names none. Setting up the
 * flags of all commands would slow the start.
 */
function commandsFor([first]: readonly string[]): readonly CommandSpec[] {
  const named = COMMANDS.filter(({ usage }) => usage.split(' ')[0] === first)
  if (named.length > 0) return named
  const order = Object.values(HELP_SECTIONS).flat()
  const rank = ({ usage }: CommandSpec): number => order.indexOf(usage.split(' ')[0] ?? '')
  return COMMANDS.toSorted((a, b) => rank(a) - rank(b))
}

function buildProgram(
  specs: readonly CommandSpec[],
  json: boolean,
  done: (code: number) => void,
): Command {
  const program = new Command('raft-p2p')
    .description(
      'Jobs that run once, locks, elections and a strongly consistent store, on a few machines that share one secret',
    )
    .configureHelp({ subcommandTerm: termOf })
    .version(VERSION)
    .exitOverride()
    .configureOutput({
      writeOut: (text) => io.stdout.write(text),
      outputError: (text, write) => json || write(text),
    })
  const groups = new Map<string, Command>([['', program]])
  for (const spec of specs) {
    const words = spec.usage.split(' ')
    const name = words[words.length > 1 && !/^[<[]/.test(words[1] ?? '') ? 1 : 0] ?? ''
    const group = name === words[0] ? '' : (words[0] ?? '')
    const parent = groups.get(group) ?? program.command(group).description(GROUPS[group] ?? '')
    groups.set(group, parent)
    const command = parent.command(spec.usage.slice(group.length).trim()).description(spec.help)
    if (spec.alias !== undefined) command.alias(spec.alias)
    command.showHelpAfterError(`See: raft-p2p ${group} ${name} --help`.replace('  ', ' '))
    for (const [flag, help] of Object.entries(spec.flags)) addFlag(command, flag, help)
    command.addHelpText('after', helpBelow(spec))
    command.action(async () => done(await perform(spec, command)))
  }
  for (const command of program.commands) {
    const section = Object.entries(HELP_SECTIONS).find(([, names]) =>
      names.includes(command.name()),
    )
    if (section !== undefined) command.helpGroup(section[0])
  }
  program.commandsGroup('More:').helpCommand(true)
  for (const [group, parent] of groups) {
    const names = parent.commands.map((command) => command.name())
    parent.on('command:*', ([word = '']: readonly string[]) => {
      throw unknownCommand(word, { names, group })
    })
  }
  return program
}

/**
 * Formats a command for the list in `--help`, such as `put <key> <value...>`. It leaves out
 * `[options]`, which every command has.
 */
function termOf(command: Command): string {
  const names = [command.name(), ...command.aliases()].join('|')
  return `${names} ${command.usage().replace(/^\[options\] ?|\[command\]$/g, '')}`.trim()
}

function addFlag(command: Command, flag: string, help: string): void {
  const [name, takes] = flag.split(' ')
  const names = name === 'follow' ? '-f, --follow' : `--${name}`
  const value = takes?.startsWith('[') ? takes : `<${takes}>`
  const option = new Option(takes === undefined ? names : `${names} ${value}`, help)
  command.addOption(takes === undefined ? option : collectValues(option))
}

async function perform(spec: CommandSpec, command: Command): Promise<number> {
  const invocation = await invocationOf(spec, command, io)
  const run = await spec.load(COMMANDS)
  if (!('context NAME' in spec.flags)) return run(invocation)
  const { withContext } = await import('../locate/saved-contexts.ts')
  return run(withContext(invocation))
}

/**
 * Runs the command line and returns the exit code. The commander package prints its own parse
 * errors; with --json they are printed here instead.
 */
async function main(argv: readonly string[]): Promise<number> {
  const json = argv.includes('--json')
  const level = /\0--log-level[=\0](\w+)/.exec(`\0${argv.join('\0')}`)?.[1]
  const debug = (level ?? io.env.RAFT_P2P_LOG_LEVEL) === 'debug'
  process.on('uncaughtException', (error) => {
    process.exit(reportFailure(error, { io, json, debug }))
  })
  io.stdout.on('error', outputFailed)
  let code: number = EXIT.ok
  const program = buildProgram(commandsFor(argv), json, (result) => {
    code = result
  })
  try {
    if (argv.length === 0) {
      program.outputHelp()
      return EXIT.usage
    }
    await program.parseAsync(argv, { from: 'user' })
    return code
  } catch (error) {
    if (!(error instanceof CommanderError)) return reportFailure(error, { io, json, debug })
    if (error.exitCode === 0) return EXIT.ok
    if (json)
      reportFailure(new UsageError(error.message.replace(/^error: /, '')), { io, json, debug })
    return EXIT.usage
  }
}

/**
 * Ends the process when stdout cannot be written. A closed pipe ends it silently, unless the output
 * is useless when truncated, as a backup is. Any other failure goes to stderr, even under --json.
 */
function outputFailed(error: Error): never {
  if (isHarmless(error)) process.exit()
  process.exit(reportFailure(unwritable('stdout', error), { io, json: false, debug: false }))
}

/**
 * Runs the command, and exits as soon as the output is flushed: a timer or socket that a command
 * left open must not keep the process alive.
 */
main(process.argv.slice(2)).then((code) => {
  process.exitCode = code
  io.stdout.write('', (error) => {
    const failure = error ? (io.stdout.errored ?? error) : closeOutput()
    if (failure !== null) outputFailed(failure)
    io.stderr.write('', () => process.exit(code))
  })
})
