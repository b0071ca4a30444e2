/**
 * Installs the globals of workerd, Cloudflare's runtime, that Node, Deno or Bun lack or define
 * differently.
 */

import { createHash, timingSafeEqual } from 'node:crypto'
import { createRequire } from 'node:module'
import { setTimeout as pause } from 'node:timers/promises'
import { WebSocket as ClientSocket } from 'ws'
import type { Bindings } from '../store/record.ts'
import { bodyBytes, FixedLengthStream, IdentityTransformStream } from './body.ts'
import { workerFetch } from './fetch.ts'
import { WorkerHeaders } from './headers.ts'
import { MODULE_URL } from './load.ts'
import { logError } from './log-error.ts'
import { WorkerRequest } from './request.ts'
import { WorkerResponse } from './response.ts'
import { binaryTypeOf, PairedSocket, WebSocketPair } from './web-socket.ts'

export function installGlobals(bindings: Bindings): void {
  PairedSocket.binaryType = binaryTypeOf(bindings)
  const classes = { Headers: WorkerHeaders, Request: WorkerRequest, Response: WorkerResponse }
  for (const [name, Class] of Object.entries(classes)) {
    define(Class, { name })
    define(Class.prototype, { [Symbol.toStringTag]: name })
  }
  const WebSocket = globalThis.WebSocket ?? ClientSocket
  define(WebSocket, {
    READY_STATE_CONNECTING: 0,
    READY_STATE_OPEN: 1,
    READY_STATE_CLOSING: 2,
    READY_STATE_CLOSED: 3,
  })
  define(globalThis, {
    ...classes,
    fetch: workerFetch,
    WebSocket,
    WebSocketPair,
    IdentityTransformStream,
    FixedLengthStream,
    self: globalThis,
    navigator: globalThis.navigator ?? { hardwareConcurrency: 1, language: 'en' },
    caches: { default: EMPTY_CACHE, open: async () => EMPTY_CACHE },
    scheduler: { wait: (ms: number, options?: object) => pause(ms, undefined, options) },
    reportError: (error: unknown) => logError(error),
    require: createRequire(MODULE_URL),
  })
  // Libraries check the user agent to decide where to look for `env` and how to open sockets.
  define(navigator, { userAgent: 'Cloudflare-Workers' })
  // The runtime's streaming WebAssembly functions accept only its native `Response`.
  const bytesIn = async (response: Response | Promise<Response>) => (await response).arrayBuffer()
  define(WebAssembly, {
    compileStreaming: async (response: Response) => WebAssembly.compile(await bytesIn(response)),
    instantiateStreaming: async (response: Response, imports?: WebAssembly.Imports) =>
      WebAssembly.instantiate(await bytesIn(response), imports),
  })
  extendCrypto()
  unlockProcess()
}

/**
 * Makes the description of the runtime assignable, as it is on workerd. OpenNext, for one, assigns
 * `process.version` and all of `process.versions`.
 */
function unlockProcess(): void {
  const { version, platform, arch } = process
  const values = { version, versions: { ...process.versions }, platform, arch }
  // This skips a property that the runtime does not let anyone redefine.
  for (const [key, value] of Object.entries(values)) {
    Reflect.defineProperty(process, key, { value, writable: true })
  }
  // The HTTP server, the package ws and Bun's own modules call `nextTick` on the global `process`,
  // so a replacement such as `{ env: {} }` must get `nextTick` too.
  const { nextTick } = process
  let current: unknown = process
  Object.defineProperty(globalThis, 'process', {
    get: () => current,
    set(given: Partial<NodeJS.Process> | undefined) {
      if (given?.nextTick === undefined) Reflect.set(Object(given), 'nextTick', nextTick)
      current = given
    },
  })
}

let hasWarned = false

/**
 * A cache that stores nothing. Any cache may drop an entry at any time, so code that uses one stays
 * correct.
 */
const EMPTY_CACHE = {
  match: async () => undefined,
  delete: async () => false,
  async put(_key: unknown, response: WorkerResponse): Promise<void> {
    if (!hasWarned) console.warn('caches: the Cache API stores nothing here, so every match misses')
    hasWarned = true
    // Cancel the body: it is usually one half of a cloned stream, which would be held in memory if
    // nobody read it.
    response.body?.cancel().catch(() => {})
  },
}

function extendCrypto(): void {
  const { subtle } = crypto
  const digest = subtle.digest.bind(subtle)
  define(subtle, {
    timingSafeEqual: (a: BufferSource, b: BufferSource) =>
      timingSafeEqual(bodyBytes(a), bodyBytes(b)),
    async digest(algorithm: AlgorithmIdentifier, data: BufferSource): Promise<ArrayBuffer> {
      const name = typeof algorithm === 'string' ? algorithm : algorithm?.name
      if (!/^md5$/i.test(name)) return digest(algorithm, data)
      return new Uint8Array(createHash('md5').update(bodyBytes(data)).digest()).buffer
    },
  })
}

/** Sets properties, even where the runtime has defined a getter or a constant. */
function define(target: object, values: Readonly<Record<string | symbol, unknown>>): void {
  for (const key of Reflect.ownKeys(values)) {
    Object.defineProperty(target, key, { value: values[key], writable: true, configurable: true })
  }
}
