/**
 * The clients of a scenario (scenario.ts), which increment and read one counter. Each has a session
 * and makes one call at a time, straight to the service of a node. No partition stands between a
 * client and a node.
 */

import { invariant } from '../../../base/pure/assert.ts'
import {
  decodeKvResult,
  decodeOutcome,
  decodeSessionId,
  encodeCommand,
  SESSION_KEY_BYTES,
} from '../../../protocol/protocol.ts'
import type { ServiceRequest } from '../../service.ts'
import type { Dice } from '../dice.ts'
import { ADD, counterIn, READ } from './counter.ts'
import { type CounterCall, CounterHistory } from './counter-history.ts'
import type { Stage } from './stage.ts'
import type { StageNode } from './stage-node.ts'

export const CLIENTS = 3
const timeoutMs = 800
const RETRY_US = 30_000
const PAUSE_MS_MIN = 60
const PAUSE_MS_MAX = 500

interface Client {
  readonly number: number
  session: number
  sequence: number
  /** The node that gets its next request. */
  node: StageNode
  /** The time of its next call. Null while it waits for an answer. */
  dueMs: number | null
}

interface PendingRequest {
  readonly request: (node: StageNode) => ServiceRequest
  readonly answered: (body: Uint8Array) => void
  /**
   * If set, the client tries only once, and calls this on failure. With null, it retries at one
   * node after another until it has an answer.
   */
  readonly gaveUp: (() => void) | null
}

export class Clients {
  readonly history = new CounterHistory()
  /** Whether the clients generate calls on their own. */
  isBusy = false
  readonly #stage: Stage
  readonly #dice: Dice
  readonly #clients: Client[] = []

  constructor(stage: Stage, dice: Dice) {
    this.#stage = stage
    this.#dice = dice
  }

  /** Whether every client has opened its session, and none waits for an answer. */
  get areIdle(): boolean {
    return this.#clients.length > 0 && this.#clients.every(({ dueMs }) => dueMs !== null)
  }

  /** Called each millisecond. */
  tick(): void {
    if (this.#clients.length === 0) this.#connect()
    if (!this.isBusy) return
    for (const client of this.#clients) {
      if (client.dueMs === null || client.dueMs > this.#stage.timeline.nowMs) continue
      this.#call(client, this.#dice.below(5) < 3 ? 'add' : 'read', 'repeat')
    }
  }

  /** An idle client makes one call through this node, and does not repeat it. */
  callOnce(kind: CounterCall['kind'], node: StageNode): CounterCall {
    const client = this.#clients.find(({ dueMs }) => dueMs !== null)
    invariant(client !== undefined, 'no client is idle')
    this.#clients.push(...this.#clients.splice(this.#clients.indexOf(client), 1))
    client.node = node
    return this.#call(client, kind, 'once')
  }

  #connect(): void {
    const { leader, nodes } = this.#stage
    if (!leader?.raft?.termCommitted) return
    for (let number = 0; number < CLIENTS; number++) {
      const client: Client = { number, session: 0, sequence: 0, node: leader, dueMs: null }
      this.#clients.push(client)
      this.#send(client, {
        request: () => commandOf(client, 'openSession'),
        answered: (body) => {
          client.session = decodeSessionId(decodeOutcome(body).body)
          client.node = nodes[(leader.machine.index + number) % nodes.length] ?? leader
        },
        gaveUp: null,
      })
    }
  }

  #call(client: Client, kind: CounterCall['kind'], tries: 'once' | 'repeat'): CounterCall {
    const call = this.history.begin({ client: client.number, kind, startMs: this.#stage.nowMs })
    const end = (value: number | null): void =>
      this.history.end(call, { endMs: this.#stage.nowMs, value })
    if (kind === 'add') client.sequence++
    this.#send(client, {
      request: (node) =>
        kind === 'add'
          ? commandOf(client, 'operation')
          : { type: 'query', query: READ, consistency: node.reads, timeoutMs },
      answered: (body) =>
        end(
          kind === 'add' ? (decodeKvResult(decodeOutcome(body).body).count ?? 0) : counterIn(body),
        ),
      gaveUp: tries === 'once' ? () => end(null) : null,
    })
    return call
  }

  #send(client: Client, exchange: PendingRequest): void {
    const { timeline, nodes } = this.#stage
    const { process, index } = client.node.machine
    let isOver = false
    const end = (body: Uint8Array | null): void => {
      if (isOver) return
      isOver = true
      if (body === null && exchange.gaveUp === null) {
        client.node = nodes[(index + 1) % nodes.length] ?? client.node
        timeline.after(RETRY_US, () => this.#send(client, exchange))
        return
      }
      client.dueMs = timeline.nowMs + this.#dice.between(PAUSE_MS_MIN, PAUSE_MS_MAX)
      if (body === null) exchange.gaveUp?.()
      else exchange.answered(body)
    }
    client.dueMs = null
    timeline.after(process === null ? 0 : timeoutMs * 1000, () => end(null))
    process?.request(exchange.request(client.node), (answer) => end(answer.ok ? answer.body : null))
  }
}

function commandOf(
  { number, session, sequence }: Client,
  kind: 'openSession' | 'operation',
): ServiceRequest {
  const sessionKey = new Uint8Array(SESSION_KEY_BYTES).fill(number + 1)
  const operation = kind === 'operation' ? ADD : new Uint8Array(0)
  const numbers = { session, sequence, firstOutstanding: sequence }
  return {
    type: 'command',
    command: encodeCommand({ kind, sessionKey, operation, ...numbers }),
    timeoutMs,
  }
}
