/** Requests between members over their links. Each is one stream, with bytes in and bytes out. */
import type { Duplex } from 'node:stream'
import { finished } from 'node:stream/promises'
import { Semaphore } from '../base/semaphore.ts'

/**
 * The most streams that these calls open to one member. A node accepts 32 from another, and half of
 * them are left to the program that embeds it.
 */
const STREAMS_MAX = 16
/**
 * A call fails after this time without progress, as when a member's link is up and its disk hangs.
 */
const SILENCE_MS_MAX = 120_000
const PIECE_BYTES = 256 * 1024

/** The two methods of a node that open and accept streams. */
export interface StreamingNode {
  /** Opens a stream to a member. */
  connect(member: number, protocol: string): Promise<Duplex>
  /** Accepts the streams of a protocol. */
  handle(protocol: string, handler: (stream: Duplex) => void): void
}

/** Sends requests to other members, and answers theirs. */
export class MemberCalls {
  readonly #node: StreamingNode
  readonly #queues = new Map<number, Semaphore>()

  constructor(node: StreamingNode) {
    this.#node = node
  }

  /**
   * Answers the requests of a protocol. The message of an error that `answer` throws reaches the
   * member that has asked.
   */
  handle(
    protocol: string,
    answer: (question: Buffer) => Promise<Uint8Array | string> | string,
  ): void {
    this.#node.handle(protocol, async (stream) => {
      try {
        stream.end(await answer(await readAll(stream)))
      } catch (error) {
        stream.destroy(error as Error)
      }
    })
  }

  /** Sends the concatenated pieces of `question`, and resolves with the answer. */
  ask(member: number, protocol: string, question: readonly Uint8Array[]): Promise<Buffer> {
    const queue = this.#queues.get(member) ?? new Semaphore(STREAMS_MAX)
    this.#queues.set(member, queue)
    return queue.run(async () => {
      const stream = await this.#node.connect(member, protocol)
      const giveUp = (): void =>
        void stream.destroy(new Error(`member ${member} has stopped answering; check its disk`))
      const timer = setTimeout(giveUp, SILENCE_MS_MAX)
      const progressed = (): void => void (stream.destroyed || timer.refresh())
      for (const bytes of question) {
        for (let at = 0; at < bytes.length; at += PIECE_BYTES)
          stream.write(bytes.subarray(at, at + PIECE_BYTES), progressed)
      }
      stream.end()
      return readAll(stream, progressed).finally(() => clearTimeout(timer))
    })
  }
}

/**
 * Reads a stream to its end. It listens for `data`, because the stream's iterator would copy the
 * waiting pieces into one buffer.
 */
async function readAll(stream: Duplex, progressed = (): void => {}): Promise<Buffer> {
  const pieces: Buffer[] = []
  stream.on('data', (piece: Buffer) => {
    pieces.push(piece)
    progressed()
  })
  await finished(stream, { writable: false })
  return Buffer.concat(pieces.splice(0))
}
