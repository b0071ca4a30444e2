/** How bytes travel in the integrity test: whole, split at random bytes, or to a slow reader. */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { pipeline } from 'node:stream/promises'
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import type { Dice } from '../../../node/testing/dice.ts'

export type Delivery = 'whole' | 'split' | 'slow'

type Chunks = AsyncIterable<Buffer> | Iterable<Buffer>

const PIECE_BYTES_MAX = 64 * 1024
/**
 * A slow reader stalls once per connection, so that the sender's buffers fill, and then takes about
 * 16 MB/s.
 */
const STALL = { afterBytes: 32 * 1024, ms: 100 }
const SLOW_BYTES_PER_MS = 16 * 1024

/** Gives the same bytes, in the pieces and at the pace of the delivery. */
export async function* delivered(chunks: Chunks, delivery: Delivery, dice: Dice) {
  let bytes = 0
  for await (const chunk of chunks) {
    if (delivery === 'split') yield* split(chunk, dice)
    else yield chunk
    if (delivery !== 'slow') continue
    const stalls = bytes < STALL.afterBytes && bytes + chunk.length >= STALL.afterBytes
    bytes += chunk.length
    await sleep(stalls ? STALL.ms : chunk.length / SLOW_BYTES_PER_MS)
  }
}

async function* split(chunk: Buffer, dice: Dice) {
  for (let at = 0; at < chunk.length;) {
    const end = at + dice.magnitude(1, PIECE_BYTES_MAX)
    yield chunk.subarray(at, end)
    at = end
    await nextTurn()
  }
}

export interface Relay {
  readonly url: string
  close(): void
}

/**
 * Opens a TCP relay in front of a server on loopback. A whole delivery needs none, and gets the
 * server's own URL.
 */
export async function relayTo(url: string, delivery: Delivery, dice: Dice): Promise<Relay> {
  if (delivery === 'whole') return { url, close() {} }
  const target = new URL(url)
  const sockets = new Set<Socket>()
  const options = { noDelay: true, allowHalfOpen: true }
  const server = createServer(options, (near) => {
    const far = connect({ ...options, host: '127.0.0.1', port: Number(target.port) })
    for (const socket of [near, far]) {
      sockets.add(socket.on('error', () => {}).on('close', () => sockets.delete(socket)))
    }
    const pass = (from: Socket, to: Socket, how: Delivery): Promise<void> => {
      const chunks = from.iterator({ destroyOnReturn: false })
      return pipeline(delivered(chunks, how, dice), to).catch(() => void to.destroy())
    }
    void pass(near, far, delivery === 'slow' ? 'whole' : delivery)
    void pass(far, near, delivery)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return {
    url: `${target.protocol}//127.0.0.1:${(server.address() as AddressInfo).port}`,
    close() {
      server.close()
      for (const socket of sockets) socket.destroy()
    },
  }
}
