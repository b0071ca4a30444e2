/** A line for UDX streams: a model of one direction, and a relay on loopback that applies it. */
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { createRequire } from 'node:module'
import type { Duplex } from 'node:stream'
import { udxOverDgram } from '../../discovery/udx/over-dgram.ts'
import { Dice } from '../../node/testing/dice.ts'

export interface Quality {
  readonly mbit: number
  readonly rttMs: number
  /** The router drops what would wait longer. */
  readonly bufferMs: number
  /** These three are shares of all packets. A late one is overtaken for up to 20 ms. */
  readonly lost?: number
  readonly doubled?: number
  readonly late?: number
}

export class Line {
  readonly queuedMs: number[] = []
  packets = 0
  quality: Quality
  readonly #dice: Dice
  #freeMs = 0

  constructor(quality: Quality, seed: number) {
    this.quality = quality
    this.#dice = new Dice(seed)
  }

  /** Returns when each copy of the packet arrives. */
  carry(nowMs: number, bytes: number): number[] {
    const { mbit, rttMs, bufferMs, lost = 0, doubled = 0, late = 0 } = this.quality
    const happens = (share: number) => this.#dice.below(10_000) < share * 10_000
    const queuedMs = Math.max(0, this.#freeMs - nowMs)
    this.packets++
    if (queuedMs > bufferMs) return []
    this.queuedMs.push(queuedMs)
    this.#freeMs = nowMs + queuedMs + (8 * (bytes + 28)) / (mbit * 1000)
    const atMs = this.#freeMs + rttMs / 2 + (happens(late) ? this.#dice.between(1, 20) : 0)
    return happens(lost) ? [] : happens(doubled) ? [atMs, atMs + 1] : [atMs]
  }

  /** The queue that this share of the packets did not exceed. */
  queueMsAt(share: number): number {
    const sorted = this.queuedMs.toSorted((a, b) => a - b)
    return sorted[Math.floor(share * (sorted.length - 1))] ?? 0
  }
}

/** Passes the datagrams of each of these two ports on to the other. */
export async function startRelay(ports: readonly [number, number], quality: Quality, seed = 1) {
  const socket = createSocket({ type: 'udp4', recvBufferSize: 2 ** 22 }).bind(0, '127.0.0.1')
  await once(socket, 'listening')
  const lines = [new Line(quality, seed), new Line(quality, seed + 1)] as const
  let due: { atMs: number; message: Buffer; port: number }[] = []
  socket.on('message', (message, { port }) => {
    const from = port === ports[0] ? 0 : 1
    for (const atMs of lines[from].carry(performance.now(), message.length))
      due.push({ atMs, message, port: ports[1 - from] as number })
  })
  const timer = setInterval(() => {
    const nowMs = performance.now()
    for (const one of due) if (one.atMs <= nowMs) socket.send(one.message, one.port, '127.0.0.1')
    due = due.filter(({ atMs }) => atMs > nowMs)
  }, 1)
  const close = (): void => {
    clearInterval(timer)
    socket.close()
  }
  return { port: socket.address().port, lines, close }
}

export type Kind = 'native' | 'own'
export type Stream = Duplex & { flush(): Promise<boolean> }

/** Binds a socket. `connect` makes its stream, whose peer must have the id `3 - id`. */
export async function openEnd(kind: Kind, id: 1 | 2) {
  // The native package comes with dht-rpc.
  const load = createRequire(createRequire(import.meta.url).resolve('dht-rpc'))
  const udx = kind === 'own' ? await udxOverDgram('127.0.0.1', 0) : new (load('udx-native'))()
  const socket = udx.createSocket()
  socket.bind(0, '127.0.0.1')
  const stream = udx.createStream(id)
  return {
    port: socket.address().port as number,
    connect(port: number): Stream {
      stream.connect(socket, 3 - id, port, '127.0.0.1')
      return stream
    },
    async close(): Promise<void> {
      stream.destroy()
      await socket.close()
      udx.close?.()
    },
  }
}
