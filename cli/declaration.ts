/**
 * How a command is declared. Each folder of cli/ lists its commands in its `commands.ts`; `--help`,
 * completion and the shell follow from that. Every start loads all declarations, so they import the
 * code of a command only when it runs.
 */
import type { ClientRole } from '../client/node.ts'
import type { OperationType, QueryType } from '../protocol/protocol.ts'
import type { Invocation, Run } from './command.ts'
import { CLIENT, type Flags } from './flags.ts'
import type { Action, DotCommands, Work } from './output/types.ts'
import type { LineReader } from './output/words.ts'

export interface CommandSpec {
  /** The usage in commander's syntax: `put <key> <value...>`. */
  readonly usage: string
  readonly alias?: string
  readonly help: string
  /**
   * The usage variants for `--help` and completion, such as `members add <id>`, each with what it
   * does.
   */
  readonly forms?: Readonly<Record<string, string>>
  /** Lines that `--help` prints below the flags. */
  readonly notes?: readonly string[]
  readonly flags: Flags
  /**
   * Imports the command's code. `commands` is the whole command table, which shell completion
   * needs.
   */
  readonly load: (commands: readonly CommandSpec[]) => Promise<Run>
  /**
   * The protocol's operations and queries that this command exposes. A test uses these lists to
   * find any that no command exposes.
   */
  readonly operations?: readonly (OperationType | QueryType)[]
  /** Omitted if the command is not available in the shell. */
  readonly shell?: ShellSpec
}

/** A command in the shell, which has a syntax and quoting of its own (output/words.ts). */
export interface ShellSpec {
  /** Begins with the name, in capitals: `GET key`. */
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
 * Parses the rest of a shell line after the command's name, and returns the function that runs the
 * command. Throws UsageError.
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
}

/** Builds the declaration of a command whose `run` is shared by the command line and the shell. */
export function clientCommand<Given>(command: ClientCommand<Given>): CommandSpec {
  const { role, read, run, shell, flags, ...described } = command
  function workOn(given: Given): Work {
    return (client, view) => run(client, given, view)
  }
  return {
    ...described,
    flags: { ...flags, ...CLIENT },
    async load() {
      const { withClient } = await import('./connect/with-client.ts')
      return async (invocation) => withClient(invocation, role, workOn(await read(invocation)))
    },
    shell: { ...shell, load: async () => (line) => workOn(shell.read(line)) },
  }
}
