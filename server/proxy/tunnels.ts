/**
 * The streams between `raft-p2p proxy` and a node, at either end. They work like the streams
 * between members (node/transport/member-streams.ts), but their frames travel in a client's
 * encrypted link. Each message is a kind and a body. It holds either such frames or a *note*, which
 * here is a small status message in JSON.
 */
import type { Duplex } from 'node:stream'
import { decodeJsonObject, encodeJson } from '../../base/json.ts'
import { decodeBatch, encodeBatch, MalformedFrame } from '../../node/transport/links/codec.ts'
import {
  MemberStreams,
  PROXY_PROTOCOL,
  VOLUME_PROTOCOL,
} from '../../node/transport/member-streams.ts'

export interface TunnelsParts {
  readonly socket: {
    readonly bufferedAmount: number
    send(message: Uint8Array): void
    terminate?(): void
  }
  /** Takes the other end's `note`. */
  readonly noted: (fields: Readonly<Record<string, unknown>>) => void
  /** Takes a stream that the other end has opened. */
  readonly opened?: (stream: Duplex) => void
}

/** The head of a stream (hosting/route.ts) is the padded name of its service. */
export const SERVICE_BYTES = 8
/** Each end sends a note this often, so silence means that it is gone. */
export const NOTE_MS = 1000

const KINDS = { frames: 1, note: 2 }
const OTHER_END = { nodeKey: '', storageId: '' }
/**
 * The limit of unsent bytes. Only an end that extends the flow-control windows of its streams and
 * then does not read can reach it.
 */
const QUEUE_BYTES_MAX = 48 * 2 ** 20

export class Tunnels {
  readonly #parts: TunnelsParts
  readonly #streams: MemberStreams

  constructor(parts: TunnelsParts) {
    this.#parts = parts
    this.#streams = new MemberStreams({
      send: (_, frame) => this.#send(KINDS.frames, encodeBatch(null, [frame])),
      memberIdOf: () => 0,
    })
    for (const protocol of [PROXY_PROTOCOL, VOLUME_PROTOCOL])
      this.#streams.handle(protocol, parts.opened ?? null)
  }

  /** `protocol` decides only how many such streams may be open, and their windows. */
  open(protocol = PROXY_PROTOCOL): Promise<Duplex> {
    return this.#streams.connect(OTHER_END, protocol)
  }

  note(fields: object): void {
    this.#send(KINDS.note, encodeJson(fields))
  }

  receive(message: Uint8Array): void {
    const body = message.subarray(1)
    if (message[0] === KINDS.note) this.#parts.noted(decodeJsonObject(body) ?? {})
    if (message[0] !== KINDS.frames) return
    try {
      for (const frame of decodeBatch(body).frames)
        if (frame.type === 'stream') this.#streams.receive(OTHER_END, frame)
    } catch (error) {
      if (!(error instanceof MalformedFrame)) throw error
      this.#parts.socket.terminate?.()
    }
  }

  /** Ends the open streams. New ones may follow. */
  cut(): void {
    this.#streams.linkDown(OTHER_END)
  }

  #send(kind: number, body: Uint8Array): boolean {
    const { socket } = this.#parts
    const hasRoom = socket.bufferedAmount < QUEUE_BYTES_MAX
    if (hasRoom) socket.send(Buffer.concat([Uint8Array.of(kind), body]))
    else socket.terminate?.()
    return hasRoom
  }
}
