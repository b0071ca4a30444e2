/**
 * A connection to the baseline's leader. All requests under way must be of one kind: puts or gets.
 */
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { GET, KEY_AT, newFrame, readFrames } from './frames.ts'

interface Request {
  readonly id: number
  readonly key: string
  /** Null for a get. */
  readonly value: Uint8Array | null
  readonly resolve: (value: Buffer | null) => void
}

export class BaselineConnection {
  readonly #socket: Socket
  readonly #waiting = new Map<number, Request>()
  #unsent: Request[] = []
  #unsentBytes = 0
  #lastId = 0

  private constructor(socket: Socket) {
    this.#socket = socket
    readFrames(socket, (body) => this.#answered(body))
  }

  static async open(port: number): Promise<BaselineConnection> {
    const socket = connect(port, '127.0.0.1')
    await once(socket, 'connect')
    return new BaselineConnection(socket)
  }

  put(key: string, value: Uint8Array): Promise<unknown> {
    return this.#request(key, value)
  }

  /** An absent key has an empty value. */
  get(key: string): Promise<Buffer | null> {
    return this.#request(key, null)
  }

  txn(): never {
    throw new Error('the baseline has no transactions')
  }

  watch(): never {
    throw new Error('the baseline has no watches')
  }

  close(): void {
    this.#socket.destroy()
  }

  #request(key: string, value: Uint8Array | null): Promise<Buffer | null> {
    return new Promise((resolve) => {
      const request = { id: ++this.#lastId, key, value, resolve }
      this.#waiting.set(request.id, request)
      this.#unsentBytes += KEY_AT + key.length + (value?.length ?? 0)
      if (this.#unsent.push(request) === 1) process.nextTick(() => this.#flush())
    })
  }

  #flush(): void {
    const frame = newFrame(this.#unsentBytes)
    let at = 4
    for (const { id, key, value } of this.#unsent) {
      at = frame.writeUInt32BE(id, at)
      at = frame.writeUInt16BE(key.length, at)
      at = frame.writeUInt32BE(value?.length ?? GET, at)
      at += frame.write(key, at, 'latin1')
      if (value === null) continue
      frame.set(value, at)
      at += value.length
    }
    this.#unsent = []
    this.#unsentBytes = 0
    this.#socket.write(frame)
  }

  #answered(body: Buffer): void {
    for (let at = 0; at < body.length;) {
      const request = this.#waiting.get(body.readUInt32BE(at))
      if (request === undefined) throw new Error('the baseline answered an unknown request')
      this.#waiting.delete(request.id)
      const isGet = request.value === null
      const end = isGet ? at + 8 + body.readUInt32BE(at + 4) : at + 4
      request.resolve(isGet ? body.subarray(at + 8, end) : null)
      at = end
    }
  }
}
