/**
 * The process of one version of a function, as its host sees it. The runtime lets it read its own program only, write no file and start no
 * process. One that stops answering is ended.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { request as httpRequest, type IncomingMessage, type ServerResponse } from 'node:http'
import { createInterface } from 'node:readline'
import { pipeline } from 'node:stream/promises'
import { fileURLToPath } from 'node:url'
import type { FromFunction, FunctionEvent, Runnable, ToFunction } from './messages.ts'
import { NO_BINDINGS, NOT_ON_BUN } from './record.ts'

export type { FromFunction, ToFunction }

export interface FunctionProcessParts {
  readonly start: ToFunction & { readonly type: 'start' }
  /** What the function prints. */
  readonly printed: (line: string) => void
}

const HEAP_MB_MAX = 256
/** Buffers lie outside of the heap. */
const MEMORY_MB_MAX = 512
const START_MS_MAX = 15_000
/** A secret in JSON has lines such as `}`, which other text has too. */
const HIDDEN_CHARS_MIN = 4
const PING_MS = 1000
/** An endless loop answers no ping. */
const SILENT_MS_MAX = 10_000
const ANSWER_MS_MAX = 30_000
const EVENT_MS_MAX = 15 * 60_000
const RETIRE_MS_MAX = 30_000

export class FunctionProcess {
  /** Rejects when the code cannot be loaded. */
  readonly ready: Promise<void>
  readonly ended: Promise<string>
  readonly #child: ChildProcess
  /** What the module has. */
  exports: readonly string[] = []
  #port = 0
  #heardMs = performance.now()
  #lastId = 0
  readonly #events = new Map<number, (error: string | null) => void>()
  /** Requests and events under way. */
  #open = 0
  #isRetired = false
  #problem = ''
  readonly #secretLines: readonly string[]

  constructor({ start, printed }: FunctionProcessParts) {
    this.#secretLines = Object.values(start.secrets)
      .flatMap((secret) => secret.split(/[\r\n]/).map((line) => line.trim()))
      .filter((line) => line.length >= HIDDEN_CHARS_MIN)
      .sort((a, b) => b.length - a.length)
    const [file, ...args] = commandLine()
    this.#child = spawn(file as string, args, {
      // No secret of this process is for the function.
      env: { PATH: process.env.PATH, HOME: '/', NO_COLOR: '1' },
      cwd: '/',
      stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
    })
    for (const stream of [this.#child.stdout, this.#child.stderr]) {
      if (stream === null) continue
      createInterface({ input: stream }).on('line', (raw) => {
        const line = this.#withoutSecrets(raw)
        if (this.#port === 0 && /^(error: .*)?\w*Error/.test(line)) this.#problem ||= line
        // Its address holds all of its code.
        printed(line.replace(/data:text\/javascript;base64,[\w+/=]+/, 'function.js'))
      })
    }
    this.ended = new Promise((resolve) => {
      this.#child.once('error', ({ message }) => resolve(message))
      this.#child.once('close', (code, signal) => {
        resolve(this.#problem || `it ended with ${signal ?? `code ${code}`}`)
      })
    })
    this.ready = new Promise((resolve, reject) => {
      const timer = setTimeout(() => this.kill('it did not start in time'), START_MS_MAX)
      void this.ended.then((reason) => {
        clearTimeout(timer)
        reject(new Error(reason))
      })
      this.#child.on('message', (message: FromFunction) => {
        if (message.type !== 'ready') return this.#hear(message)
        clearTimeout(timer)
        this.#port = message.port
        this.exports = message.exports
        resolve()
      })
    })
    this.ready.catch(() => {})
    this.#watch()
    this.#tell(start)
  }

  /** Passes a request on, and the answer back. */
  async answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    this.#open++
    try {
      const answer = await this.#forward(request)
      response.writeHead(answer.statusCode ?? 502, answer.rawHeaders)
      await pipeline(answer, response)
    } finally {
      this.#open--
      this.#endIfIdle()
    }
  }

  /** Resolves with what the function threw, or null. */
  async run(event: FunctionEvent['event'], about: unknown): Promise<string | null> {
    this.#open++
    const id = ++this.#lastId
    const done = new Promise<string | null>((resolve) => this.#events.set(id, resolve))
    this.#tell({ type: 'event', id, event, about } as ToFunction)
    const late = setTimeout(() => this.kill(`${event} did not end in time`), EVENT_MS_MAX)
    try {
      return await Promise.race([done, this.ended])
    } finally {
      clearTimeout(late)
      this.#events.delete(id)
      this.#open--
      this.#endIfIdle()
    }
  }

  /** Another version takes the new requests. This one ends what it has begun. */
  retire(): void {
    this.#isRetired = true
    this.#endIfIdle()
    setTimeout(() => this.kill(), RETIRE_MS_MAX).unref()
  }

  kill(problem = ''): void {
    if (problem !== '') this.#problem = problem
    this.#child.kill('SIGKILL')
  }

  #forward(request: IncomingMessage): Promise<IncomingMessage> {
    return new Promise((resolve, reject) => {
      const { method, url, rawHeaders: headers } = request
      const where = { host: '127.0.0.1', port: this.#port, agent: false, method, path: url }
      const forwarded = httpRequest({ ...where, headers, timeout: ANSWER_MS_MAX })
      forwarded.once('response', resolve).once('error', reject)
      forwarded.once('timeout', () => forwarded.destroy(new Error('the function did not answer')))
      pipeline(request, forwarded).catch(reject)
    })
  }

  #hear(message: Exclude<FromFunction, { type: 'ready' }>): void {
    this.#heardMs = performance.now()
    if (message.type === 'failed') this.kill(this.#withoutSecrets(message.reason))
    else if (message.type === 'done') {
      this.#events.get(message.id)?.(message.error && this.#withoutSecrets(`${message.error}`))
    } else if (message.memoryMb > MEMORY_MB_MAX) this.kill(`it took more than ${MEMORY_MB_MAX} MB`)
  }

  #withoutSecrets(text: string): string {
    return this.#secretLines.reduce((rest, secret) => rest.replaceAll(secret, '[secret]'), text)
  }

  #watch(): void {
    const timer = setInterval(() => {
      if (performance.now() - this.#heardMs > SILENT_MS_MAX) this.kill('it did not answer any more')
      else this.#tell({ type: 'ping' })
    }, PING_MS)
    void this.ended.then(() => clearInterval(timer))
  }

  #endIfIdle(): void {
    if (this.#isRetired && this.#open === 0) this.kill()
  }

  #tell(message: ToFunction): void {
    if (this.#child.connected) this.#child.send(message, () => {})
  }
}

/** Loads the module as a host would. Resolves with what it has, and rejects with the reason why it cannot be loaded. */
export async function exportsOf(module: string | Runnable): Promise<readonly string[]> {
  const runnable =
    typeof module === 'string'
      ? {
          code: module,
          sourceMap: null,
          name: '',
          bindings: NO_BINDINGS,
          settings: {},
          secrets: {},
        }
      : module
  const start = { ...runnable, type: 'start', urls: [], token: '', tls: {} } as const
  const process = new FunctionProcess({ start, printed: () => {} })
  await process.ready
  process.kill()
  return process.exports
}

/** With the permissions that the runtime knows. Throws where there are none. */
function commandLine(): string[] {
  // One file with all that it imports (scripts/bundle-function.ts).
  const child = fileURLToPath(new URL('./child.mjs', import.meta.url))
  if ('Bun' in globalThis) throw new Error(NOT_ON_BUN)
  if ('Deno' in globalThis) {
    const heap = `--v8-flags=--max-old-space-size=${HEAP_MB_MAX}`
    return [
      process.execPath,
      'run',
      heap,
      '--allow-net',
      '--allow-env',
      `--allow-read=${child}`,
      child,
    ]
  }
  const known = process.allowedNodeEnvironmentFlags
  return [
    process.execPath,
    known.has('--permission') ? '--permission' : '--experimental-permission',
    `--allow-fs-read=${child}`,
    // Since Node 25 the network needs a permission.
    ...(known.has('--allow-net') ? ['--allow-net'] : []),
    `--max-old-space-size=${HEAP_MB_MAX}`,
    '--experimental-vm-modules',
    '--no-warnings',
    child,
  ]
}
