/**
 * Runs the calls of `env.kv`, `env.lock` and `env.once` for a function on workerd. A call ends, and
 * frees its lock, when the function's request is gone.
 */

import { once } from 'node:events'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { readStreamBytes } from '../../../base/text/read.ts'
import type { Client, Held, Office } from '../../../client/client.ts'
import { onAbort } from '../../../client/signals.ts'
import { withGrantAdvice } from '../../bindings/refusals.ts'
import { type FromHost, lineOf, messageIn, OPTIONS_AT, type ToHost } from './call-messages.ts'

const CALL_BYTES_MAX = 64 * 1024 * 1024
/**
 * How often a call looks for an earlier watch, whose request may have been cancelled. A count,
 * unlike a time, also gives a stalled host enough turns to read that request.
 */
const WATCH_POLLS_MAX = 30
/**
 * In these methods the argument before the options is the *work*: the function's callback, which
 * runs under the lock.
 */
const WITH_WORK = ['lock', 'semaphore', 'once']

export class ClientCalls {
  readonly #name: string
  readonly #client: () => Client
  readonly #open = new Map<string, OpenCall>()

  constructor(name: string, client: () => Client) {
    this.#name = name
    this.#client = client
  }

  async serve(incoming: IncomingMessage, outgoing: ServerResponse): Promise<void> {
    const message = messageIn(
      `${await readStreamBytes(incoming, 'a call of env.kv', CALL_BYTES_MAX)}`,
    ) as ToHost
    if (!('method' in message)) {
      this.#open.get(message.id)?.hear(message)
      return void outgoing.end()
    }
    const isOvertaken = (id: string): boolean => !this.#open.has(id)
    for (let count = 0; count < WATCH_POLLS_MAX && message.after?.some(isOvertaken); count++)
      await sleep(1)
    if (incoming.socket.destroyed) return
    const call = new OpenCall(outgoing)
    this.#open.set(message.id, call)
    const last = await call.run(this.#client(), message).then(
      (value): FromHost => ({ type: 'result', value }),
      (error): FromHost =>
        error === call.thrown
          ? { type: 'rethrow' }
          : { type: 'error', value: withGrantAdvice(error, this.#name, message.args[0]) },
    )
    this.#open.delete(message.id)
    outgoing.end(lineOf(last))
  }
}

class OpenCall {
  /** Stands for what the function's work has thrown. */
  readonly thrown = new Error('the request of the function ended before its work did')
  readonly #outgoing: ServerResponse
  readonly #abort = new AbortController()
  #isGone = false
  #work: { resolve(value: unknown): void; reject(error: Error): void } | null = null

  constructor(outgoing: ServerResponse) {
    this.#outgoing = outgoing.once('close', () => {
      if (outgoing.writableEnded) return
      this.#isGone = true
      this.#abort.abort()
      this.#work?.reject(this.thrown)
    })
  }

  hear(message: ToHost): void {
    if (message.type === 'abort') this.#abort.abort()
    if (message.type === 'returned') this.#work?.resolve(message.value)
    if (message.type === 'threw')
      this.#work?.reject(Object.assign(this.thrown, { message: message.value }))
  }

  async run(
    client: Client,
    { type, method, args }: Extract<ToHost, { method: string }>,
  ): Promise<unknown> {
    if (!Object.hasOwn(OPTIONS_AT, method)) throw new TypeError(`env.kv has no method ${method}`)
    const at = OPTIONS_AT[method]
    const { signal } = this.#abort
    const options = args[at] ?? {}
    // Options of a wrong type stay as they are, so that the client refuses them.
    if (typeof options === 'object') {
      if ('signal' in options || method === 'watch') this.#send({ type: 'begun' })
      args[at] = { ...options, signal }
    }
    if (WITH_WORK.includes(method)) args[at - 1] = (held: Held) => this.#delegate(held)
    const result = (client[method] as (...given: unknown[]) => unknown)(...args)
    if (method === 'elect') {
      const office = (await result) as Office
      return this.#delegate(office).finally(() => office.resign())
    }
    if (type === 'call') return result
    for await (const value of result as AsyncIterable<unknown>) {
      if (!this.#send({ type: 'item', value })) await once(this.#outgoing, 'drain', { signal })
    }
    return undefined
  }

  /** Lets the function do its work, and waits for the outcome. */
  #delegate({ token, proof, lease, signal }: Held): Promise<unknown> {
    if (this.#isGone) return Promise.reject(this.thrown)
    this.#send({ type: 'work', value: { token, proof, lease } })
    return new Promise((resolve, reject) => {
      this.#work = { resolve, reject }
    }).finally(onAbort(signal, () => this.#send({ type: 'lost', value: signal.reason })))
  }

  #send(message: FromHost): boolean {
    return !this.#isGone && this.#outgoing.write(lineOf(message))
  }
}
