/**
 * The least of a gRPC client that etcd needs for the load, so that the load takes as little of the
 * machine as possible from etcd: HTTP/2 (RFC 9113) on a bare socket, without TLS. etcd's own client
 * for Go needs more processor time a request.
 */
import { connect, type Socket } from 'node:net'

const PREFACE = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'
const TYPE = { data: 0, headers: 1, reset: 3, settings: 4, ping: 6, goAway: 7, windowUpdate: 8 }
const END_STREAM = 1
const ACK = 1
const END_HEADERS = 4
const FRAME_HEADER_BYTES = 9
const FRAME_BYTES_MAX = 16_384
const INITIAL_WINDOW_SETTING = 4
const WINDOW_DEFAULT = 65_535
const WINDOW_MAX = 0x7fff_ffff
const PUT = '/etcdserverpb.KV/Put'
const RANGE = '/etcdserverpb.KV/Range'
const TXN = '/etcdserverpb.KV/Txn'
const WATCH = '/etcdserverpb.Watch/Watch'
const GRANT = '/etcdserverpb.Lease/LeaseGrant'
const LOCK = '/v3lockpb.Lock/Lock'
const UNLOCK = '/v3lockpb.Lock/Unlock'
/** Longer than a run, so that etcd has no keep-alives to serve. */
const LEASE_SECONDS = 3600
/** By contender. They are granted once for all connections. */
const LEASES = new Map<number, Promise<void>>()
const CANCEL = 8
/** Of a comparison. */
const VERSION_0 = Buffer.of(4 << 3, 0)

interface Waiting {
  readonly resolve: () => void
  readonly reject: (error: Error) => void
  /** Called for each message. */
  readonly heard?: (() => void) | undefined
  isAnswered: boolean
}

interface Unsent {
  readonly stream: number
  readonly message: Buffer
  /** No other message follows on this stream. */
  readonly isLast: boolean
  sent: number
  /** What etcd accepts on this stream at present. */
  window: number
}

export class EtcdConnection {
  readonly #socket: Socket
  readonly #waiting = new Map<number, Waiting>()
  #nextStream = 1
  /** Bytes of this turn; they leave in one write. */
  #out: Buffer[] = []
  /** Messages for whose rest there was no room yet. */
  #unsent: Unsent[] = []
  #window = WINDOW_DEFAULT
  #streamWindow = WINDOW_DEFAULT
  #received = 0
  #rest: Buffer | null = null
  #areNamesKnown = false
  /** All watches of a connection share a stream, as those of etcd's own client do. */
  #watchStream: number | null = null

  static open(port: number): Promise<EtcdConnection> {
    return new Promise((resolve, reject) => {
      const socket = connect(port, '127.0.0.1', () => resolve(new EtcdConnection(socket)))
      socket.once('error', reject)
    })
  }

  private constructor(socket: Socket) {
    this.#socket = socket
    socket.setNoDelay(true)
    socket.on('data', (chunk: Buffer) => this.#read(chunk))
    socket.on('close', () => {
      for (const { reject } of this.#waiting.values())
        reject(new Error('etcd closed the connection'))
    })
    const window = Buffer.alloc(6)
    window.writeUInt16BE(INITIAL_WINDOW_SETTING, 0)
    window.writeUInt32BE(WINDOW_MAX, 2)
    this.#write(Buffer.from(PREFACE))
    this.#write(frame(TYPE.settings, 0, 0, window))
    this.#write(windowUpdate(WINDOW_MAX - WINDOW_DEFAULT))
  }

  put(key: string, value: Uint8Array): Promise<void> {
    return this.#call(PUT, putOf(key, value))
  }

  /** `isStale`: etcd calls it serializable; the node answers from its own state. */
  get(key: string, isStale: boolean): Promise<void> {
    const serializable = isStale ? [Buffer.of(7 << 3, 1)] : []
    return this.#call(RANGE, [field(1, Buffer.from(key, 'latin1')), ...serializable])
  }

  /** Two puts, if the first key exists. */
  txn(keys: readonly [string, string], value: Uint8Array): Promise<void> {
    // Its version (4) is greater (1) than 0.
    const exists = [Buffer.of(1 << 3, 1), field(3, Buffer.from(keys[0], 'latin1')), VERSION_0]
    const puts = keys.map((key) => field(2, field(2, Buffer.concat(putOf(key, value)))))
    return this.#call(TXN, [field(1, Buffer.concat(exists)), ...puts])
  }

  /**
   * `heard` is called when the watch has begun, and at each change. All watches of a connection
   * share the first `heard`, and end together.
   */
  watch(key: string, heard: () => void): () => void {
    const request = [field(1, field(1, Buffer.from(key, 'latin1')))]
    if (this.#watchStream === null) {
      const stream = this.#open(WATCH)
      this.#watchStream = stream
      const ignore = () => {}
      this.#waiting.set(stream, { resolve: ignore, reject: ignore, heard, isAnswered: false })
    }
    const stream = this.#watchStream
    this.#send(stream, request, false)
    return () => {
      if (this.#watchStream !== stream) return
      this.#watchStream = null
      this.#waiting.delete(stream)
      const code = Buffer.alloc(4)
      code.writeUInt32BE(CANCEL)
      this.#write(frame(TYPE.reset, 0, stream, code))
    }
  }

  /**
   * Through etcd's Lock service. Each contender keeps its lease for all its turns, as a session of
   * etcd's own client does.
   */
  async lock(name: string, contender: number): Promise<void> {
    const lease = contender + 1
    if (!LEASES.has(lease)) {
      LEASES.set(lease, this.#call(GRANT, [numberField(1, LEASE_SECONDS), numberField(2, lease)]))
    }
    await LEASES.get(lease)
    await this.#call(LOCK, [field(1, Buffer.from(name)), numberField(2, lease)])
    await this.#call(UNLOCK, [field(1, Buffer.from(`${name}/${lease.toString(16)}`))])
  }

  close(): void {
    this.#socket.destroy()
  }

  #call(path: string, fields: readonly Uint8Array[]): Promise<void> {
    const stream = this.#open(path)
    this.#send(stream, fields, true)
    return new Promise((resolve, reject) => {
      this.#waiting.set(stream, { resolve, reject, isAnswered: false })
    })
  }

  #open(path: string): number {
    const stream = this.#nextStream
    this.#nextStream += 2
    this.#write(frame(TYPE.headers, END_HEADERS, stream, this.#headers(path)))
    return stream
  }

  #send(stream: number, fields: readonly Uint8Array[], isLast: boolean): void {
    const prefix = Buffer.alloc(5)
    const message = Buffer.concat([prefix, ...fields])
    message.writeUInt32BE(message.length - prefix.length, 1)
    this.#unsent.push({ stream, message, isLast, sent: 0, window: this.#streamWindow })
    this.#sendMessages()
  }

  /**
   * HPACK (RFC 7541). The first request gives etcd the texts that all share, the others name them
   * by their numbers, as clients do.
   */
  #headers(path: string): Buffer {
    const common = this.#areNamesKnown
      ? Buffer.of(0x80 | 64, 0x80 | 63, 0x80 | 62)
      : Buffer.concat([
          Buffer.concat([Buffer.of(0x40 | 1), text('localhost')]),
          Buffer.concat([Buffer.of(0x40 | 31), text('application/grpc')]),
          Buffer.concat([Buffer.of(0x40), text('te'), text('trailers')]),
        ])
    this.#areNamesKnown = true
    // POST, http and the path, which is not remembered.
    return Buffer.concat([Buffer.of(0x80 | 3, 0x80 | 6, 4), text(path), common])
  }

  #sendMessages(): void {
    this.#unsent = this.#unsent.filter((unsent) => {
      const { stream, message, isLast } = unsent
      while (unsent.sent < message.length) {
        const room = Math.min(FRAME_BYTES_MAX, this.#window, unsent.window)
        if (room <= 0) return true
        const part = message.subarray(unsent.sent, unsent.sent + room)
        unsent.sent += part.length
        unsent.window -= part.length
        this.#window -= part.length
        const flags = isLast && unsent.sent === message.length ? END_STREAM : 0
        this.#write(frame(TYPE.data, flags, stream, part))
      }
      return false
    })
  }

  #write(bytes: Buffer): void {
    if (this.#out.push(bytes) > 1) return
    process.nextTick(() => {
      this.#socket.write(Buffer.concat(this.#out))
      this.#out = []
    })
  }

  #read(chunk: Buffer): void {
    const data = this.#rest === null ? chunk : Buffer.concat([this.#rest, chunk])
    let at = 0
    while (data.length - at >= FRAME_HEADER_BYTES) {
      const end = at + FRAME_HEADER_BYTES + data.readUIntBE(at, 3)
      if (end > data.length) break
      const [type = 0, flags = 0] = data.subarray(at + 3, at + 5)
      const stream = data.readUInt32BE(at + 5)
      this.#take({ type, flags, stream, body: data.subarray(at + FRAME_HEADER_BYTES, end) })
      at = end
    }
    this.#rest = at === data.length ? null : data.subarray(at)
  }

  #take(received: { type: number; flags: number; stream: number; body: Buffer }): void {
    const { type, flags, stream, body } = received
    const waiting = this.#waiting.get(stream)
    if (type === TYPE.data) {
      if (waiting !== undefined) waiting.isAnswered = true
      // etcd sends a small message in a frame of its own.
      waiting?.heard?.()
      this.#received += body.length
      if (this.#received > WINDOW_MAX / 2) {
        this.#write(windowUpdate(this.#received))
        this.#received = 0
      }
    } else if (type === TYPE.settings && flags !== ACK) {
      this.#applySettings(body)
      this.#write(frame(TYPE.settings, ACK, 0, Buffer.alloc(0)))
    } else if (type === TYPE.ping && flags !== ACK) this.#write(frame(TYPE.ping, ACK, 0, body))
    else if (type === TYPE.windowUpdate) this.#widen(stream, body.readUInt32BE(0))
    const isOver = type === TYPE.reset || (type <= TYPE.headers && (flags & END_STREAM) !== 0)
    if (waiting === undefined || !isOver) return
    this.#waiting.delete(stream)
    // A refusal has headers only.
    if (waiting.isAnswered && type !== TYPE.reset) waiting.resolve()
    else waiting.reject(new Error('etcd refused the request'))
  }

  #applySettings(body: Buffer): void {
    for (let at = 0; at < body.length; at += 6) {
      if (body.readUInt16BE(at) !== INITIAL_WINDOW_SETTING) continue
      const wider = body.readUInt32BE(at + 2) - this.#streamWindow
      this.#streamWindow += wider
      for (const unsent of this.#unsent) unsent.window += wider
    }
    this.#sendMessages()
  }

  #widen(stream: number, bytes: number): void {
    if (stream === 0) this.#window += bytes
    const unsent = this.#unsent.find((one) => one.stream === stream)
    if (unsent !== undefined) unsent.window += bytes
    if (this.#unsent.length > 0) this.#sendMessages()
  }
}

function frame(type: number, flags: number, stream: number, body: Buffer): Buffer {
  const bytes = Buffer.allocUnsafe(FRAME_HEADER_BYTES + body.length)
  bytes.writeUIntBE(body.length, 0, 3)
  bytes[3] = type
  bytes[4] = flags
  bytes.writeUInt32BE(stream, 5)
  body.copy(bytes, FRAME_HEADER_BYTES)
  return bytes
}

function windowUpdate(bytes: number): Buffer {
  const body = Buffer.alloc(4)
  body.writeUInt32BE(bytes, 0)
  return frame(TYPE.windowUpdate, 0, 0, body)
}

/** A text of HPACK, shorter than 127 bytes. */
function text(value: string): Buffer {
  return Buffer.concat([Buffer.of(value.length), Buffer.from(value, 'latin1')])
}

function putOf(key: string, value: Uint8Array): Buffer[] {
  return [field(1, Buffer.from(key, 'latin1')), field(2, value)]
}

/** A field of bytes, as protocol buffers write it. */
function field(number: number, bytes: Uint8Array): Buffer {
  return Buffer.concat([Buffer.from([(number << 3) | 2, ...varint(bytes.length)]), bytes])
}

function numberField(number: number, value: number): Buffer {
  return Buffer.from([number << 3, ...varint(value)])
}

function varint(value: number): number[] {
  const bytes: number[] = []
  let rest = value
  for (; rest > 127; rest >>>= 7) bytes.push((rest & 127) | 128)
  return [...bytes, rest]
}
