/** Runs inside workerd, and sends the calls of `env.kv` to the host (bindings/client-calls.ts). */
import type { Held } from '../../../client/client.ts'
import { RaftError } from '../../../protocol/errors.ts'
import {
  type FromHost,
  lineOf,
  type Method,
  messageIn,
  OPTIONS_AT,
  type ToHost,
} from '../bindings/call-messages.ts'
import { requireSmall } from './call-size.ts'

/**
 * When the work throws, the function gets its own error back, and the host needs only the start of
 * the message.
 */
const THROWN_CHARS_MAX = 4096

/**
 * The time at which each watch was sent that the host has not yet confirmed. Later calls name these
 * to the host instead of awaiting them, because a promise of another request may never settle.
 */
const opening = new Map<string, number>()
const OPENING_MS_MAX = 1000

export interface Host {
  readonly fetch: typeof fetch
}
export type Work = (held: Held) => unknown

/** Calls a method. If the host grants a lock, `work` runs under it. */
export async function call(
  host: Host,
  method: Method,
  args: unknown[],
  work?: Work,
): Promise<unknown> {
  const id = crypto.randomUUID()
  const lost = new AbortController()
  let working: Promise<unknown> | undefined
  let result: unknown
  try {
    for await (const { type, value } of exchange(host, { type: 'call', id, method, args })) {
      if (type === 'result') result = value
      if (type === 'lost') lost.abort(value)
      if (type === 'rethrow') await working
      if (type !== 'work') continue
      working = (async () => work?.({ ...(value as Held), signal: lost.signal }))()
      void working.then(
        (returned) => tell(host, { type: 'returned', id, value: returned }),
        (error) =>
          tell(host, {
            type: 'threw',
            id,
            value: `${error?.message ?? error}`.slice(0, THROWN_CHARS_MAX),
          }),
      )
    }
    return result
  } finally {
    if (working !== undefined) lost.abort()
  }
}

export function iterate(host: Host, method: Method, args: unknown[]): AsyncGenerator<unknown> {
  return itemsOf(exchange(host, { type: 'iterate', id: crypto.randomUUID(), method, args }))
}

/** Starts at the call, and not at the first iteration, so that it sees all later writes. */
export function watch(host: Host, args: unknown[]): AsyncGenerator<unknown> {
  const id = crypto.randomUUID()
  const messages = exchange(host, { type: 'iterate', id, method: 'watch', args })
  const begun = messages.next()
  opening.set(id, performance.now())
  const forget = (): boolean => opening.delete(id)
  begun.then(forget, forget)
  const events = (async function* () {
    try {
      yield
      await begun
      yield* itemsOf(messages)
    } finally {
      await messages.return(undefined)
    }
  })()
  // This enters the `try`, so that a `return` before the first iteration ends the watch too.
  void events.next()
  return events
}

async function* itemsOf(messages: AsyncIterable<FromHost>): AsyncGenerator<unknown> {
  for await (const { type, value } of messages) if (type === 'item') yield value
}

async function* exchange(
  host: Host,
  request: Extract<ToHost, { method: string }>,
): AsyncGenerator<FromHost> {
  const { signal } = (request.args[OPTIONS_AT[request.method]] ?? {}) as { signal?: AbortSignal }
  if (signal?.aborted) {
    const message = 'the call was aborted by its "signal"'
    throw new RaftError({
      code: 'aborted',
      message,
      retriable: false,
      maybeApplied: false,
      cause: signal.reason,
    })
  }
  requireSmall(request.method, request.args)
  const abort = (): void => tell(host, { type: 'abort', id: request.id })
  for (const [id, atMs] of opening)
    if (performance.now() - atMs > OPENING_MS_MAX) opening.delete(id)
  const response = await send(host, { ...request, after: [...opening.keys()] })
  if (!response.ok) throw new Error(await response.text())
  // The host has only now registered the call, so it would have ignored an abort that was sent
  // earlier.
  if (signal?.aborted) abort()
  signal?.addEventListener('abort', abort)
  try {
    for await (const line of linesOf(response)) {
      const message = messageIn(line) as FromHost
      if (message.type === 'error') throw message.value
      yield message
    }
  } finally {
    signal?.removeEventListener('abort', abort)
  }
}

async function* linesOf({ body }: Response): AsyncGenerator<string> {
  const decoder = new TextDecoder()
  let rest = ''
  for await (const bytes of body as unknown as AsyncIterable<Uint8Array>) {
    const lines = decoder.decode(bytes, { stream: true }).split('\n')
    lines[0] = rest + lines[0]
    rest = lines.pop() ?? ''
    yield* lines
  }
}

function send(host: Host, message: ToHost): Promise<Response> {
  return host.fetch('http://host/', { method: 'POST', body: lineOf(message) })
}

/** If the host is gone, the call's own stream fails too. */
function tell(host: Host, message: ToHost): void {
  send(host, message)
    .then((response) => response.arrayBuffer())
    .catch(() => {})
}
