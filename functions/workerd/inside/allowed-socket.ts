/**
 * Replaces the global `WebSocket` when a function connects to an *allowed address*, one on its own
 * machine that it may reach (config/allowed.ts). workerd's constructor bypasses the global `fetch`,
 * and cannot be given a service. So an object with its prototype stands in for the socket that an
 * upgrade by `fetch` returns later.
 */

type Accepting = WebSocket & { accept(): void }
type Methods = Pick<WebSocket, 'send' | 'close'>
declare const WebSocketPair: new () => Record<0 | 1, WebSocket>

const CONNECTING = 0
const OPEN = 1
const CLOSING = 2
const CLOSED = 3
const ABNORMAL_CLOSURE = 1006

const standIns = new WeakMap<object, Methods>()

/** `serviceOf` gets an `http:` URL, and returns nothing for an address that is not allowed. */
export function rerouteSockets(
  serviceOf: (url: string) => { readonly fetch: typeof fetch } | undefined,
): void {
  // A subclass calls these methods through `super`, so they are replaced on the prototype and not
  // on the stand-in.
  for (const name of ['send', 'close'] as const) {
    WebSocket.prototype[name] = new Proxy(WebSocket.prototype[name], {
      apply: (native, self, args) =>
        Reflect.apply(standIns.get(self)?.[name] ?? native, self, args),
    }) as () => void
  }
  globalThis.WebSocket = new Proxy(WebSocket, {
    construct(native, args, given): object {
      const url = `${args[0]}`.replace(/^ws:/, 'http:')
      const service = serviceOf(url)
      if (service === undefined) return Reflect.construct(native, args, given)
      const protocols = [args[1] ?? []].flat().join(', ')
      const headers = {
        upgrade: 'websocket',
        ...(protocols && { 'sec-websocket-protocol': protocols }),
      }
      return standIn(Reflect.construct(EventTarget, [], given), url, (signal) =>
        service.fetch(url, { headers, signal, redirect: 'manual' }),
      )
    },
  })
}

function standIn(
  socket: WebSocket,
  url: string,
  upgrade: (signal: AbortSignal) => Promise<Response>,
): WebSocket {
  const opening = new AbortController()
  let real: Accepting | undefined
  const show = (fields: object): unknown =>
    Object.defineProperties(socket, Object.getOwnPropertyDescriptors(fields))
  const closed = (init: CloseEventInit): void => {
    if (socket.readyState === CLOSED) return
    show({ readyState: CLOSED })
    socket.dispatchEvent(new CloseEvent('close', init))
  }
  const failed = (error: Error): void => {
    show({ readyState: CLOSING })
    socket.dispatchEvent(new ErrorEvent('error', { error, message: error?.message }))
    closed({ code: ABNORMAL_CLOSURE })
  }
  const opened = (response: Response): void => {
    real = Reflect.get(response, 'webSocket') ?? undefined
    if (real === undefined) {
      response.body?.cancel().catch(() => {})
      return failed(new Error(`the upgrade must get status 101, but got ${response.status}`))
    }
    real.binaryType = 'arraybuffer'
    real.addEventListener('message', ({ data }) => {
      const isBlob = typeof data !== 'string' && socket.binaryType === 'blob'
      socket.dispatchEvent(new MessageEvent('message', { data: isBlob ? new Blob([data]) : data }))
    })
    real.addEventListener('close', ({ code, reason, wasClean }) =>
      closed({ code, reason, wasClean }),
    )
    real.addEventListener('error', (event) => failed((event as ErrorEvent).error))
    real.accept()
    if (opening.signal.aborted) return real.close()
    show({ readyState: OPEN, protocol: response.headers.get('sec-websocket-protocol') ?? '' })
    socket.dispatchEvent(new Event('open'))
  }
  show({
    url: new URL(url).href.replace('http', 'ws'),
    readyState: CONNECTING,
    bufferedAmount: 0,
    // The default of `binaryType` depends on the compatibility date, so it is read from a real
    // socket.
    protocol: '',
    extensions: '',
    binaryType: new WebSocketPair()[0].binaryType,
    // workerd's `dispatchEvent` calls these by their names.
    onopen: null,
    onmessage: null,
    onerror: null,
    onclose: null,
  })
  standIns.set(socket, {
    send(message): void {
      if (socket.readyState === CONNECTING)
        throw new DOMException('the WebSocket is not open yet', 'InvalidStateError')
      if (socket.readyState === OPEN) real?.send(message)
    },
    close(...args): void {
      if (socket.readyState >= CLOSING) return
      if (real === undefined) opening.abort()
      else real.close(...args)
      show({ readyState: CLOSING })
    },
  })
  void upgrade(opening.signal).then(opened, failed)
  return socket
}
