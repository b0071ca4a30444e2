/** Runs inside workerd, and makes the bindings that it does not have by itself. */
import type { Held } from '../../../client/client.ts'
import { decodeResult, encodeResult } from '../../../client/coordination/result-values.ts'
import { type Method, OPTIONS_AT } from '../bindings/call-messages.ts'
import { putInParts } from './call-size.ts'
import { call, type Host, iterate, type Work, watch } from './host-calls.ts'

export { unavailable } from '../../bindings/unavailable.ts'
export { logUncaughtErrors } from './uncaught-log.ts'

interface Inner {
  readonly host: Host
}
type Callable = (...args: unknown[]) => unknown

export function bytes({ buffer }: { readonly buffer: ArrayBuffer }): Uint8Array {
  return new Uint8Array(buffer)
}

export function lock({ host }: Inner): Callable {
  return (...args) => underLock(host, 'lock', args)
}

export function once({ host }: Inner): Callable {
  return async (...args) => {
    const work = workIn('once', args)
    return call(host, 'once', args, async (held) => decodeResult(encodeResult(await work(held))))
  }
}

export function kv({ host }: Inner): Record<string, Callable> {
  const methods = Object.keys(OPTIONS_AT) as Method[]
  return {
    ...Object.fromEntries(
      methods.map((method) => [method, (...args: unknown[]) => call(host, method, args)]),
    ),
    putMany: (items, options) =>
      putInParts(items, (part) => call(host, 'putMany', [part, options])),
    list: (...args) => listing(host, 'list', args),
    listBytes: (...args) => listing(host, 'listBytes', args),
    watch: (...args) => watch(host, args),
    elected: (...args) => iterate(host, 'elected', args),
    lock: lock({ host }),
    once: once({ host }),
    semaphore: (...args) => underLock(host, 'semaphore', args),
    elect: (...args) => elect(host, args),
    async increment(...args) {
      const result = (await call(host, 'increment', args)) as { readonly value: number }
      return Object.defineProperty(result, Symbol.toPrimitive, { value: () => result.value })
    },
  }
}

/** The result of the work stays here, so it may be any value, such as a Response. */
async function underLock(host: Host, method: Method, args: unknown[]): Promise<unknown> {
  const work = workIn(method, args)
  let result: unknown
  await call(host, method, args, async (held) => {
    result = await work(held)
  })
  return result
}

function workIn(method: Method, args: unknown[]): Work {
  const work = args[OPTIONS_AT[method] - 1]
  if (typeof work === 'function') return work as Work
  throw new TypeError(`the work of ${method} must be a function, but is ${typeof work}`)
}

/** To the host, a leadership is work that lasts until `resign`. */
function elect(host: Host, args: unknown[]): Promise<Held> {
  return new Promise((resolve, reject) => {
    const lead = (held: Held): Promise<void> =>
      new Promise((finish) => {
        const resign = async (): Promise<void> => {
          finish()
          await ended
        }
        resolve(Object.assign(held, { resign, [Symbol.asyncDispose]: resign }))
      })
    const ended = call(host, 'elect', args, lead).catch(reject)
  })
}

/** Returns one page to a caller that awaits it, and all items to a loop. */
function listing(host: Host, method: Method, args: unknown[]): unknown {
  const page = call(host, method, args) as Promise<{ items: unknown[]; more: boolean }>
  page.catch(() => {})
  async function* all(): AsyncGenerator<unknown> {
    const { items, more } = await page
    yield* more ? iterate(host, method, args) : items
  }
  return Object.assign(page, { [Symbol.asyncIterator]: all })
}
