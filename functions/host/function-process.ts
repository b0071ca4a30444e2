/**
 * The process of one version of a function on the built-in engine, as its parent, the host
 * (`raft-p2p serve`), sees it. A process that stops answering is killed.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { descriptorLimit } from '../../base/descriptor-limit.ts'
import { PEER_HEADER, peerOf } from '../../hosting/http/caller.ts'
import { Forwarder } from '../../hosting/http/forward.ts'
import { readLines, startOfCut } from '../../hosting/printed-lines.ts'
import { redactorOf } from '../../hosting/redaction.ts'
import { isWork } from '../../protocol/host-ports.ts'
import { childCommand, childEnvironment } from '../child-command.ts'
import { killFirstWhenShort } from '../memory-shortage.ts'
import type {
  FromFunction,
  FunctionEvent,
  Runnable,
  StartMessage,
  ToFunction,
} from '../messages.ts'
import { allowedAddresses, deniedNetworks } from '../outbound.ts'
import type { RequestMeter } from '../request-meter.ts'
import { cutWorkLine } from '../serving/cut-work.ts'
import type { Running, RunningEvents } from '../serving/running.ts'
import { Watchdog } from '../serving/watchdog.ts'
import { NO_BINDINGS } from '../store/record.ts'

export interface FunctionProcessParts extends RunningEvents {
  readonly start: Omit<StartMessage, 'type' | 'peerKey' | 'outbound'>
  readonly unconfined: boolean
  readonly memoryMb?: number | undefined
  /** Gets the requests that the process has served directly. */
  readonly meter?: RequestMeter
  /** Takes back a caller's connection that was handed to the process with `take`. */
  readonly adopt: (socket: Socket) => void
}

/**
 * The default limit on resident memory. The heap may take half of it: buffers are allocated outside
 * the heap.
 */
const MEMORY_MB = 512
const START_MS_MAX = 15_000

export class FunctionProcess implements Running {
  readonly ready: Promise<void>
  readonly ended: Promise<string>
  /** The names of the handlers that the module exports. */
  exports: readonly string[] = []
  readonly #parts: Omit<FunctionProcessParts, 'start'>
  readonly #memoryMb: number
  readonly #child: ChildProcess
  readonly #peerKey = randomUUID()
  readonly #withoutSecrets: (text: string) => string
  readonly #watchdog = new Watchdog()
  #forwarder: Forwarder | null = null
  #usedMs: number | null = null
  #readyMs = 0
  #lastId = 0
  readonly #events = new Map<number, (error: string | null) => void>()
  /** Forwarded requests and events under way. */
  #open = 0
  /** Connections that were sent to the process, and whose receipt it has not confirmed yet. */
  readonly #offered = new Map<number, Socket>()
  #tasks = 0
  #isRetired = false
  /** Why the host has killed the process. */
  #problem: string | null = null
  #firstError = ''

  constructor({ start, ...parts }: FunctionProcessParts) {
    this.#parts = parts
    const { secrets } = start
    this.#withoutSecrets = redactorOf(secrets)
    this.#memoryMb = parts.memoryMb ?? MEMORY_MB
    this.#child = spawn(...childCommand(parts.unconfined, Math.floor(this.#memoryMb / 2)), {
      env: childEnvironment(),
      cwd: '/',
      stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
    })
    killFirstWhenShort(this.#child.pid)
    this.ended = new Promise((resolve) => {
      this.#child.on('error', ({ message }) => resolve(message))
      this.#child.once('close', (code, signal) => {
        resolve(this.#problem ?? (this.#firstError || `it ended with ${signal ?? `code ${code}`}`))
      })
    })
    this.ready = this.#untilReady()
    this.ready.catch(() => {})
    for (const stream of [this.#child.stdout, this.#child.stderr]) {
      if (stream)
        readLines(stream, (line, isCut) => this.#print(isCut ? startOfCut(line, secrets) : line))
    }
    this.#watchdog.watch(this, () => this.#tell({ type: 'ping' }))
    void this.ended.then(() => {
      for (const socket of this.#offered.values()) socket.destroy()
    })
    const outbound = { denied: deniedNetworks(), allowed: allowedAddresses(start) }
    this.#tell({ ...start, type: 'start', outbound, peerKey: this.#peerKey })
  }

  request(incoming: IncomingMessage, outgoing: ServerResponse): void {
    this.#forwarder?.request(incoming, outgoing, this.#done)
    this.#begin()
  }

  upgrade(incoming: IncomingMessage, socket: Duplex, head: Buffer): void {
    this.#forwarder?.upgrade(incoming, socket, head, this.#done)
    this.#begin()
  }

  /**
   * Hands a caller's paused connection to the process, which serves it directly. After `retire` the
   * process gives it back.
   */
  take(socket: Socket): void {
    const id = ++this.#lastId
    this.#offered.set(id, socket)
    // Keep this copy of the socket open until the process confirms or ends: Node never closes one
    // whose receiver was killed before taking it.
    const message = {
      type: 'connection',
      id,
      descriptorsMax: descriptorLimit(),
    } satisfies ToFunction
    this.#child.send(message, socket, { keepOpen: true }, () => {})
  }

  async run(event: FunctionEvent): Promise<string | null> {
    this.#begin()
    const id = ++this.#lastId
    const done = new Promise<string | null>((resolve) => this.#events.set(id, resolve))
    this.#tell({ type: 'event', id, ...event })
    const cancel = this.#watchdog.limitEvent(event.event)
    const error = await done
    cancel()
    this.#events.delete(id)
    this.#done()
    return error
  }

  retire(): void {
    if (this.#isRetired) return
    this.#isRetired = true
    this.#tell({ type: 'retire' })
    if (this.#open === 0) this.#tell({ type: 'finish' })
  }

  limit(durationMs: number, problem: string): () => void {
    return this.#watchdog.limit(durationMs, problem)
  }

  kill(problem = ''): void {
    const cut = cutWorkLine({ requests: this.#open, tasks: this.#tasks })
    if (this.#problem === null && cut !== null) this.#parts.printed(cut)
    this.#problem ??= problem
    this.#child.kill('SIGKILL')
  }

  #untilReady(): Promise<void> {
    const cancel = this.limit(START_MS_MAX, `it did not start within ${START_MS_MAX / 1000} s`)
    return new Promise((resolve, reject) => {
      void this.ended.then((reason) => {
        reject(new Error(reason))
        for (const end of this.#events.values()) end(reason || 'its process was ended')
      })
      this.#child.on('message', (message: FromFunction, socket) => {
        this.#watchdog.heard()
        if (message?.type !== 'ready') return this.#hear(message, socket as Socket | undefined)
        cancel()
        this.#forwarder = new Forwarder({
          target: { host: '127.0.0.1', port: message.port },
          added: (incoming) => [PEER_HEADER, `${this.#peerKey} ${peerOf(incoming)}`],
        })
        this.#readyMs = this.#watchdog.nowMs
        this.#firstError = ''
        this.exports = message.exports
        resolve()
      })
    })
  }

  #begin(): void {
    this.#open++
    this.#usedMs = this.#watchdog.nowMs
  }

  readonly #done = (): void => {
    this.#usedMs = this.#watchdog.nowMs
    if (--this.#open === 0 && this.#isRetired) this.#tell({ type: 'finish' })
  }

  /**
   * Handles an IPC message, which may have any shape: the module can send messages too, as some
   * packages do for a process manager.
   */
  #hear(message: Exclude<FromFunction, { type: 'ready' }>, socket: Socket | undefined): void {
    switch (message?.type) {
      case 'pong':
        this.#tasks = message.tasks
        if (isWork(message.work)) this.#parts.meter?.add(message.work)
        if (message.memoryMb > this.#memoryMb)
          this.kill(`it took more than ${this.#memoryMb} MB of memory`)
        else if (message.isUsed || this.#open > 0) this.#usedMs = this.#watchdog.nowMs
        else
          this.#parts.idle(
            this.#watchdog.nowMs - (this.#usedMs ?? this.#readyMs),
            this.#usedMs !== null,
          )
        break
      case 'done':
        this.#events.get(message.id)?.(message.error && this.#withoutSecrets(`${message.error}`))
        break
      case 'taken':
        this.#offered.get(message.id)?.destroy()
        this.#offered.delete(message.id)
        break
      case 'connection':
        if (socket !== undefined) this.#parts.adopt(socket)
        break
      case 'failed':
        this.kill(this.#withoutSecrets(`${message.reason}`))
        break
      case 'finished':
        this.#tasks = message.tasks
        this.kill()
    }
  }

  #print(raw: string): void {
    const line = this.#withoutSecrets(raw)
    if (this.#forwarder === null && /^(error: .*)?\w*Error/.test(line)) this.#firstError ||= line
    // A data: URL contains the module's whole code, so replace it with a short name.
    this.#parts.printed(line.replace(/data:text\/javascript;base64,[\w+/=]+/g, 'function.js'))
  }

  #tell(message: ToFunction): void {
    if (this.#child.connected) this.#child.send(message, () => {})
  }
}

/**
 * Loads the module as a host would. Resolves with the names of its handlers, and rejects with the
 * reason why it cannot be loaded.
 */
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
  const start = { ...runnable, urls: [], token: '', tls: {}, trustedProxies: [] }
  const ignore = (): void => {}
  const parts = { start, unconfined: false, printed: ignore, idle: ignore, adopt: ignore }
  const process = new FunctionProcess(parts)
  await process.ready
  process.kill()
  return process.exports
}
