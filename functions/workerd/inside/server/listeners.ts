/**
 * The servers that a deployed Node, Deno or Bun program has started inside workerd. No port really
 * opens: a port number only tells the servers apart.
 */

import process from 'node:process'
import { fullStackOf } from '../causes.ts'
import { isReported } from './uncaught.ts'

export type Handler = (request: Request) => Promise<Response>

export class Listeners {
  readonly #all = new Map<Handler, number>()
  readonly #first = Promise.withResolvers<void>()
  /** Resolves when the first server listens. */
  readonly first = this.#first.promise

  /** Returns the function that removes the server. */
  add(port: number, handler: Handler): () => void {
    this.#all.set(handler, port)
    this.#first.resolve()
    if (this.#all.size > 1) {
      console.warn(
        `the program listens on the ports ${[...this.#all.values()].join(' and ')}, but only ${this.#all.get(this.chosen as Handler)} gets requests. The setting PORT chooses another`,
      )
    }
    return () => void this.#all.delete(handler)
  }

  get chosen(): Handler | undefined {
    return this.on(Number(process.env.PORT)) ?? this.#all.keys().next().value
  }

  on(port: number): Handler | undefined {
    return [...this.#all].find(([, own]) => own === port)?.[0]
  }
}

export function addressOf(request: Request): string {
  return request.headers.get('cf-connecting-ip') ?? '127.0.0.1'
}

export function checkedResponse(result: unknown): Response {
  if (result instanceof Response) return result
  throw new TypeError(`the handler must return a Response, but returned ${typeof result}`)
}

export function failure(error: unknown): Response {
  if (!isReported(error)) console.error(fullStackOf(error))
  return new Response('Internal Server Error', { status: 500 })
}
