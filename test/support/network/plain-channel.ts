/**
 * A Channel over a byte stream without Noise, for networks in virtual time: messages have a length
 * in front, and keys are believed.
 */
import { createHash } from 'node:crypto'
import type { MakeProof } from '../../../node/transport/links/peer-link.ts'
import type { Channel, ChannelEvents } from '../../../protocol/secure/channel.ts'
import type { ByteStream } from '../../../protocol/secure/noise-channel.ts'

/** A length and a running number: as with Noise, a stream with a gap fails. */
const HEADER_BYTES = 8

/** In place of the topic proof: one message each way, and every topic is right. */
export const believeTopic: MakeProof = ({ isInitiator }) => ({
  start: () => Uint8Array.of(1),
  receive: () => ({ outcome: 'proved', say: isInitiator ? null : Uint8Array.of(1) }),
})

export class PlainChannel implements Channel {
  receivedBytes = 0
  readonly #raw: ByteStream
  readonly #greeting: string
  #events: ChannelEvents | null = null
  #unread = Buffer.alloc(0)
  #written = 0
  #read = 0
  #isClosed = false

  /** `nonce`: differs between the channels of a node. */
  constructor(raw: ByteStream, nodeKey: string, nonce: number) {
    this.#raw = raw
    this.#greeting = `${nodeKey} ${nonce}`
    raw.on('data', (chunk: Buffer) => this.#received(chunk))
    raw.on('drain', () => this.#isClosed || this.#events?.drain())
    raw.on('error', () => this.#ended(true))
    raw.on('close', () => this.#ended(false))
    this.write(Buffer.from(this.#greeting))
  }

  get pendingBytes(): number {
    return this.#raw.writableLength
  }

  start(events: ChannelEvents): void {
    this.#events = events
  }

  write(bytes: Uint8Array): boolean {
    const message = Buffer.alloc(HEADER_BYTES + bytes.length)
    message.writeUInt32BE(bytes.length, 0)
    message.writeUInt32BE(this.#written++, 4)
    message.set(bytes, HEADER_BYTES)
    return !this.#isClosed && this.#raw.write(message)
  }

  trust(): void {}

  pause(): void {
    this.#raw.pause()
  }

  resume(): void {
    this.#raw.resume()
  }

  close(): void {
    this.#isClosed = true
    this.#raw.destroy()
  }

  #received(chunk: Buffer): void {
    this.receivedBytes += chunk.length
    this.#unread = Buffer.concat([this.#unread, chunk])
    while (!this.#isClosed && this.#unread.length >= HEADER_BYTES) {
      if (this.#unread.readUInt32BE(4) !== this.#read) return this.#ended(true)
      const end = HEADER_BYTES + this.#unread.readUInt32BE(0)
      if (this.#unread.length < end) return
      const message = this.#unread.subarray(HEADER_BYTES, end)
      this.#unread = this.#unread.subarray(end)
      if (this.#read++ === 0) this.#greeted(message.toString())
      else this.#events?.message(new Uint8Array(message))
    }
  }

  #greeted(greeting: string): void {
    const hash = createHash('sha256').update([greeting, this.#greeting].sort().join()).digest()
    this.#events?.open(greeting.split(' ')[0] as string, hash)
  }

  #ended(wasReset: boolean): void {
    if (this.#isClosed) return
    this.close()
    this.#events?.closed(wasReset)
  }
}
