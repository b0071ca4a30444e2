/**
 * One of the two servers of the differential test: it takes typed requests, and returns answers
 * without what may differ between servers.
 */
import { once } from 'node:events'
import type { OutgoingHttpHeaders } from 'node:http2'
import type { Compare, KvRequest } from '../../../protocol/etcd/messages.ts'
import type { EtcdRequest } from '../../../protocol/etcd/requests.ts'
import { GrpcClient, type GrpcStatus, type GrpcStream, type Message } from '../../support/grpc.ts'

/**
 * In requests and answers it stands for the last lease whose id the server chose. It sorts among
 * the other ids as theirs do.
 */
export const CHOSEN_BY_SERVER = 2n ** 32n

const METHODS = {
  ...{ range: 'KV/Range', put: 'KV/Put', deleteRange: 'KV/DeleteRange', txn: 'KV/Txn' },
  ...{ compact: 'KV/Compact', grant: 'Lease/LeaseGrant', revoke: 'Lease/LeaseRevoke' },
  ...{ keepAlive: 'Lease/LeaseKeepAlive', timeToLive: 'Lease/LeaseTimeToLive' },
  ...{ leases: 'Lease/LeaseLeases', revisions: 'Maintenance/Status' },
}
const IDS = ['cluster_id', 'member_id', 'raft_term']
const OPERANDS = ['version', 'create_revision', 'mod_revision', 'value', 'lease']
const ASK_AGAIN_MS = 25
const ANSWER_MS_MAX = 120_000

export class Judged {
  /** Of the watches that run, the oldest first. */
  readonly watchIds = new Set<string>()
  readonly #url: string
  readonly #client: GrpcClient
  readonly #watches: GrpcStream
  /** Every id that the server chose, the last one last. */
  readonly #chosen = [`${CHOSEN_BY_SERVER}`]

  constructor(url: string, headers: OutgoingHttpHeaders = {}) {
    this.#url = url
    this.#client = Object.assign(new GrpcClient(url), { headers })
    this.#watches = this.#client.open('Watch/Watch')
  }

  close(): void {
    this.#client.close()
  }

  async ask(request: EtcdRequest): Promise<GrpcStatus & { response: Message }> {
    const answer = await this.#client.call(METHODS[request.type], this.#messageOf(request))
    const isChosen = request.type === 'grant' && request.id === 0n && answer.code === 0
    if (isChosen) this.#chosen.push(answer.response.ID)
    const response = this.#plain(answer.response)
    if (request.type === 'timeToLive') response?.keys?.sort()
    response?.leases?.sort((a: Message, b: Message) => (a.ID < b.ID ? -1 : 1))
    return { ...answer, response }
  }

  /** Calls a method of the Auth service. */
  async auth(method: string, request: Message): Promise<GrpcStatus & { response: Message }> {
    const answer = await this.#client.call(`Auth/${method}`, request)
    return { ...answer, response: this.#plain(answer.response) }
  }

  /** Sends a request to create or cancel a watch, and returns the response. */
  async watch(request: Message): Promise<Message> {
    const { responses } = this.#watches.send(request)
    const isAnswer = (one: Message) =>
      request.create_request
        ? one.created
        : one.canceled && one.watch_id === request.cancel_request.watch_id
    const sinceMs = performance.now()
    while (!responses.some(isAnswer)) await this.#news(sinceMs, request)
    const answer = responses.find(isAnswer)
    responses.splice(responses.indexOf(answer), 1)
    if (answer.canceled) this.watchIds.delete(answer.watch_id)
    else this.watchIds.add(answer.watch_id ?? '0')
    return this.#plain(answer)
  }

  /**
   * By watch: the events and cancellations since the last call, once the server reports that it has
   * sent all up to `revision`.
   */
  async heard(revision: number): Promise<Record<string, Message[]>> {
    await this.#progress(revision)
    const heard: Record<string, Message[]> = {}
    for (const response of this.#watches.responses.splice(0)) {
      const { watch_id: id = '0', events = [], compact_revision } = this.#plain(response)
      if (id === '-1' || (response.canceled && !compact_revision)) continue
      const told = heard[id] ?? []
      if (events.length > 0 && told.at(-1)?.kv.mod_revision === events[0].kv.mod_revision) {
        throw new Error(`revision ${events[0].kv.mod_revision} comes in two responses`)
      }
      heard[id] = told.concat(response.canceled ? [...events, { compact_revision }] : events)
      if (response.canceled) this.watchIds.delete(id)
    }
    return heard
  }

  /** etcd ignores the request while a watch is catching up. */
  async #progress(revision: number): Promise<void> {
    const stream = this.#watches
    // An answer to an earlier request says nothing of a watch that was created since.
    await this.watch({ create_request: { key: Buffer.of(1), range_end: Buffer.of(1) } })
    const before = stream.responses.length
    const isReport = (one: Message, at: number): boolean =>
      at >= before && one.watch_id === '-1' && one.header.revision >= revision
    const sinceMs = performance.now()
    while (!stream.responses.some(isReport)) {
      for (const { compact_revision, watch_id } of stream.responses) {
        // etcd counts a compacted watch as catching up, until it is cancelled.
        if (compact_revision && this.watchIds.delete(watch_id))
          stream.send({ cancel_request: { watch_id } })
      }
      stream.send({ progress_request: {} })
      await this.#news(sinceMs, { progress: revision })
    }
  }

  /** Waits for data on the stream of watches, or for a moment. */
  async #news(sinceMs: number, wanted: Message): Promise<void> {
    const { raw, status, responses } = this.#watches
    if (performance.now() - sinceMs > ANSWER_MS_MAX) {
      const last = JSON.stringify(this.#plain(responses.slice(-3)))
      throw new Error(`${this.#url} does not answer ${JSON.stringify(wanted)}; its last: ${last}`)
    }
    if (raw.closed) throw new Error(`the watches have ended: ${JSON.stringify(await status)}`)
    await once(raw, 'data', { signal: AbortSignal.timeout(ASK_AGAIN_MS) }).catch(() => {})
  }

  #plain(value: Message, name = ''): Message {
    if (value instanceof Uint8Array) return Buffer.from(value).toString('latin1')
    if (Array.isArray(value)) return value.map((one) => this.#plain(one))
    if (name === 'ID' || name === 'lease') {
      return this.#chosen.includes(value) ? `${CHOSEN_BY_SERVER}` : value
    }
    if (typeof value !== 'object') return value
    const kept = Object.entries(value).filter(([field]) => !IDS.includes(field))
    return Object.fromEntries(kept.map(([field, one]) => [field, this.#plain(one, field)]))
  }

  #id(id: bigint): string {
    return id === CHOSEN_BY_SERVER ? (this.#chosen.at(-1) as string) : `${id}`
  }

  #messageOf(request: EtcdRequest): Message {
    if (request.type === 'txn') {
      const stepOf = (step: KvRequest) => ({
        [`request_${snake(step.type)}`]: this.#messageOf(step),
      })
      return {
        compare: request.compare.map((one) => this.#compareOf(one)),
        success: request.success.map(stepOf),
        failure: request.failure.map(stepOf),
      }
    }
    const fields = Object.entries(request).map(([field, value]) => [
      field === 'id' || field === 'ttl' ? field.toUpperCase() : snake(field),
      typeof value === 'bigint' ? this.#id(value) : value,
    ])
    return Object.fromEntries(fields)
  }

  #compareOf({ key, rangeEnd, result, target, value, number }: Compare): Message {
    const operand = OPERANDS[target] as string
    const given = operand === 'value' ? value : this.#id(number)
    return { key, range_end: rangeEnd, result, target, [operand]: given }
  }
}

function snake(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`)
}
