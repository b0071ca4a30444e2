/**
 * One end of a *circuit*, a byte stream to another node that a third node (the relay) forwards.
 * Noise runs over it. It sends no more than the other end has given credit for, so that a slow
 * receiver slows the sender instead of filling the relay. It must never emit an event from inside a
 * stream method such as `write` or `destroy`.
 */
import { EventEmitter } from 'node:events'
import type { ByteStream } from '../../../protocol/secure/noise-channel.ts'
import type { Clock } from '../clock.ts'
import {
  CIRCUIT_BODY_BYTES_MAX,
  CIRCUIT_WINDOW_BYTES,
  type CircuitMessage,
  DATA_COST_BYTES,
  FIRST_WINDOW_BYTES,
  signal,
} from './relay-frames.ts'

/**
 * Credit is sent once this many bytes were read, so heartbeats alone cause few credit frames. This
 * plus the largest frame must fit into FIRST_WINDOW_BYTES, or a sender could wait for credit that
 * never comes.
 */
const CREDIT_STEP_BYTES = 32 * 1024

export interface CircuitParts {
  readonly clock: Clock
  /** Returns false when the message was dropped. */
  readonly send: (message: CircuitMessage) => boolean
  /** Called once, when the circuit ends. No frames may be passed to the circuit afterwards. */
  readonly ended: () => void
}

/** Emits data (Buffer), drain, error (Error) and close. */
export class Circuit extends EventEmitter implements ByteStream {
  /** Bytes that wait for credit. */
  writableLength = 0
  readonly #parts: CircuitParts
  #unsent: Uint8Array[] = []
  #creditBytes = FIRST_WINDOW_BYTES
  #unread: Buffer[] = []
  /** The bytes received and not yet credited, and how many of those have been read. */
  #receivedBytes = 0
  #readBytes = 0
  /** A circuit starts paused, because Noise attaches its listener only after the current turn. */
  #isPaused = true
  #isEnded = false

  constructor(parts: CircuitParts) {
    super()
    this.#parts = parts
    this.resume()
  }

  write(chunk: Buffer): boolean {
    if (this.#isEnded) return true
    for (let at = 0; at < chunk.length; at += CIRCUIT_BODY_BYTES_MAX) {
      this.#unsent.push(chunk.subarray(at, at + CIRCUIT_BODY_BYTES_MAX))
    }
    this.writableLength += chunk.length
    this.#flush()
    return this.writableLength === 0
  }

  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    if (!this.#isPaused) return
    this.#parts.clock.later(0, () => {
      this.#isPaused = false
      this.#deliver()
    })
  }

  end(): void {
    this.destroy()
  }

  destroy(): void {
    if (this.#isEnded) return
    this.#parts.send(signal('close'))
    this.lose(null)
  }

  received(body: Uint8Array): void {
    this.#receivedBytes += body.length + DATA_COST_BYTES
    if (this.#receivedBytes > CIRCUIT_WINDOW_BYTES) return this.break('the window was exceeded')
    // A body that has to wait is copied: a view would retain the whole buffer in which it arrived.
    const { buffer, byteOffset, length } = this.#isPaused ? body.slice() : body
    this.#unread.push(Buffer.from(buffer, byteOffset, length))
    this.#deliver()
  }

  credited(bytes: number): void {
    this.#creditBytes += bytes
    if (this.#creditBytes > CIRCUIT_WINDOW_BYTES) return this.break('too much credit was given')
    if (this.writableLength === 0) return
    this.#flush()
    if (this.writableLength === 0 && !this.#isEnded) this.emit('drain')
  }

  /** Ends the circuit with an error, and tells the relay. */
  break(problem: string): void {
    if (!this.#isEnded) this.#parts.send(signal('break'))
    this.lose(problem)
  }

  /**
   * Ends the circuit without telling the relay. `problem` is null when one of the ends closed it
   * normally.
   */
  lose(problem: string | null): void {
    if (this.#isEnded) return
    this.#isEnded = true
    this.#unsent = []
    this.#unread = []
    this.writableLength = 0
    this.#parts.ended()
    this.#parts.clock.later(0, () => {
      if (problem !== null) this.emit('error', new Error(problem))
      this.emit('close')
    })
  }

  #flush(): void {
    for (let body = this.#unsent[0]; body !== undefined; body = this.#unsent[0]) {
      if (body.length + DATA_COST_BYTES > this.#creditBytes) return
      this.#unsent.shift()
      this.#creditBytes -= body.length + DATA_COST_BYTES
      this.writableLength -= body.length
      this.#send({ event: 'data', creditBytes: 0, body })
    }
  }

  #deliver(): void {
    while (!this.#isPaused) {
      const chunk = this.#unread.shift()
      if (chunk === undefined) break
      this.#readBytes += chunk.length + DATA_COST_BYTES
      if (chunk.length > 0) this.emit('data', chunk)
    }
    if (this.#readBytes < CREDIT_STEP_BYTES || this.#isEnded) return
    this.#send(signal('credit', this.#readBytes))
    this.#receivedBytes -= this.#readBytes
    this.#readBytes = 0
  }

  /**
   * Breaks the circuit if the message is dropped, because a byte stream cannot go on after a lost
   * frame.
   */
  #send(message: CircuitMessage): void {
    if (!this.#parts.send(message)) this.break('the link to the relay is full or gone')
  }
}
