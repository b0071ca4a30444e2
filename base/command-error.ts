/**
 * Describes a failed command by an error code, exit code, message and hint. The command line, the
 * shell and the node's option parser use this file.
 */
import {
  advice,
  commandsIn,
  keepAdvice,
  locally,
  messageIn,
  onCluster,
  onMachine,
  plain,
  plainFields,
  type Text,
  textIn,
} from './pure/advice.ts'
import { shareClass } from './shared-class.ts'

export const EXIT = {
  ok: 0,
  error: 1,
  usage: 2,
  /** Not found, or a comparison failed. */
  absent: 3,
  /** No leader, timeout, or no node that takes the connection. */
  unavailable: 4,
  unauthorised: 5,
} as const

/**
 * A failure with everything the user needs: what failed and why (`message`), and what to try next
 * (`hint`).
 */
export class CommandError extends Error {
  override readonly name: string = 'CommandError'
  /** A stable error code, printed by `--json`. */
  readonly code: string
  /** What to try next. */
  readonly hint: string | null

  constructor(code: string, message: Text, hint: Text | null = null) {
    super(plain(message))
    this.code = code
    this.hint = hint && plain(hint)
    keepAdvice(this, { message, hint })
  }
}

/** The user's input, such as a flag, a line of the shell or a file, is invalid: exit code 2. */
export class UsageError extends CommandError {
  override readonly name = 'UsageError'

  constructor(message: Text, hint: Text | null = null) {
    super('usage', message, hint)
  }
}

shareClass(UsageError, 'UsageError')

/**
 * The exit code for each error code. An error code that is not listed exits with 1. An error marked
 * `isUnavailable` always exits with 4.
 */
const EXIT_OF_CODE: Readonly<Record<string, number>> = {
  usage: EXIT.usage,
  'not-found': EXIT.absent,
  'compare-failed': EXIT.absent,
  'no-leader': EXIT.unavailable,
  'not-founded': EXIT.unavailable,
  timeout: EXIT.unavailable,
  unreachable: EXIT.unavailable,
  closing: EXIT.unavailable,
  unauthorised: EXIT.unauthorised,
  'forbidden-origin': EXIT.unauthorised,
}

const AFTER_DAMAGE = advice`Use the data of another member or a backup, or keep the intact part with: ${locally('recover --salvage')}`

/** The default hint for each error code, used when the error has no hint of its own. */
const HINT_OF_CODE: Readonly<Record<string, Text>> = {
  'no-leader': advice`See which members are missing with: ${onCluster('status')}`,
  'not-founded': advice`See which nodes are missing with: ${onCluster('status')}`,
  timeout: advice`See the state of the cluster with: ${onCluster('status')}`,
  unreachable: advice`Check the address and that a node runs there: ${locally('status --connect URL')}`,
  untrusted:
    "Pass the certificate authority, or the node's own certificate, with --tls-ca FILE; on the node's machine the command needs none",
  unauthorised: advice`Print a token on a machine that runs a node: ${onMachine('a member', 'token')}, or ${onMachine('a member', 'token --role admin')}. For a named user, check there: ${onMachine('a member', 'user list')}`,
  'forbidden-origin': advice`Call the node as 127.0.0.1, or with a token: ${onCluster('token')}`,
  closing: 'The node is stopping: try again when another node leads',
  overloaded: 'Try again in a moment',
  quota: advice`Delete keys, or see how to raise the limit with: ${onCluster('status')}`,
  'too-large': 'Split it, or raise the limit of every node: --max-value, --max-key or --max-steps',
  locked: advice`Stop the node that uses it with: ${locally('stop')}`,
  'port-in-use': 'Name another port with --listen, or leave --listen out to take a free one',
  'corrupt-log': AFTER_DAMAGE,
  'corrupt-snapshot': AFTER_DAMAGE,
  'storage-lost': AFTER_DAMAGE,
  'disk-full': 'Make room on the disk, then try again',
  'wrong-cluster': advice`Compare the cluster ids with: ${onCluster('status')}`,
}

export type Failure = Readonly<ReturnType<typeof failureOf>>

export function failureOf(error: unknown) {
  const known = (error ?? {}) as Record<string, unknown>
  const code = error instanceof Error && typeof known.code === 'string' ? known.code : 'internal'
  const message = messageIn(error)
  // A message that advises a command gets no default hint, because two remedies would confuse.
  const usual = commandsIn(message).length > 0 ? null : (HINT_OF_CODE[code] ?? null)
  return plainFields({
    code,
    exitCode: known.isUnavailable === true ? EXIT.unavailable : (EXIT_OF_CODE[code] ?? EXIT.error),
    message,
    hint: typeof known.hint === 'string' ? textIn(known as { hint: string }, 'hint') : usual,
    retriable: known.retriable === true,
    maybeApplied: known.maybeApplied === true,
  })
}

/** Returns the hint of a thrown value with its commands, to be passed on in another error. */
export function hintIn(error: unknown): Text | null {
  return textIn(failureOf(error), 'hint')
}

/** Gives an error of any class a hint. */
export function addHint<Thrown extends Error>(error: Thrown, hint: Text): Thrown {
  return keepAdvice(Object.assign(error, { hint: plain(hint) }), { hint })
}

/** Returns the failure with its commands as a front end shows them. */
export function shownFailure(error: unknown, show: (text: Text) => string): Failure {
  const failure = failureOf(error)
  const hint = textIn(failure, 'hint')
  return { ...failure, message: show(textIn(failure, 'message')), hint: hint && show(hint) }
}

/**
 * Formats the message, with the hint indented below it. Print it through `escapeControls`, because
 * names and paths are untrusted.
 */
export function failureText({ code, message, hint, maybeApplied }: Failure): string {
  const what = code === 'aborted' ? 'cancelled' : message
  const isDoubtful = maybeApplied && !/may have been applied/i.test(what)
  const first = isDoubtful ? `${what.replace(/\.$/, '')}. It may have been applied.` : what
  return hint === null ? `${first}\n` : `${first}\n  ${hint.replaceAll(/\n */g, '\n  ')}\n`
}
