/**
 * How a command is declared. Each folder of cli/ lists its commands in its `commands.ts`, from
 * which `--help`, completion and the REPL are derived. All declarations are loaded at every start,
 * so they import the code of a command only when it runs.
 */

import { joined, plain } from '../base/pure/advice.ts'
import type { ClientRole } from '../client/node.ts'
import type { OperationType, QueryType } from '../protocol/protocol.ts'
import { CommandError, EXIT, type Invocation, type Run } from './command.ts'
import { CLIENT, DESTRUCTIVE, type Flags } from './flags.ts'
import type { Plan } from './output/confirm.ts'
import type { Action, DotCommands, ShellClient, View, Work } from './output/types.ts'
import type { LineReader } from './output/words.ts'

/** A row of the command table. */
export type Entry = CommandSpec | CommandGroup

interface Described {
  /**
   * The whole name, and the arguments in commander's syntax: `put <key> <value...>`, `members add
   * <id>`, or `members` for a group.
   */
  readonly usage: string
  /** An alias for the last word of the name. spelling.ts also accepts `ls`, `rm` and plurals. */
  readonly alias?: string
  readonly help: string
  /** Lines that `--help` prints at its end. */
  readonly notes?: readonly string[]
  /** The subcommands, in the order of `--help`. */
  readonly actions?: readonly CommandSpec[]
  /** Omitted if the shell has no syntax of its own for the command. */
  readonly shell?: ShellSpec
}

/** A command that only has actions, such as `bucket`. */
export interface CommandGroup extends Described {
  readonly actions: readonly CommandSpec[]
}

/** A command or an action that runs. */
export interface CommandSpec extends Described {
  /** Marks the action that runs if the line names none. It must need no argument. */
  readonly isDefault?: true
  /**
   * Ways to combine the arguments and flags, such as `put <key> --file FILE`, each with what it
   * does. They are only text for `--help`: a fixed word after the name is an action.
   */
  readonly forms?: Readonly<Record<string, string>>
  readonly flags: Flags
  /**
   * Warnings by word. One is printed if the command line has that word where the action stands, and
   * has no `--`.
   */
  readonly warnings?: Readonly<Record<string, string>>
  /**
   * Whether this invocation needs no cluster. If so, the config file and the saved context are not
   * loaded, so a broken one cannot stop it.
   */
  readonly isOffline?: (invocation: Invocation) => boolean
  /** The headings under which `--help` lists many flags, each with the names of its flags. */
  readonly flagHeadings?: Readonly<Record<string, readonly string[]>>
  /** The only flags that `--help` lists, if there are too many. `--help-all` lists the rest too. */
  readonly usualFlags?: readonly string[]
  /** Whole command lines, without the program's name. */
  readonly examples?: readonly string[]
  /**
   * Imports the command's code. `table` is the whole command table, which shell completion
   * needs.
   */
  readonly load: (table: readonly Entry[]) => Promise<Run>
  /**
   * The protocol's operations and queries that this command exposes. A test uses these lists to
   * find any that no command exposes.
   */
  readonly operations?: readonly (OperationType | QueryType)[]
}

/** Returns the words before the arguments: `members add` for `members add <id>`. */
export function nameOf({ usage }: Entry): string {
  return usage.replace(/ [<[].*/, '')
}

/** Returns the last word of the name: `add` for `members add <id>`. */
export function wordOf(entry: Entry): string {
  return nameOf(entry).replace(/.* /, '')
}

/**
 * Returns all that can run under an entry: the entry itself, unless it is a group, and its actions.
 */
export function commandsOf(entry: Entry): readonly CommandSpec[] {
  return [...('load' in entry ? [entry] : []), ...(entry.actions ?? [])]
}

/** A command in the shell, which has a syntax and quoting of its own (output/words.ts). */
export interface ShellSpec {
  /** Begins with the name, in capitals: `GET key`, `LEASE GRANT duration`. */
  readonly usage: string
  readonly aliases?: readonly string[]
  /** Defaults to the help text of the command line. */
  readonly help?: string
  /** Whether the first argument is a key, which the shell can then complete. */
  readonly takesKey?: boolean
  /** The command before which HELP lists this one. By default the order is that of `--help`. */
  readonly listedBefore?: string
  readonly load: () => Promise<ReadLine>
}

/**
 * Parses the rest of a shell line after the command's name and action, and returns the function
 * that runs the command. Throws UsageError.
 */
export type ReadLine = (line: LineReader, dotCommands: DotCommands) => Work

/**
 * A command of both the command line and the shell. `read` and `shell.read` parse their input into
 * the same `Given`, and throw UsageError before anything is sent.
 */
export interface ClientCommand<Given> extends Omit<CommandSpec, 'flags' | 'load' | 'shell'> {
  /** The flags in addition to the common client flags. */
  readonly flags?: Flags
  /** The weakest role that may run it. */
  readonly role: ClientRole
  readonly read: (invocation: Invocation) => Given | Promise<Given>
  readonly shell: Omit<ShellSpec, 'load'> & { readonly read: (line: LineReader) => Given }
  readonly run: Action<Given>
  /** See `ClientChoices`. */
  readonly prefersAdmin?: (given: Given) => boolean
  /**
   * Describes what `run` would destroy. A command with a plan gets the flags `--dry-run` and
   * `--yes`, and a confirmation prompt.
   */
  readonly plan?: (client: ShellClient, given: Given, view: View) => Promise<ClientPlan>
}

export interface ClientPlan extends Omit<Plan, 'losses'> {
  /** Runs in place of the command's `run`, and does exactly what the user has confirmed. */
  readonly run?: Work
}

/** Builds the declaration of a command whose `run` is shared by the command line and the shell. */
export function clientCommand<Given>(command: ClientCommand<Given>): CommandSpec {
  const { role, prefersAdmin, read, run, plan, shell, flags, ...described } = command
  function inShell(given: Given): Work {
    return async (client, view) => {
      if (plan && (given as { readonly isDryRun?: boolean }).isDryRun) {
        const { value, lines } = (await import('./output/confirm.ts')).dryRunOf(
          await plan(client, given, view),
        )
        await view.print(`${view.json ? JSON.stringify(value) : plain(joined(lines, '\n'))}\n`)
        return EXIT.ok
      }
      const planned = view.confirm && (await plan?.(client, given, view))
      if (planned && !planned.isMinor && !(await view.confirm?.(planned.what)))
        throw new CommandError('not-confirmed', '"yes" was not typed, so nothing was changed')
      return planned?.run ? planned.run(client, view) : run(client, given, view)
    }
  }
  return {
    ...described,
    flags: { ...flags, ...(plan && DESTRUCTIVE), ...CLIENT },
    async load() {
      const { withClient } = await import('./connect/with-client.ts')
      const { mayProceed, needsPlan } = await import('./output/confirm.ts')
      const onCommandLine: Run = async (invocation) => {
        const given = await read(invocation)
        return withClient(
          invocation,
          role,
          async (client, view) => {
            const planned = needsPlan(invocation) ? await plan?.(client, given, view) : undefined
            if (planned && !(await mayProceed(invocation, planned))) return EXIT.ok
            return planned?.run ? planned.run(client, view) : run(client, given, view)
          },
          { prefersAdmin: prefersAdmin?.(given) },
        )
      }
      if (flags?.stale === undefined) return onCommandLine
      return (await import('./connect/stale-hint.ts')).suggestingStale(onCommandLine)
    },
    shell: { ...shell, load: async () => (line) => inShell(shell.read(line)) },
  }
}
