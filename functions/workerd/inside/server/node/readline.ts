/** `node:readline` for streams that are no terminals. workerd's version reads nothing. */
import { EventEmitter } from 'node:events'
import readline from 'node:readline'
import promises from 'node:readline/promises'
import { Readable, type Writable } from 'node:stream'
import { StringDecoder } from 'node:string_decoder'
import { define } from '../patch.ts'

interface Options {
  readonly input: Readable
  readonly output?: Writable | undefined
  readonly prompt?: string
  readonly signal?: AbortSignal
}

const UNREAD_LINES_MAX = 1024

export class Interface extends EventEmitter {
  readonly input: Readable
  readonly output: Writable | undefined
  readonly terminal = false
  closed = false
  #prompt: string
  readonly #decoder = new StringDecoder()
  #rest = ''
  #endedInReturn = false
  #answer: ((line: string) => void) | null = null

  constructor(given: Options | Readable, output?: Writable) {
    super()
    const options: Options = 'input' in given ? given : { input: given, output }
    this.input = options.input
    this.output = options.output
    this.#prompt = options.prompt ?? '> '
    options.signal?.addEventListener('abort', () => this.close())
    // A server with an interactive console exits when its input ends. So stdin never ends here, and
    // never gives a line.
    if (this.input === process.stdin) return
    const failed = (error: Error): boolean => this.emit('error', error)
    const take = (piece: Buffer): void => this.write(piece)
    const end = (): void => {
      if (this.#rest !== '') this.emit('line', this.#rest)
      this.close()
    }
    this.input.on('data', take).on('end', end).on('error', failed).resume()
    this.once('close', () => this.input.off('data', take).off('end', end).off('error', failed))
  }

  write(piece: Buffer | string): void {
    const text = this.#decoder.write(piece)
    const lines = (this.#endedInReturn ? text.replace(/^\n/, '') : text).split(/\r\n|\r|\n/)
    this.#endedInReturn = text.endsWith('\r')
    lines[0] = this.#rest + lines[0]
    this.#rest = lines.pop() as string
    for (const line of lines) {
      const answer = this.#answer
      this.#answer = null
      if (answer === null) this.emit('line', line)
      else answer(line)
    }
  }

  /** It serves both the callback API and that with promises. */
  question(query: string, ...rest: unknown[]): Promise<string> {
    this.output?.write(query)
    return new Promise((resolve) => {
      this.#answer = (rest.find((one) => typeof one === 'function') as typeof resolve) ?? resolve
    })
  }

  setPrompt(prompt: string): void {
    this.#prompt = prompt
  }

  getPrompt(): string {
    return this.#prompt
  }

  prompt(): void {
    this.output?.write(this.#prompt)
  }

  pause(): this {
    this.input.pause()
    this.emit('pause')
    return this
  }

  resume(): this {
    this.input.resume()
    this.emit('resume')
    return this
  }

  close(): void {
    if (this.closed) return
    this.closed = true
    this.pause().emit('close')
  }

  [Symbol.dispose](): void {
    this.close()
  }

  [Symbol.asyncIterator](): AsyncIterator<string> {
    const read = (): unknown => this.closed || this.resume()
    const lines = new Readable({ objectMode: true, highWaterMark: UNREAD_LINES_MAX, read })
    this.on('line', (line) => this.closed || lines.destroyed || lines.push(line) || this.pause())
    this.on('error', (error) => lines.destroy(error)).once('close', () => lines.push(null))
    if (this.closed) lines.push(null)
    return lines[Symbol.asyncIterator]()
  }
}

export function provideReadline(): void {
  const createInterface = (given: Options, output?: Writable) => new Interface(given, output)
  Object.setPrototypeOf(Interface.prototype, readline.Interface.prototype)
  define(promises, { Interface, createInterface })
  define(readline, { Interface, createInterface, promises })
}
