/** The shell on a terminal: history, completion, and a prompt that shows the leader. */

import { createInterface, type Interface } from 'node:readline'
import pc from 'picocolors'
import { EXIT } from '../../base/command-error.ts'
import { advice, plain, type Text } from '../../base/pure/advice.ts'
import { escapeControls } from '../../base/text/escape.ts'
import { leaderName } from '../cluster/status-screen.ts'
import type { ShellOptions } from '../output/types.ts'
import { complete } from './completion.ts'
import { execute, type Session } from './execute.ts'
import { HISTORY_LINES_MAX, History } from './history.ts'
import { type Entered, LongValues } from './long-values.ts'

/**
 * How often the prompt polls the client's cached leader. A poll sends a request only if the
 * leader's name is unknown.
 */
const PROMPT_POLL_MS = 200
const STATUS_TIMEOUT_MS = 1000
const GOES_ON = 'The value goes on until it is closed. An empty line ends it, and Ctrl-C drops it.'

/** Resolves when the user leaves. */
export function runInteractive(session: Session, options: ShellOptions): Promise<number> {
  return new Promise((resolve) => {
    new InteractiveShell(session, options, resolve).start()
  })
}

class InteractiveShell {
  readonly #session: Session
  readonly #options: ShellOptions
  readonly #left: (exitCode: number) => void
  readonly #readline: Interface
  readonly #history: History
  /** Lines that were typed or pasted while a command ran. */
  readonly #typedAhead: Entered[] = []
  readonly #values: LongValues
  /** Whether the latest input was longer than a key press, and so was probably pasted. */
  #isPasted = false
  readonly #noteInput = (chunk: string | Uint8Array): void => {
    this.#isPasted = chunk.length > '\r\n'.length
  }
  /** Cancels the command that runs; null while none does. */
  #running: AbortController | null = null
  /** Receives the answer to the pending confirmation, or is null if there is none. */
  #answer: ((isYes: boolean) => void) | null = null
  #closed = false
  #promptTimer: ReturnType<typeof setInterval> | null = null
  /** Names of members, as the last status had them. */
  #names: ReadonlyMap<number, string> = new Map()
  #prompt = ''

  constructor(session: Session, options: ShellOptions, left: (exitCode: number) => void) {
    const confirm = (what: readonly Text[]) => this.#confirm(what.map(plain))
    this.#session = { ...session, view: { ...session.view, confirm } }
    this.#options = options
    this.#left = left
    this.#history = new History(options.historyFile)
    this.#values = new LongValues(session)
    this.#readline = createInterface({
      input: options.input,
      output: options.output,
      terminal: true,
      history: this.#history.newestFirst,
      historySize: HISTORY_LINES_MAX,
      completer: (line: string, done: (error: null, result: [string[], string]) => void) => {
        if (this.#values.isOpen) return done(null, [['\t'], ''])
        void complete(line, session).then(({ hits, partial }) => done(null, [[...hits], partial]))
      },
    })
  }

  start(): void {
    this.#options.input.prependListener('data', this.#noteInput)
    this.#readline.on('line', (line) => this.#entered(line))
    this.#readline.on('SIGINT', () => this.#interrupted())
    this.#readline.on('close', () => this.#leave())
    void this.#learnNames().then(() => this.#begin())
  }

  #begin(): void {
    if (this.#closed) return
    this.#refreshPrompt()
    // `true` keeps what the user typed before the first prompt.
    if (this.#running === null) this.#readline.prompt(true)
    this.#promptTimer = setInterval(() => this.#refreshPrompt(), PROMPT_POLL_MS)
  }

  /**
   * Asks for confirmation. The first line that arrives after the question is the answer. Lines that
   * were queued before it stay commands.
   */
  async #confirm(what: readonly string[]): Promise<boolean> {
    for (const line of what) this.#options.output.write(`${escapeControls(line, 'layout')}\n`)
    // Makes #refreshPrompt draw the usual prompt again after the question.
    this.#prompt = ''
    this.#readline.setPrompt('Type yes to go on: ')
    this.#readline.prompt()
    return new Promise((resolve) => {
      this.#answer = resolve
    })
  }

  #answered(isYes: boolean): void {
    const answer = this.#answer
    this.#answer = null
    answer?.(isYes)
  }

  #entered(line: string): void {
    if (this.#closed) return
    if (this.#answer !== null) return this.#answered(line.trim() === 'yes')
    const wasOpen = this.#values.isOpen
    for (const entered of this.#values.add(line, this.#isPasted)) {
      if (!entered.text.includes('\n')) this.#history.add(entered.text)
      this.#typedAhead.push(entered)
    }
    if (!wasOpen && this.#values.isOpen) this.#session.view.remark(GOES_ON)
    if (this.#running === null) void this.#work()
  }

  async #work(): Promise<void> {
    for (let line = this.#typedAhead.shift(); line !== undefined; line = this.#typedAhead.shift()) {
      const running = new AbortController()
      this.#running = running
      if (line.warning !== undefined) this.#session.view.remark(advice`warning: ${line.warning}`)
      const { leave } = await execute(this.#session, line.text, running.signal)
      this.#running = null
      if (this.#closed) return
      if (leave) {
        this.#readline.close()
        return
      }
    }
    if (this.#readline.line === '' && !this.#values.isOpen) this.#values.prompted()
    this.#refreshPrompt()
    // `true` keeps the cursor at the end of a paste that has only partly arrived.
    this.#readline.prompt(true)
  }

  /**
   * Handles Ctrl-C. It cancels a running command, or else clears the typed line and value. On an
   * empty line, or while cancelling, it leaves the shell.
   */
  #interrupted(): void {
    const running = this.#running
    const wasOpen = this.#values.isOpen
    this.#values.discard()
    if (running !== null) {
      this.#typedAhead.length = 0
      if (running.signal.aborted) this.#readline.close()
      else running.abort()
      this.#answered(false)
      return
    }
    if (this.#readline.line === '' && !wasOpen) {
      this.#readline.close()
      return
    }
    this.#options.output.write('^C\n')
    this.#readline.write(null, { ctrl: true, name: 'e' })
    this.#readline.write(null, { ctrl: true, name: 'u' })
    this.#refreshPrompt()
    this.#readline.prompt()
  }

  #leave(): void {
    if (this.#closed) return
    this.#closed = true
    if (this.#promptTimer !== null) clearInterval(this.#promptTimer)
    this.#running?.abort()
    this.#answered(false)
    this.#options.output.write('\n')
    this.#options.input.off('data', this.#noteInput)
    if (this.#values.isOpen) this.#session.view.remark('warning: the unfinished value is dropped')
    this.#left(EXIT.ok)
  }

  /** Draws the prompt again only when it has changed, and keeps the typed line. */
  #refreshPrompt(): void {
    if (this.#closed) return
    const prompt = this.#promptText()
    if (prompt === this.#prompt) return
    this.#prompt = prompt
    this.#readline.setPrompt(prompt)
    // Do not draw before the first prompt or while a command runs: #begin and #work draw the prompt
    // afterwards.
    if (this.#promptTimer !== null && this.#running === null) this.#readline.prompt(true)
  }

  #promptText(): string {
    if (this.#values.isOpen) return '... '
    const { client } = this.#session
    const { bold, cyan, yellow, dim } = pc.createColors(this.#options.color)
    const topic = bold(escapeControls(this.#options.topic))
    const leader = client.leader()
    if (leader === null) return `${topic}> `
    const { leaderId, term } = leader
    if (leaderId === null) return `${topic} ${yellow('no leader')}${dim(`@t${term}`)}> `
    const name = this.#names.get(leaderId)
    if (name === undefined) void this.#learnNames()
    return `${topic} ${cyan(escapeControls(name ?? `#${leaderId}`))}${dim(`@t${term}`)}> `
  }

  #learning = false

  async #learnNames(): Promise<void> {
    if (this.#learning) return
    this.#learning = true
    try {
      const status = await this.#session.client.status({ timeoutMs: STATUS_TIMEOUT_MS })
      const names = new Map(status.members.map(({ memberId, name }) => [memberId, name]))
      // `members` may lack the leader. Without an entry for it, the prompt would request the status
      // again and again.
      const name = leaderName(status)
      if (status.leaderId !== null && name !== null) names.set(status.leaderId, name)
      this.#names = names
    } catch {
      // The status request failed, so the prompt shows a leader with an unknown name by its
      // memberId.
    }
    this.#learning = false
    this.#refreshPrompt()
  }
}
