/**
 * The baseline's leader: it batches the requests of a turn of the event loop into a round, and
 * answers when two of three have it.
 */
import type { Socket } from 'node:net'
import {
  applyPuts,
  GET,
  KEY_AT,
  KEY_LENGTH_AT,
  newFrame,
  readFrames,
  VALUE_LENGTH_AT,
} from './frames.ts'
import type { Log } from './log.ts'

const QUORUM = 2
const PUT_ROUNDS_MAX = 2
const ABSENT = Buffer.alloc(0)

interface Requests {
  readonly socket: Socket
  readonly body: Buffer
}

export class Leader {
  readonly #log: Log
  readonly #followers: readonly Socket[]
  readonly #values = new Map<string, Buffer>()
  readonly #rounds = new Map<number, { votes: number; readonly done: () => void }>()
  readonly #puts: Requests[] = []
  readonly #gets: Requests[] = []
  #lastRound = 0
  #putRounds = 0
  #isReading = false
  #isScheduled = false

  constructor(log: Log, followers: readonly Socket[]) {
    this.#log = log
    this.#followers = followers
    for (const socket of followers) readFrames(socket, (body) => this.#vote(body.readUInt32BE(0)))
  }

  request(socket: Socket, body: Buffer): void {
    const queue = body.readUInt32BE(VALUE_LENGTH_AT) === GET ? this.#gets : this.#puts
    queue.push({ socket, body })
    if (this.#isScheduled) return
    this.#isScheduled = true
    setImmediate(() => {
      this.#isScheduled = false
      this.#startPuts()
      this.#startGets()
    })
  }

  #startPuts(): void {
    if (this.#putRounds >= PUT_ROUNDS_MAX || this.#puts.length === 0) return
    const batch = this.#puts.splice(0)
    this.#putRounds++
    const { round, frame } = this.#startRound(batch, () => {
      this.#putRounds--
      for (const requests of batch) this.#answerPuts(requests)
      this.#startPuts()
    })
    this.#log.save(frame, () => this.#vote(round))
  }

  /** A get waits for a round of heartbeats that began after it arrived. */
  #startGets(): void {
    if (this.#isReading || this.#gets.length === 0) return
    const batch = this.#gets.splice(0)
    this.#isReading = true
    const { round } = this.#startRound([], () => {
      this.#isReading = false
      for (const requests of batch) this.#answerGets(requests)
      this.#startGets()
    })
    this.#vote(round)
  }

  #startRound(puts: readonly Requests[], done: () => void): { round: number; frame: Buffer } {
    const round = ++this.#lastRound
    this.#rounds.set(round, { votes: 0, done })
    const frame = newFrame(puts.reduce((bytes, { body }) => bytes + body.length, 4))
    let at = frame.writeUInt32BE(round, 4)
    for (const { body } of puts) at += body.copy(frame, at)
    for (const socket of this.#followers) socket.write(frame)
    return { round, frame }
  }

  #vote(round: number): void {
    const open = this.#rounds.get(round)
    if (open === undefined || ++open.votes < QUORUM) return
    this.#rounds.delete(round)
    open.done()
  }

  #answerPuts({ socket, body }: Requests): void {
    const frame = newFrame(4 * applyPuts(this.#values, body, 0))
    for (let at = 0, end = 4; at < body.length;) {
      end = frame.writeUInt32BE(body.readUInt32BE(at), end)
      at += KEY_AT + body.readUInt16BE(at + KEY_LENGTH_AT) + body.readUInt32BE(at + VALUE_LENGTH_AT)
    }
    socket.write(frame)
  }

  #answerGets({ socket, body }: Requests): void {
    const found: { readonly id: number; readonly value: Buffer }[] = []
    let bytes = 0
    for (let at = 0; at < body.length;) {
      const keyEnd = at + KEY_AT + body.readUInt16BE(at + KEY_LENGTH_AT)
      const value = this.#values.get(body.toString('latin1', at + KEY_AT, keyEnd)) ?? ABSENT
      found.push({ id: body.readUInt32BE(at), value })
      bytes += 8 + value.length
      at = keyEnd
    }
    const frame = newFrame(bytes)
    let end = 4
    for (const { id, value } of found) {
      end = frame.writeUInt32BE(id, end)
      end = frame.writeUInt32BE(value.length, end)
      end += value.copy(frame, end)
    }
    socket.write(frame)
  }
}
