/** The types of the shell's options, and of the View through which commands print. */

import type { Text } from '../../base/pure/advice.ts'
import type { Client } from '../../client/client.ts'

/** A client that commands borrow and must not close. */
export type ShellClient = Omit<Client, 'close'>

/**
 * An extra command, with a leading dot in its name, that the caller adds to the shell, such as the
 * demo's `.kill`.
 */
export interface DotCommand {
  readonly help: string
  /** Defaults to the command's name. */
  readonly usage?: string
  /**
   * Returns the lines to print. An error that it throws is shown with its `hint`, and the error's
   * `code` decides the exit code.
   */
  // biome-ignore lint/suspicious/noConfusingVoidType: a function that returns nothing is meant.
  run(args: readonly string[]): Promise<string | readonly string[] | void>
  /** Completes the last of `words`, which are those after the command's name. */
  complete?(words: readonly string[]): readonly string[] | Promise<readonly string[]>
}

export type DotCommands = ReadonlyMap<string, DotCommand>

/** The flags and the environment with which the command line reaches the shell's cluster. */
export interface ShellCluster {
  readonly flags: readonly string[]
  readonly env: Readonly<Record<string, string | undefined>>
}

export interface ShellOptions {
  readonly cluster?: ShellCluster
  readonly client: ShellClient
  readonly input: NodeJS.ReadableStream & { readonly isTTY?: boolean }
  readonly output: NodeJS.WritableStream & { readonly isTTY?: boolean; readonly columns?: number }
  readonly errorOutput: NodeJS.WritableStream
  /**
   * The cluster's name in the prompt: a masked form of the topic, or a label such as `demo`. It
   * must not be the secret topic itself.
   */
  readonly topic: string
  /**
   * The history file, or null for none. It contains keys and values, so only the user may read it.
   */
  readonly historyFile: string | null
  readonly color: boolean
  /** Extra commands by name, including the leading dot. */
  readonly dotCommands?: Readonly<Record<string, DotCommand>>
  /** Whether each command prints one JSON value. */
  readonly json?: boolean
}

/**
 * Shows what cannot be undone and asks the user whether to continue. If the user declines, it
 * resolves with false in the shell, and throws `not-confirmed` on the command line. It is null in a
 * script or with `--yes`; the command then proceeds without asking.
 */
export type Confirm = ((what: readonly Text[]) => Promise<boolean>) | null

/** Renders a hint, and adds the user's cluster flags to the commands in it (cli/advice.ts). */
export type AddClusterFlags = (text: Text) => string

/**
 * A command's interface to the user: output, confirmation and cancellation. The command line and
 * the shell each implement it.
 */
export interface View {
  readonly json: boolean
  /**
   * The shell answers in sentences (`Success! Set "a" to: "1"`), the command line in short lines
   * (`OK a = 1`).
   */
  readonly isShell: boolean
  /**
   * Whether the output is a terminal. If so, control characters in keys, values and names must be
   * escaped.
   */
  readonly isTerminal: boolean
  readonly color: boolean
  /** Columns of the terminal. */
  readonly width: () => number
  /** Writes to the output, with backpressure. */
  readonly print: (text: string | Uint8Array) => Promise<void>
  /** Prints a note for the user to stderr, apart from the result. */
  readonly remark: (line: Text) => void
  readonly confirm: Confirm
  readonly addClusterFlags?: AddClusterFlags | undefined
  readonly cluster?: ShellCluster | undefined
  /** Cancels the calls of the command. */
  readonly signal?: AbortSignal | undefined
}

/**
 * Runs a command with its parsed arguments and prints the result. Resolves with the exit code, and
 * throws on failure.
 */
export type Action<Arguments> = (
  client: ShellClient,
  given: Arguments,
  view: View,
) => Promise<number>

/** An Action with its parsed arguments already bound. */
export type Work = (client: ShellClient, view: View) => Promise<number>
