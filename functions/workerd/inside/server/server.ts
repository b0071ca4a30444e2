/**
 * Runs a Node, Deno or Bun server inside one Durable Object. Only there does workerd let requests
 * share timers, connections and WebSockets, as they do in a process. The program is a function, so
 * an object that starts again never finds the variables of an earlier one.
 */

import { Socket } from 'node:net'
import process from 'node:process'
import { LISTEN_MS_MAX, type ProgramFacts, SERVER_CLASS, START_URL } from '../../server-program.ts'
import { fullStackOf } from '../causes.ts'
import { provideBroadcastChannel } from './broadcast-channel.ts'
import { bunOf } from './bun.ts'
import { Compression } from './compression.ts'
import { denoOf } from './deno.ts'
import { completeFetch } from './fetch.ts'
import { failure, Listeners } from './listeners.ts'
import { catchListen } from './node/http-server.ts'
import { completeModules } from './node/modules.ts'
import { prepareProcess, Scope } from './scope.ts'
import { catchUncaught } from './uncaught.ts'

type Program = (scope: Scope, require: Scope['require']) => Promise<void>
type Stub = { fetch(request: Request | string): Promise<Response> }
type Context = { readonly exports: Record<typeof SERVER_CLASS, { getByName(name: string): Stub }> }
type State = Context & { readonly id: { readonly name?: string }; abort(reason: string): void }

/**
 * workerd evicts an object that has no timer for 10 s, or no caller for 70 s. So this one calls
 * itself, until the host puts the function to sleep.
 */
const AWAKE_MS = 30_000
const AWAKE_URL = 'http://awake.invalid/'
/**
 * `@hono/node-server` replaces these globals with classes that workerd cannot send. As own
 * properties they can be restored.
 */
const NATIVE = { Request, Response }
Object.defineProperties(globalThis, Object.getOwnPropertyDescriptors(NATIVE))

export default {
  async fetch(request: Request, _env: unknown, context: Context): Promise<Response> {
    const send = (): Promise<Response> => stubOf(context).fetch(request)
    // The first call can fail after the instance that ran the object was lost.
    const isRepeatable = request.body === null && ['GET', 'HEAD'].includes(request.method)
    return send().catch((error) => (isRepeatable && error.retryable ? send() : failure(error)))
  },
}

function stubOf({ exports }: Context): Stub {
  return exports[SERVER_CLASS].getByName('server')
}

export function serverClass(
  facts: ProgramFacts,
  workers: { readonly env: object },
  program: Program,
): unknown {
  catchUncaught()
  completeModules(facts.modifiedMs)
  return class {
    readonly #state: State
    readonly #listeners = new Listeners()
    readonly #compression = new Compression()
    #started: Promise<void> | undefined
    #awake: NodeJS.Timeout | undefined

    constructor(state: State) {
      this.#state = state
    }

    async fetch(request: Request): Promise<Response> {
      if (this.#state.id.name === 'trial')
        return tryOffline((env) => this.#start({ ...workers, env }), workers.env)
      if (request.url === AWAKE_URL) return new NATIVE.Response()
      this.#awake ??= setInterval(
        () =>
          stubOf(this.#state)
            .fetch(AWAKE_URL)
            .catch(() => {}),
        AWAKE_MS,
      )
      this.#started ??= this.#start(workers)
      await this.#started.catch((error) => this.#end(error))
      const handler = this.#listeners.chosen
      if (handler === undefined) return this.#end(new Error('the program has closed its server'))
      if (request.url === START_URL) return new NATIVE.Response()
      return this.#compression
        .answer(request, handler)
        .then(withSoundBody)
        .then(withoutEncoding, failure)
    }

    /** The next request starts the program again. */
    #end(error: unknown): Response {
      const response = failure(error)
      this.#state.abort('the server has ended')
      return response
    }

    #start(module: object): Promise<void> {
      return new Promise((resolve, reject) => {
        let fail = reject
        const late = `the program must start a server within ${LISTEN_MS_MAX / 1000} s, but has not`
        const timer = setTimeout(() => reject(late), LISTEN_MS_MAX)
        prepareProcess(facts, (error) => fail(error))
        Object.assign(globalThis, NATIVE)
        run(facts, module, program, this.#listeners).catch((error) => fail(error))
        // `run` has now installed the runtime's globals, and the program has not begun. These
        // classes are restored once it listens.
        const classes = { Request, Response }
        // The program may never return, as with `await server.finished`. The timer lets the
        // statements after `listen()` run first.
        void this.#listeners.first.then(() =>
          setTimeout(() => {
            clearTimeout(timer)
            Object.assign(globalThis, classes)
            fail = (error) => this.#end(error)
            resolve()
          }),
        )
      })
    }
  }
}

async function run(
  facts: ProgramFacts,
  workers: object,
  program: Program,
  listeners: Listeners,
): Promise<void> {
  catchListen(listeners)
  completeFetch(facts.runtime, listeners)
  provideBroadcastChannel()
  const api = { Node: null, Deno: denoOf, Bun: bunOf }[facts.runtime]?.(facts, listeners)
  const scope = new Scope(facts.main, { 'cloudflare:workers': () => workers, bun: () => api })
  if (api !== undefined) {
    for (const [name, text] of Object.entries(facts.missing)) Reflect.set(api, name, refusing(text))
    Reflect.set(globalThis, facts.runtime, api)
  }
  // Outside a microtask, the first `require` of a module of Node runs all pending microtasks.
  await Promise.resolve()
  await program(scope, scope.require)
  const { fetch, routes } = Object(scope.exported)
  if (listeners.chosen !== undefined || !(fetch || routes)) return
  api?.serve(facts.runtime === 'Bun' ? scope.exported : fetch.bind(scope.exported))
}

function refusing(text: string): unknown {
  const refuse = (): never => {
    throw new Error(text)
  }
  return new Proxy(class {}, { get: refuse, apply: refuse, construct: refuse })
}

/**
 * Answers the trial start of a deploy (../../trial.ts) with the reason why the program does not
 * start. The trial has no network and no bindings, so a program passes as soon as it uses either.
 * The hosts check the start of such a program instead (functions/host/start-check.ts).
 */
function tryOffline(start: (env: object) => Promise<void>, env: object): Promise<Response> {
  return new Promise<string>((resolve) => {
    const fail = (error: unknown): void => resolve(`${fullStackOf(error)}`)
    globalThis.fetch = () => new Promise(() => resolve(''))
    Socket.prototype.connect = function (this: Socket) {
      resolve('')
      return this
    }
    addEventListener('unhandledrejection', () => {
      const isTaken = ['unhandledRejection', 'uncaughtException'].some(
        (name) => process.listenerCount(name) > 0,
      )
      if (!isTaken) fail('the program must handle this rejection, but does not')
    })
    const get = (_: object, name: string): unknown => {
      const value = Reflect.get(env, name)
      if (value instanceof Object) resolve('')
      return value
    }
    start(new Proxy({}, { get })).then(() => resolve(''), fail)
  }).then((reason) => {
    if (reason !== '') console.error(reason)
    return new NATIVE.Response(null, { status: reason === '' ? 200 : 500 })
  })
}

/** Rejects if the body has failed already. workerd would drop the connection, and log nothing. */
async function withSoundBody(response: Response): Promise<Response> {
  const reader = response.body?.getReader()
  // workerd takes a microtask to reject `closed`.
  await Promise.race([reader?.closed, Promise.resolve().then().then()])
  reader?.releaseLock()
  return response
}

/** A server compresses a body itself, and workerd would compress it again. */
function withoutEncoding(response: Response): Response {
  const { body, status, statusText, headers, url } = response
  const init = { status, statusText, headers, encodeBody: 'manual' }
  return url === '' && headers.has('content-encoding') ? new Response(body, init) : response
}
