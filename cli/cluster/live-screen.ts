/**
 * `status --watch` and `top`: a screen that is redrawn periodically. It keeps running while no node
 * answers, and must never show a stale status as the current one.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { advice, messageIn } from '../../base/pure/advice.ts'
import type { Client, NodeStatus } from '../../client/client.ts'
import { findCluster } from '../../client/locate/find-cluster.ts'
import {
  CommandError,
  EXIT,
  failureOf,
  type Invocation,
  type Io,
  type Run,
  textFlag,
  UsageError,
} from '../command.ts'
import { durationOf, openClient, timeoutOf, viewOf } from '../connect/with-client.ts'
import { wholeNumber } from '../output/words.ts'
import { onEndingSignal } from '../signals.ts'
import { statusJson } from './status.ts'
import { type Look, paintOf, statusScreen, topScreen, wrapped } from './status-screen.ts'

const INTERVAL_MS = { usual: 1000, min: 100, max: 3_600_000 }
const ANSWER_MS_USUAL = 3000
/**
 * ENTER switches to the terminal's alternate screen, hides the cursor and turns line wrapping off.
 * LEAVE undoes that.
 */
const ENTER = '\x1b[?1049h\x1b[?25l\x1b[?7l'
const LEAVE = '\x1b[?7h\x1b[?25h\x1b[?1049l'
const HOME = '\x1b[H'
const ERASE_LINE = '\x1b[2K'
const ERASE_BELOW = '\x1b[J'
/** q, Ctrl-C and Ctrl-D. */
const QUIT_KEYS = ['q', '\x03', '\x04']

export const watchStatus: Run = (invocation) => repeat(invocation, statusScreen)
export const top: Run = (invocation) =>
  repeat(invocation, (status, look) => {
    // The node hides `state` and the reports from a user who may not read all keys. So a missing
    // `state` identifies such a user, unless the node has not applied any entry yet.
    if (status.state !== null || status.appliedIndex === 0) return topScreen(status, look)
    throw new CommandError(
      'unauthorised',
      'top needs read access to all keys, but this user has less',
    )
  })

async function repeat(
  invocation: Invocation,
  screenOf: (status: NodeStatus, look: Look) => string,
): Promise<number> {
  const { intervalMs, limit } = paceOf(invocation)
  const view = viewOf(invocation)
  const source = new StatusSource(invocation)
  const ask = async (): Promise<string> => {
    const status = await source.status()
    return view.json ? statusJson(status, view) : `${screenOf(status, view)}\n`
  }
  const failed = (error: unknown): string => {
    const { exitCode: _, ...failure } = failureOf(error)
    if (view.json) return `${JSON.stringify(failure)}\n`
    const lines = wrapped('NO ANSWER ', advice`${messageIn(error)}; asking again`, view)
    return `${paintOf(view).red(lines.join('\n'))}\n\n`
  }
  try {
    // A failure of the first request, such as a wrong address or token, ends the command. Later
    // failures are shown on the screen.
    const first = await ask()
    const isLive = view.isTerminal && !view.json && limit === null
    const show = isLive ? takeTerminal(invocation.io, view) : view.print
    await show(first)
    for (let count = 1; count !== limit; count++) {
      await sleep(intervalMs)
      await show(await ask().catch(failed))
    }
    return EXIT.ok
  } finally {
    source.close()
  }
}

function paceOf(invocation: Invocation): { intervalMs: number; limit: number | null } {
  const intervalMs = durationOf(invocation, 'interval') ?? INTERVAL_MS.usual
  if (intervalMs < INTERVAL_MS.min || intervalMs > INTERVAL_MS.max) {
    throw new UsageError(`--interval takes 100ms to 1h, not ${intervalMs} ms`)
  }
  const text = textFlag(invocation, 'limit')
  const limit = text === null ? null : wholeNumber(text, '--limit')
  if (limit === 0) throw new UsageError('--limit takes 1 or more')
  return { intervalMs, limit }
}

/**
 * Fetches the status. After each failure it locates the cluster again, because a node may restart
 * on another port.
 */
class StatusSource {
  readonly #invocation: Invocation
  #client: Client | null = null

  constructor(invocation: Invocation) {
    this.#invocation = invocation
  }

  async status(): Promise<NodeStatus> {
    const invocation = this.#invocation
    try {
      this.#client ??= await openClient({
        ...(await findCluster(invocation)),
        role: 'read',
        timeoutMs: timeoutOf(invocation),
        followLeader: false,
      })
      const timeoutMs = durationOf(invocation, 'timeout') ?? ANSWER_MS_USUAL
      return await this.#client.status({ timeoutMs })
    } catch (error) {
      this.close()
      throw error
    }
  }

  close(): void {
    this.#client?.close()
    this.#client = null
  }
}

/**
 * Switches to the alternate screen and returns a function that redraws it. At exit the last content
 * is printed again, so that it stays visible.
 */
function takeTerminal({ stdin, stdout }: Io, look: Look): (screen: string) => void {
  let last = ''
  stdout.write(ENTER)
  process.once('exit', () => stdout.write(LEAVE + last))
  onEndingSignal(() => process.exit(EXIT.ok))
  if (stdin.isTTY) {
    stdin.setRawMode(true).on('data', (typed) => {
      if (QUIT_KEYS.some((key) => typed.includes(key))) process.exit(EXIT.ok)
    })
  }
  return (screen) => {
    last = screen
    const lines = screen.trimEnd().split('\n')
    const rowsMax = (stdout.rows || Number.POSITIVE_INFINITY) - 1
    const more = lines.length > rowsMax ? ` and shows ${lines.length - rowsMax} more lines` : ''
    const foot = paintOf(look).dim(`${new Date().toTimeString().slice(0, 8)}  q ends${more}`)
    const shown = [...[...lines, ''].slice(0, rowsMax), foot].map((line) => ERASE_LINE + line)
    stdout.write(HOME + shown.join('\n') + ERASE_BELOW)
  }
}
