/**
 * The connections over which this host sends requests to an instance on another host, when that
 * instance runs the D1 database which they will query (placement.ts). The connections use that
 * instance's tunnel, begin with a greeting (guests.ts), and then carry plain HTTP/1.1.
 */
import type { ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import type { Writable } from 'node:stream'
import { takeHead } from '../../../base/streams.ts'
import type { Gate } from '../../../hosting/gate.ts'
import { AnswerParser } from '../../../hosting/http/answer-parser.ts'
import { without } from '../../../hosting/http/caller.ts'
import { ENDED, passBack, refuseAfter } from '../../../hosting/http/pass-back.ts'
import { DECLINED, type Greeting, REPORT_HEADER } from './guests.ts'

export interface OwnerLinkParts {
  readonly member: number
  readonly dial: () => Promise<Socket>
  readonly greeting: Greeting
  /**
   * This host's own gate, which holds back answers that may be stale (hosting/gate.ts). The
   * answers have already passed the gate of the other instance, the database's *owner*.
   */
  readonly gate: Gate
}

export interface Reply {
  /**
   * The header in which the owner reports the request's queries (REPORT_HEADER in guests.ts), or ''
   * if the request has failed.
   */
  readonly report: string
  readonly isStreamed: boolean
}

/**
 * All functions together use at most this many tunnels to one member. That is half of what a member
 * allows, and leaves the other half to workerd.
 */
const SOCKETS_MAX = 64
const socketsByMember = new Map<number, number>()
const GREETING_MS_MAX = 1500
const AVOID_MS = 5000
/**
 * An idle connection is closed after this time, except for the last one, because a new one costs
 * two round trips.
 */
const IDLE_MS_MAX = 60_000

export class OwnerLink {
  readonly #parts: OwnerLinkParts
  readonly #sockets = new Set<Socket>()
  readonly #idle = new Set<Socket>()
  #avoidedUntilMs = 0

  constructor(parts: OwnerLinkParts) {
    this.#parts = parts
    void this.#open().then((socket) => socket && this.#idle.add(socket))
  }

  /**
   * Sends a whole request, and passes its answer back. Resolves with null only if the owner has
   * certainly not run it, and nothing was answered.
   */
  async send(request: Buffer, outgoing: ServerResponse): Promise<Reply | null> {
    if (performance.now() < this.#avoidedUntilMs) return null
    const socket = [...this.#idle].findLast(({ readable }) => readable) ?? (await this.#open())
    if (socket === null) return null
    if (outgoing.destroyed) {
      this.#idle.add(socket)
      return null
    }
    this.#idle.delete(socket)
    socket.write(request)
    const reply = await this.#passAnswer(socket, outgoing)
    return reply.report === DECLINED ? this.#avoid() : reply
  }

  /** Fails the open requests. */
  close(): void {
    this.#avoidedUntilMs = Number.POSITIVE_INFINITY
    for (const socket of this.#sockets) socket.destroy()
  }

  #avoid(): null {
    this.#avoidedUntilMs = Math.max(this.#avoidedUntilMs, performance.now() + AVOID_MS)
    return null
  }

  async #open(): Promise<Socket | null> {
    const { member, dial, greeting } = this.#parts
    const count = (): number => socketsByMember.get(member) ?? 0
    const release = (): void => void socketsByMember.set(member, count() - 1)
    if (count() >= SOCKETS_MAX) return null
    socketsByMember.set(member, count() + 1)
    const socket = await dial().catch(release)
    if (!socket) return this.#avoid()
    this.#sockets.add(socket.on('error', () => {}))
    socket.once('close', () => {
      release()
      for (const sockets of [this.#sockets, this.#idle]) sockets.delete(socket)
    })
    socket.setTimeout(IDLE_MS_MAX).on('timeout', () => {
      if (this.#idle.size > 1 && this.#idle.delete(socket)) socket.destroy()
    })
    const late = setTimeout(() => socket.destroy(), GREETING_MS_MAX)
    socket.write(greeting.head)
    const proof = await takeHead(socket, greeting.proof.length).catch(() => '')
    clearTimeout(late)
    // An idle socket must flow, or its end would go unnoticed.
    if (`${proof}` === greeting.proof && Number.isFinite(this.#avoidedUntilMs))
      return socket.on('data', () => {}).resume()
    socket.destroy()
    return this.#avoid()
  }

  #passAnswer(socket: Socket, outgoing: ServerResponse): Promise<Reply> {
    return new Promise((resolve) => {
      const reply = { report: '', isStreamed: false }
      let body: Writable | undefined
      const parser = new AnswerParser({
        head: ({ rawHeaders: all, ...status }) => {
          const at = all.findIndex((one, at) => at % 2 === 0 && one.toLowerCase() === REPORT_HEADER)
          reply.report = at === -1 ? '' : `${all[at + 1]}`
          reply.isStreamed = all.includes('chunked')
          if (reply.report === DECLINED) return
          const head = { ...status, rawHeaders: without(all, [REPORT_HEADER]) }
          body = passBack(head, outgoing, this.#parts.gate).on('drain', () => socket.resume())
        },
        piece: (bytes) => body?.write(bytes),
      })
      const end = (isReusable: boolean): void => {
        socket.off('data', receive).off('close', cut)
        outgoing.off('close', cut)
        if (isReusable) this.#idle.add(socket)
        else socket.destroy()
        resolve(reply)
      }
      const fail = (error: Error): void => {
        end(false)
        if (body !== undefined) outgoing.destroy()
        else if (reply.report !== DECLINED) refuseAfter(error, outgoing)
      }
      const cut = (): void => fail(new Error(ENDED))
      const receive = (bytes: Buffer): void => {
        try {
          parser.push(bytes)
        } catch (error) {
          return fail(error as Error)
        }
        if (parser.isComplete) {
          end(parser.keepsAlive)
          body?.end()
        } else if (body?.writableNeedDrain) socket.pause()
      }
      socket.on('data', receive).on('close', cut)
      outgoing.on('close', cut)
    })
  }
}
