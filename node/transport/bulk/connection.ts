/**
 * Opens the TLS connection of a *bulk line*. Its only credential is a random key, which one end has
 * sent over the link. It begins as an upgrade on the node's port, so it needs no further open port.
 */
import { hash } from 'node:crypto'
import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import tls from 'node:tls'
import { PEER_PATH } from '../../../protocol/protocol.ts'

const TICKET_HEADER = 'raft-p2p-bulk-line'
const OPENING_MS_MAX = 4000
/** This cipher is fast also on a processor without AES instructions. */
const TLS = { ciphers: 'TLS_CHACHA20_POLY1305_SHA256', minVersion: 'TLSv1.3' } as const
const SWITCHING =
  'HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n'

const ticketOf = (key: Uint8Array): string => hash('sha256', key, 'base64url')

export class BulkConnections {
  readonly #expected = new Map<string, (socket: Socket, proved: () => void) => void>()

  /** `url` is the ws:// address at which the link was dialled. */
  async dial(url: string, key: Uint8Array): Promise<tls.TLSSocket> {
    const signal = AbortSignal.timeout(OPENING_MS_MAX)
    const headers = { connection: 'upgrade', upgrade: 'websocket', [TICKET_HEADER]: ticketOf(key) }
    const asking = request(`http${url.slice('ws'.length)}${PEER_PATH}`, { headers, agent: false })
    asking.on('error', () => {}).on('response', () => asking.destroy(new Error('no upgrade')))
    const [, socket] = await once(asking.end(), 'upgrade', { signal }).catch((error) => {
      asking.destroy()
      throw error
    })
    const secured = tls.connect({
      ...TLS,
      socket,
      pskCallback: () => ({ psk: key, identity: 'member' }),
      // It is called only if the other end shows a certificate in place of the key.
      checkServerIdentity: () => new Error('the other end must have the key'),
      rejectUnauthorized: true,
    })
    return opened(secured, 'secureConnect', signal)
  }

  /** Waits for the other end to dial. */
  async expect(key: Uint8Array): Promise<tls.TLSSocket> {
    const signal = AbortSignal.timeout(OPENING_MS_MAX)
    const ticket = ticketOf(key)
    const [socket, proved] = await new Promise<[Socket, () => void]>((resolve, reject) => {
      this.#expected.set(ticket, (...arrived) => resolve(arrived))
      signal.addEventListener('abort', () => reject(signal.reason))
    }).finally(() => this.#expected.delete(ticket))
    socket.write(SWITCHING)
    const options = { ...TLS, isServer: true, pskCallback: () => key }
    const secured = await opened(new tls.TLSSocket(socket, options), 'secure', signal)
    proved()
    return secured
  }

  /** Returns false if the upgrade is that of a link. */
  take({ headers }: IncomingMessage, socket: Duplex, proved: () => void): boolean {
    const ticket = headers[TICKET_HEADER]
    if (ticket === undefined) return false
    const arrive = this.#expected.get(`${ticket}`)
    this.#expected.delete(`${ticket}`)
    socket.on('error', () => {})
    if (arrive !== undefined && socket instanceof Socket) arrive(socket, proved)
    else socket.destroy()
    return true
  }
}

async function opened(
  socket: tls.TLSSocket,
  event: string,
  signal: AbortSignal,
): Promise<tls.TLSSocket> {
  socket.on('error', () => socket.destroy())
  await once(socket, event, { signal }).catch((error) => {
    socket.destroy()
    throw error
  })
  return socket.setNoDelay()
}
