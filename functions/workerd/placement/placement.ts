/**
 * Runs a request at the *owner* of its D1 database, the instance that runs that database, if the
 * owner is distant and the request is expected to make several queries. Any instance answers any
 * request correctly, so a wrong guess costs only time. A *guest*, a request that another host has
 * sent here, is never sent on, and a request that may have run is never repeated.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { buffer } from 'node:stream/consumers'
import { without } from '../../../hosting/http/caller.ts'
import { type Extras, headOf } from '../../../hosting/http/forward.ts'
import { headersOf } from '../../../hosting/http/pass-back.ts'
import type { FunctionRecord } from '../../store/record.ts'
import type { WorkerdChild } from '../child.ts'
import type { Membership } from '../cluster/membership.ts'
import { type Instance, STAGES } from '../cluster/registry.ts'
import { SCHEME_HEADER } from '../config/config.ts'
import type { NodeLink } from '../node-link.ts'
import { DECLINED, greetingOf, REPORT_HEADER, serveGuests } from './guests.ts'
import { OwnerLink } from './owner-link.ts'
import { QueryCounts, type Usage } from './query-counts.ts'
import type { Lesson, Routes } from './routes.ts'

export interface PlacementParts {
  readonly link: NodeLink
  readonly child: WorkerdChild
  readonly membership: Membership
  readonly routes: Routes
  readonly isAsset: (incoming: IncomingMessage) => Promise<boolean>
  /** Runs a request of another host. Returns false if the instance takes no more work. */
  readonly runGuest: (incoming: IncomingMessage, outgoing: ServerResponse, more: Extras) => boolean
}

const NOT_SENT = ['connection', 'keep-alive', 'expect', 'content-length', SCHEME_HEADER]
/**
 * A residential uplink carries about this much during one round trip. Moving a larger request would
 * not pay, so it runs where it arrives.
 */
const ROUND_TRIP_BYTES = 64 * 1024
/** A longer request is a stream or a poll, which should not depend on a second machine. */
const REQUEST_MS_MAX = 10_000
/**
 * A streamed answer may make queries after its head, which carries the report of its queries. So
 * its report of too few queries costs the URL at most this much credit (routes.ts).
 */
const STREAM_LOSS_MAX = 0.1
const DISTANCES_MS = 5000

/**
 * An app that may connect to its own machine could behave differently on another, and so could a
 * function that it calls.
 */
export function isPlaceable({ bindings, allowed = [] }: FunctionRecord): boolean {
  const callsOthers = Object.values(bindings.workerd?.env ?? {}).some(
    (one) => one.type === 'service' && one.service !== null,
  )
  return bindings.mayMove === true && !callsOthers && allowed.length === 0
}

export class Placement {
  readonly counts = new QueryCounts()
  readonly #parts: PlacementParts
  readonly #links = new Map<string, OwnerLink>()
  /** The round trip to each distant member. */
  #distances = new Map<number, number>()
  #measuredMs = 0
  #isCounting = false
  #hasEnded = false

  constructor(parts: PlacementParts) {
    this.#parts = parts
  }

  async start(): Promise<void> {
    const { child, membership } = this.#parts
    const { peers, instance, key } = membership
    const dropLost = (): void => {
      for (const [address, link] of this.#links) {
        if (this.#instanceAt(address) === undefined && this.#links.delete(address)) link.close()
      }
    }
    peers.followers.add(dropLost)
    void child.ended.then(() => {
      this.#hasEnded = true
      peers.followers.delete(dropLost)
      for (const link of this.#links.values()) link.close()
    })
    membership.dialGuest = await serveGuests(
      child,
      greetingOf(key, instance.address),
      () => this.#count(),
      (incoming, outgoing) => this.#takeGuest(incoming, outgoing),
    )
    await child.ask('/locate', JSON.stringify({ address: instance.address }))
    await this.#measure()
  }

  /** Either calls `runHere`, or has the request answered elsewhere and then calls `done`. */
  request(
    incoming: IncomingMessage,
    outgoing: ServerResponse,
    runHere: (more?: Extras) => void,
    done: () => void,
  ): void {
    if (performance.now() - this.#measuredMs > DISTANCES_MS) void this.#measure()
    if (this.#distances.size === 0) return runHere()
    // It rejects if the caller leaves during its upload.
    this.#place(incoming, outgoing, runHere, done).catch(() => {
      outgoing.destroy()
      done()
    })
  }

  async #place(
    incoming: IncomingMessage,
    outgoing: ServerResponse,
    runHere: (more?: Extras) => void,
    done: () => void,
  ): Promise<void> {
    const { routes, isAsset } = this.#parts
    const { method = '', url = '', socket } = incoming
    const isMovable = canMove(incoming)
    if (isMovable && (await isAsset(incoming))) return runHere()
    if (socket.destroyed) return done()
    const startMs = performance.now()
    const writtenBefore = socket.bytesWritten ?? 0
    const closed = new Promise((resolve) => outgoing.once('close', resolve))
    const link = isMovable ? this.#linkFor(routes.databaseFor(method, url)) : null
    const body = link === null ? undefined : await buffer(incoming)
    const reply = body && (await link?.send(bytesOf(incoming, body), outgoing))
    const usageHere = reply ? null : this.#watch(closed)
    if (reply) done()
    else runHere({ body })
    const learn = (): void => {
      if (!isMovable || reply?.report === '') return
      const usage: Usage = usageHere?.() ?? JSON.parse(`${reply?.report}`)
      const tookMs = performance.now() - startMs
      let { database, saved } = this.#lessonOf(usage, reply ? Number.POSITIVE_INFINITY : tookMs)
      if (reply?.isStreamed) saved = Math.max(saved, -STREAM_LOSS_MAX)
      saved -= Math.floor(((socket.bytesWritten ?? 0) - writtenBefore) / ROUND_TRIP_BYTES)
      if (tookMs > REQUEST_MS_MAX) saved = Number.NEGATIVE_INFINITY
      routes.learn(method, url, { database, saved, isDoubtful: !!reply && !usage.isExact })
      for (const query of reply ? usage.queries : []) {
        if (this.counts.ownerOf(query.database) !== query.owner) this.counts.add(query)
      }
      // This opens a connection for the next request.
      if (saved > 0) this.#linkFor(database)
    }
    // A report that cannot be parsed is ignored.
    closed.then(learn).catch(() => {})
  }

  /**
   * Computes how many round trips running at an owner saves. The counts may include queries of
   * other requests, so they are capped at the round trips that fit into `tookMs`.
   */
  #lessonOf({ queries }: Usage, tookMs: number): Lesson {
    const rttOf = (owner: string): number | undefined =>
      this.#distances.get(this.#instanceAt(owner)?.member ?? 0)
    const countAt = (isMeant: (owner: string) => boolean): number =>
      queries.reduce((sum, { owner, count }) => sum + (isMeant(owner) ? count : 0), 0)
    const near = countAt((owner) => rttOf(owner) === undefined)
    let best = { database: '', saved: -1 }
    for (const { database, owner } of queries) {
      const rttMs = rttOf(owner)
      if (rttMs === undefined) continue
      const far = Math.min(
        countAt((one) => one === owner),
        Math.round(tookMs / rttMs),
      )
      if (far - near - 1 > best.saved) best = { database, saved: far - near - 1 }
    }
    return best
  }

  #linkFor(database: string | null): OwnerLink | null {
    const { link, membership } = this.#parts
    const owner = database === null ? undefined : this.#instanceAt(this.counts.ownerOf(database))
    if (owner?.version !== membership.instance.version || owner.stage !== STAGES.ready) return null
    const { member, address } = owner
    const { gate, key } = membership
    if (!this.#distances.has(member) || !gate.isOpen || this.#hasEnded) return null
    const known =
      this.#links.get(address) ??
      new OwnerLink({
        member,
        gate,
        greeting: greetingOf(key, address),
        dial: () => link.tunnel(member, address),
      })
    this.#links.set(address, known)
    return known
  }

  #instanceAt(address: string | undefined): Instance | undefined {
    const { peers, instance } = this.#parts.membership
    return peers.instancesOf(instance.name).find((one) => one.address === address)
  }

  #takeGuest(incoming: IncomingMessage, outgoing: ServerResponse): void {
    const usage = this.#watch(new Promise((resolve) => outgoing.once('close', resolve)))
    // The function's own REPORT_HEADER is removed. If its answer passed for DECLINED, the request
    // would run twice.
    const editHeaders = (headers: readonly string[]): string[] =>
      without(headers, [REPORT_HEADER]).concat(REPORT_HEADER, JSON.stringify(usage()))
    if (!this.#parts.runGuest(incoming, outgoing, { editHeaders }))
      outgoing.writeHead(503, [REPORT_HEADER, DECLINED, 'content-length', '0']).end()
  }

  #watch(closed: Promise<unknown>): () => Usage {
    void closed.then(() => this.counts.end())
    return this.counts.begin()
  }

  /** After a failure the former distances stay. */
  async #measure(): Promise<void> {
    this.#measuredMs = performance.now()
    try {
      const { distances } = await this.#parts.link.ports()
      if (distances.length > 0) await this.#count()
      // Congestion on the link inflates single measurements, so the lowest one is kept.
      this.#distances = new Map(
        distances.map(([member, ms]) => [member, Math.min(ms, this.#distances.get(member) ?? ms)]),
      )
    } catch {}
  }

  /**
   * Turns the counting of queries on. Each counted query costs a line of output, so this happens
   * only once a member is distant.
   */
  async #count(): Promise<void> {
    if (this.#isCounting) return
    await this.#parts.child.ask('/locate', JSON.stringify({ isCounting: true }))
    this.#isCounting = true
  }
}

function canMove({ method, url = '', httpVersion, headers, rawHeaders }: IncomingMessage): boolean {
  const headBytes = rawHeaders.reduce((sum, { length }) => sum + length + 2, url.length)
  return (
    httpVersion === '1.1' &&
    method !== 'HEAD' &&
    (headers.upgrade ?? headers['transfer-encoding']) === undefined &&
    headers.accept !== 'text/event-stream' &&
    headBytes + Number(headers['content-length'] ?? 0) <= ROUND_TRIP_BYTES
  )
}

function bytesOf(incoming: IncomingMessage, body: Buffer): Buffer {
  const scheme = [SCHEME_HEADER, `${incoming.headers[SCHEME_HEADER]}`]
  const head = headOf(incoming, [...scheme, ...headersOf(incoming, NOT_SENT)])
  return Buffer.concat([Buffer.from(head, 'latin1'), body])
}
