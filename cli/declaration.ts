/**
 * How a command is declared. Each subject lists its commands in its `commands.ts`; `--help`, completion and the shell follow from that.
 * Every start loads all declarations, so they import the code of a command only when it runs.
 */
import type { ClientRole } from '../client/node.ts'
import type { OperationType, QueryType } from '../protocol/protocol.ts'
import type { Invocation, Run } from './command.ts'
import { CLIENT, type Flags } from './flags.ts'
import type { Action, DotCommands, Work } from './output/types.ts'
import type { LineReader } from './output/words.ts'

export interface CommandSpec {
  /** As commander writes it: `put <key> <value...>`. */
  readonly usage: string
  readonly alias?: string
  readonly help: string
  /** The forms of the command, each with what it does. */
  readonly forms?: Readonly<Record<string, string>>
  /** Lines below the flags. */
  readonly notes?: readonly string[]
  readonly flags: Flags
  /** `commands` is the whole table, for a command that describes the others. */
  readonly load: (commands: readonly CommandSpec[]) => Promise<Run>
  /** The operations and queries that users reach through it. A test demands a command for each. */
  readonly operations?: readonly (OperationType | QueryType)[]
  /** Absent: the shell does not have the command. */
  readonly shell?: ShellSpec
}

/** A command in the shell, which has a syntax and quoting of its own (output/words.ts). */
export interface ShellSpec {
  /** Begins with the name, in capitals: `GET key`. */
  readonly usage: string
  readonly aliases?: readonly string[]
  /** Default: that of the command line. */
  readonly help?: string
  /** Tab completes its first argument with keys. */
  readonly takesKey?: boolean
  /** HELP lists it just before this command. Default: in the order of `--help`. */
  readonly listedBefore?: string
  readonly load: () => Promise<ReadLine>
}

/** Reads what follows the name of a command. Throws UsageError. */
export type ReadLine = (line: LineReader, dotCommands: DotCommands) => Work

/** Both `read` functions make the same `Given`, and throw UsageError before anything is sent. */
export interface ClientCommand<Given> extends Omit<CommandSpec, 'flags' | 'load' | 'shell'> {
  /** Besides those that name the cluster. */
  readonly flags?: Flags
  /** The weakest role that may run it. */
  readonly role: ClientRole
  readonly read: (invocation: Invocation) => Given | Promise<Given>
  readonly shell: Omit<ShellSpec, 'load'> & { readonly read: (line: LineReader) => Given }
  readonly run: Action<Given>
}

/** A command that does the same with a client on the command line and in the shell. */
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
