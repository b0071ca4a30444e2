/**
 * Rate-limits the sessions that one connection opens. A client needs one session, and another one
 * after an idle minute. Each opening that passes is stamped with ids of its address and connection:
 * when the cluster has too many sessions, it evicts those of the callers that opened the most
 * (node/state/sessions/sessions.ts).
 */
import { createHash } from 'node:crypto'
import { COMMAND_HEADER_BYTES, decodeCommand, encodeCommand } from '../../../protocol/protocol.ts'
import type { Service, ServiceAnswer } from '../../service.ts'
import { errorBody } from './refusal.ts'

export const OPENING_LIMITS = {
  /** Sessions that a new connection may open at once. */
  sessionsAtOnce: 8,
  /**
   * A connection earns one more opening per this time (a token bucket). A client without a leader
   * asks every 4 s, and each try may open a session.
   */
  sessionEveryMs: 5000,
}

type OpeningLimits = Readonly<typeof OPENING_LIMITS>

/** The ids of addresses and connections have 48 bits, which a JavaScript number holds exactly. */
const NUMBER_BYTES = 6

export class SessionOpenings {
  readonly #service: Pick<Service, 'request'>
  readonly #limits: OpeningLimits
  readonly #address: number
  /**
   * The connection's random id. It becomes part of the replicated state, so it comes from the
   * global `crypto`, which the simulator replaces.
   */
  readonly #connection = Number.parseInt(crypto.randomUUID().slice(-2 * NUMBER_BYTES), 16)
  /** Sessions that may be opened now. */
  #left: number
  #countedMs = performance.now()

  /** `origin` identifies the caller's host, and is the same string at every node. */
  constructor(service: Pick<Service, 'request'>, origin: string, limits: OpeningLimits) {
    this.#service = service
    this.#limits = limits
    this.#address = createHash('sha256').update(origin).digest().readUIntBE(0, NUMBER_BYTES)
    this.#left = limits.sessionsAtOnce
  }

  /**
   * Passes a command that opens a session to the service, or refuses it as `overloaded` beyond the
   * rate. It answers asynchronously.
   */
  request(
    { command, timeoutMs }: { readonly command: Uint8Array; readonly timeoutMs: number },
    answer: (answer: ServiceAnswer) => void,
  ): () => void {
    this.#count()
    if (this.#left < 1) {
      const message = 'this connection has opened too many sessions: use one of them, or wait'
      queueMicrotask(() => answer({ ok: false, error: errorBody('overloaded', message) }))
      return () => {}
    }
    this.#left--
    const from = { session: this.#address, sequence: this.#connection }
    const opening = encodeCommand({ ...decodeCommand(command), ...from })
    return this.#service.request({ type: 'command', command: opening, timeoutMs }, (given) => {
      // No session was opened, so this attempt does not count. Without a leader a client may ask
      // again at any rate.
      if (!given.ok && !given.error.maybeApplied) this.#left++
      answer(given)
    })
  }

  #count(): void {
    const { sessionsAtOnce, sessionEveryMs } = this.#limits
    const nowMs = performance.now()
    const earned = (nowMs - this.#countedMs) / sessionEveryMs
    this.#left = Math.min(sessionsAtOnce, this.#left + earned)
    this.#countedMs = nowMs
  }
}

/** Returns whether a command, which must be well-formed, opens a session. */
export function isOpening(command: Uint8Array): boolean {
  return command.length === COMMAND_HEADER_BYTES && decodeCommand(command).kind === 'openSession'
}
