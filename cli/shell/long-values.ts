/**
 * Joins the lines of a value that is typed or pasted on a terminal, such as indented JSON. The
 * closing bracket or quote marks its end, because not every terminal marks a paste, and one paste
 * may hold several commands. This does not apply to scripts, which have one command per line.
 */
import { advice, onCluster, type Text } from '../../base/pure/advice.ts'
import { wordFor } from '../output/words.ts'
import { commandOf, findCommand } from './dispatch.ts'
import type { Session } from './execute.ts'

/** A command to run, with a warning to print before it. */
export interface Entered {
  readonly text: string
  readonly warning?: Text
}

const UNCLOSED = 'the value ends without its closing bracket or quote'
const ONE_LINE = advice`the value above has ended with its line. For text of several lines: ${onCluster('put KEY')} < FILE`

export class LongValues {
  readonly #session: Session
  #lines: string[] = []
  /** The bracket or quote with which the value begins, and how many are open. */
  #opener = ''
  #depth = 0
  /**
   * The offset of the value if it is an argument of CALL or ASK, which must be quoted as one word.
   */
  #argumentAt: number | null = null
  #followsValue = false

  constructor(session: Session) {
    this.#session = session
  }

  /** Whether a value waits for more lines. */
  get isOpen(): boolean {
    return this.#lines.length > 0
  }

  discard(): void {
    this.#lines = []
  }

  /** Takes a line, and returns the commands that it completes. */
  add(line: string, isPasted: boolean): Entered[] {
    if (!this.isOpen) return this.#begin(line)
    if (line === '' && !isPasted) return [{ text: this.#take(), warning: UNCLOSED }]
    // Inside brackets, a line that begins with a command name ends the value, because no line of
    // JSON begins so. Inside quotes it may be ordinary text.
    if (/[[{]/.test(this.#opener) && this.#isCommand(line))
      return [{ text: this.#take(), warning: UNCLOSED }, ...this.#begin(line)]
    this.#lines.push(line)
    this.#count(line)
    if (this.#depth > 0) return []
    const text = this.#take()
    const start = this.#argumentAt
    if (start === null) return [{ text }]
    const end = text.length - line.length + bracketsOf(line).search(/[\]}][^\]}]*$/) + 1
    const word = wordFor(Buffer.from(text.slice(start, end)), 'always')
    return [{ text: text.slice(0, start) + word + text.slice(end) }]
  }

  /**
   * Call this when the user has seen a prompt. The next line is then not part of an earlier paste.
   */
  prompted(): void {
    this.#followsValue = false
  }

  #begin(text: string): Entered[] {
    const isStray = this.#followsValue && /^\s*[^\s#]/.test(text) && !this.#isCommand(text.trim())
    this.#argumentAt = openArgumentIn(text)
    const value = this.#argumentAt === null ? this.#valueOf(text) : text.slice(this.#argumentAt)
    this.#followsValue = value !== ''
    this.#opener = /^[[{"']/.exec(value)?.[0] ?? ''
    this.#depth = this.#opener.length
    if (this.#depth > 0) this.#count(value.slice(1))
    if (this.#depth <= 0) return [{ text, ...(isStray && { warning: ONE_LINE }) }]
    this.#lines = [text]
    return []
  }

  #count(line: string): void {
    const plain = line.replace(/\\./g, '')
    if (this.#opener === "'") {
      if (/'(?!\w)/.test(plain)) this.#depth = 0
    } else if (this.#opener === '"') this.#depth = plain.split('"').length % 2
    else {
      const bare = bracketsOf(line)
      this.#depth += bare.split(/[[{]/).length - bare.split(/[\]}]/).length
    }
  }

  #take(): string {
    return this.#lines.splice(0).join('\n')
  }

  #isCommand(line: string): boolean {
    const [word = ''] = line.split(/\s/, 1)
    const { dotCommands } = this.#session
    return word === 'raft-p2p' || dotCommands.has(word.toLowerCase()) || !!commandOf(word)
  }

  #valueOf(line: string): string {
    try {
      const found = findCommand(line, this.#session.readers, this.#session.dotCommands)
      return (found.type === 'run' && found.value) || ''
    } catch {
      // Ignore the error here. It is shown when the line runs.
      return ''
    }
  }
}

/** Blanks out the strings of a line, so that only its own brackets remain, each at its place. */
function bracketsOf(line: string): string {
  return line.replace(/\\./g, '__').replace(/"[^"]*"/g, (text) => '_'.repeat(text.length))
}

/** Returns where an argument of CALL or ASK begins whose bracket stays open, or null. */
function openArgumentIn(line: string): number | null {
  if (!commandOf(line.trim().split(/\s/, 1)[0] ?? '')?.usage.includes('[argument...]')) return null
  const open: number[] = []
  for (const { 0: bracket, index } of bracketsOf(line).matchAll(/[[\]{}]/g)) {
    if ('[{'.includes(bracket)) open.push(index)
    else open.pop()
  }
  return open.find((at) => /\s/.test(line[at - 1] ?? '')) ?? null
}
