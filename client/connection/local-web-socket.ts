/**
 * A WebSocket class that authenticates to a local node of this user with the token from that node's
 * data directory. The token is looked up anew for each connection: it must never go to another
 * address, nor to a program that has taken the port of a node that has ended.
 */
import { TOKEN_SUBPROTOCOL_PREFIX } from '../../protocol/protocol.ts'
import type { Socket, WebSocketConstructor } from './connection.ts'

/** A *pass*: the address and credentials that a running node has written to its data directory. */
export interface LocalPass {
  /**
   * The node's exact address. For `localhost` that is 127.0.0.1, because another program may have
   * the same port on ::1.
   */
  readonly url: string
  readonly token: string
  readonly fingerprint: string | undefined
}

export interface LocalAccess {
  /**
   * Returns the pass of the node of this user that listens at this client URL, or null if there is
   * none. Never rejects.
   */
  passAt(url: string): Promise<LocalPass | null>
  /**
   * These client URLs are dialled only with a pass. Any other URL is first dialled without a pass,
   * and again with one if that is refused.
   */
  readonly onlyWithPass: readonly string[]
}

export interface Shown {
  /** The fingerprint of the node's own certificate, which is trusted for this connection. */
  readonly fingerprint: string | undefined
  /**
   * Checks that the node still runs. Call it between connecting and sending the token: the node may
   * have ended since the pass was looked up.
   */
  readonly isStillThere: () => Promise<boolean>
}

export type OpenSocket = (url: string, protocols: string[], shown?: Shown) => Socket

type ErrorEvent = Parameters<NonNullable<Socket['onerror']>>[0]

const CLOSE_ABNORMAL = 1006

export function localWebSocket(open: OpenSocket, access: LocalAccess): WebSocketConstructor {
  return LocalWebSocket.bind(null, open, access)
}

interface Dial {
  readonly url: string
  readonly protocols: string[]
  readonly open: OpenSocket
  readonly access: LocalAccess
}

class LocalWebSocket implements Socket {
  binaryType = 'arraybuffer'
  onopen: Socket['onopen'] = null
  onmessage: Socket['onmessage'] = null
  onerror: Socket['onerror'] = null
  onclose: Socket['onclose'] = null
  readonly #dial: Dial
  /** Null while the pass is looked up. */
  #socket: Socket | null = null
  #isClosed = false

  constructor(open: OpenSocket, access: LocalAccess, url: string, protocols: string[] = []) {
    this.#dial = { url, protocols, open, access }
    if (access.onlyWithPass.includes(url)) {
      void this.#showPass({ message: 'no node of this user listens there' })
      return
    }
    this.#use(open(url, protocols), null)
  }

  get bufferedAmount(): number {
    return this.#socket?.bufferedAmount ?? 0
  }

  get receivedBytes(): number {
    return this.#socket?._socket?.bytesRead ?? 0
  }

  send(frame: Uint8Array): void {
    this.#socket?.send(frame)
  }

  close(code?: number, reason?: string): void {
    this.#isClosed = true
    this.#socket?.close(code, reason)
  }

  terminate(): void {
    this.#isClosed = true
    this.#socket?.terminate?.()
  }

  /**
   * Looks up the pass and dials with it. If there is none, or it still has the token that was
   * `refused`, it reports `failure` through `onerror`.
   */
  async #showPass(failure: ErrorEvent, refused: string | null = null): Promise<void> {
    const { url, protocols, open, access } = this.#dial
    const pass = await access.passAt(url)
    if (pass !== null && pass.token !== refused && !this.#isClosed) {
      const others = protocols.filter((one) => !one.startsWith(TOKEN_SUBPROTOCOL_PREFIX))
      const isStillThere = async () => (await access.passAt(url))?.token === pass.token
      const shown = { fingerprint: pass.fingerprint, isStillThere }
      this.#use(
        open(pass.url, [...others, TOKEN_SUBPROTOCOL_PREFIX + pass.token], shown),
        pass.token,
      )
      return
    }
    this.onerror?.(failure)
    this.onclose?.({ code: CLOSE_ABNORMAL, reason: '' })
  }

  /**
   * `token` is that of the pass, if one was shown. After a refusal the pass is looked up again,
   * because a renewal of the cluster's secret may have replaced it during the handshake.
   */
  #use(socket: Socket, token: string | null): void {
    this.#socket = socket
    socket.binaryType = 'arraybuffer'
    socket.onopen = () => this.onopen?.()
    socket.onmessage = (event) => this.onmessage?.(event)
    socket.onerror = (event) => {
      if (!isRefusal(event)) return this.onerror?.(event)
      socket.onclose = null
      this.#socket = null
      void this.#showPass(event, token)
    }
    socket.onclose = (event) => this.onclose?.(event)
  }
}

/**
 * Whether the handshake failed for a missing token or an untrusted certificate. Bun says "Expected
 * 101" without the HTTP status.
 */
function isRefusal({ message, error }: ErrorEvent): boolean {
  return error?.code === 'untrusted' || /: 401\b|Expected 101/.test(String(message))
}
