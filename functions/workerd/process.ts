/**
 * One version of a function on workerd, as the host sees it. workerd limits neither time nor
 * memory, so a hung or oversized process is killed here.
 *
 * A function is *stateful* if it keeps data in its bucket, as with Durable Objects or D1. In a
 * *hand-over*, a stopping instance releases those objects to others (cluster/membership.ts). An
 * idle stateful instance first becomes *quiet*, and is then stopped, so that its function *sleeps*
 * (cluster/rest.ts).
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { connect } from 'node:net'
import { createInterface } from 'node:readline'
import type { Duplex } from 'node:stream'
import { setTimeout as pause } from 'node:timers/promises'
import { decodeJsonObject } from '../../base/json.ts'
import { splice } from '../../base/streams.ts'
import { gated } from '../../hosting/gate.ts'
import { markCaller, PEER_HEADER, type Trust } from '../../hosting/http/caller.ts'
import { type Extras, Forwarder } from '../../hosting/http/forward.ts'
import { refuseOn } from '../../hosting/http/http-server.ts'
import { KNOWN_HASHES, refuse } from '../../hosting/http/pass-back.ts'
import type { FunctionEvent } from '../messages.ts'
import { cutWorkLine } from '../serving/cut-work.ts'
import type { Running, RunningEvents, ServerStart } from '../serving/running.ts'
import { Watchdog } from '../serving/watchdog.ts'
import type { Assets, FunctionRecord } from '../store/record.ts'
import type { Source, WorkerdSource } from '../store/source.ts'
import { isServer } from '../store/workerd-bindings.ts'
import { WorkerdChild } from './child.ts'
import type { Membership } from './cluster/membership.ts'
import type { Rest } from './cluster/rest.ts'
import { RPC_HOST, SCHEME_HEADER, TARGET_HEADER } from './config/config.ts'
import { LateAssets } from './config/late-assets.ts'
import { LEASE_ENDED, type WorkerdEngine } from './engine.ts'
import type { IdleAssets } from './idle-assets.ts'
import { OpenWork, WAIT_UNTIL_MS } from './open-work.ts'
import { Output } from './output.ts'
import { isPlaceable, type Placement, type PlacementParts } from './placement/placement.ts'
import { refusalOf } from './refusals.ts'
import { StartLog } from './start-log.ts'

export interface WorkerdProcessParts extends RunningEvents, Pick<PlacementParts, 'routes'> {
  readonly site: IdleAssets | null
  /** Whether it starts without the assets that cannot be read now. */
  readonly mayLackAssets: boolean
  readonly engine: WorkerdEngine
  readonly record: FunctionRecord
  readonly source: Source
  readonly trust: Trust
  /** A stateful function may sleep after this time without work. */
  readonly sleepAfterMs: number
  /** Called when the process is stopped so that the function can sleep. */
  readonly asleep: () => void
  /** For a server that is kept running, it tells whether the program should be started now. */
  readonly mayStart: (() => boolean) | null
  /** Called when a server's program has ended, which leaves the process running. */
  readonly serverEnded: () => void
  /** Called for an error in the background, which no caller can catch. */
  readonly threw: () => void
}

/**
 * The default limit is twice the built-in engine's, because workerd holds a whole database in
 * memory while it writes its snapshot.
 */
const MEMORY_MB = 1024
/**
 * The calls inside an RPC connection cannot be counted. They get this long before their caller must
 * connect to the new version.
 */
const RPC_GRACE_MS = 1000

/** One statement or the commit of `raft-p2p d1` may block the process for this much longer. */
const STATEMENT_MS_MAX = 60_000

/** A quiet instance is examined this often, because its peers may wake its objects. */
const QUIET_CHECK_MS = 10_000

/** A request to start a server may never be answered if it went to a frozen node. */
const START_AGAIN_MS = 4000

/** A process's last lines, and the news of its end, come later than its answer. */
const OUTPUT_MS = 200

const CALLS_CUT =
  'objects that are still busy are reset, so that they can move: their calls fail, and their alarms and queue batches run again'

export class WorkerdProcess implements Running {
  rest: Rest | undefined
  readonly ready: Promise<void>
  readonly ended: Promise<string>
  readonly #child = new WorkerdChild()
  readonly #watchdog = new Watchdog()
  readonly #output: Output
  readonly #trust: Trust
  readonly #assets: Assets | null
  readonly #site: IdleAssets | null
  readonly #late = new LateAssets()
  readonly #memoryMb: number
  readonly #idle: RunningEvents['idle']
  readonly #forwarders = new Map<string, Forwarder>()
  readonly #rpcSockets = new Set<Duplex>()
  #membership: Membership | null = null
  #placement: Placement | null = null
  /**
   * New work waits for this while the previous version, or a host that is stopping, hands its
   * objects over.
   */
  #held: Promise<void> | null = null
  /** The number of stopping hosts for whose hand-over `#held` waits. */
  #moves = 0
  readonly #open = new OpenWork(this.#watchdog)
  readonly #isServer: boolean
  #hasEnded = false
  #reportedMs = -1
  #isRetired = false
  readonly #sleepAfterMs: number
  #examinedMs = 0
  readonly #mayStart: WorkerdProcessParts['mayStart']
  readonly #serverEnded: () => void
  #nextStartMs = 0
  #startLog: StartLog | null = null

  constructor({
    engine,
    record,
    source,
    trust,
    printed,
    idle,
    sleepAfterMs,
    asleep,
    mayStart,
    serverEnded,
    threw,
    routes,
    site,
    mayLackAssets,
  }: WorkerdProcessParts) {
    this.#output = new Output(source, record.secrets, (line) => {
      this.#startLog?.add(line)
      printed(line)
    })
    this.#output.progressed = (progress) => {
      if (this.#reportedMs === this.#watchdog.nowMs) return
      this.#reportedMs = this.#watchdog.nowMs
      // Progress extends the watchdog's limit. If the command has ended, passing the progress on
      // fails, and the usual limit then ends the work.
      engine.reportProgress(progress).then(
        () => this.#watchdog.heard(STATEMENT_MS_MAX),
        () => {},
      )
    }
    this.#output.threw = threw
    this.#output.deletesFacets = () => this.#child.files.deletesFacets()
    this.#trust = trust
    this.#assets = record.bindings.assets
    this.#site = site
    this.#memoryMb = record.memoryMb ?? MEMORY_MB
    this.#idle = idle
    this.#mayStart = mayStart
    this.#serverEnded = serverEnded
    this.#isServer = isServer(record.bindings.workerd)
    this.#sleepAfterMs = Math.max(WAIT_UNTIL_MS, sleepAfterMs)
    this.ended = this.#child.ended.finally(() => this.#logCutWork())
    this.ready = engine
      .start(
        this.#child,
        record,
        source.workerd as WorkerdSource,
        this.#output,
        mayLackAssets ? this.#late : null,
      )
      .then(async (membership) => {
        await site?.open()
        this.#membership = membership
        this.rest = membership?.restWith({
          isBusy: async () =>
            (await engine.mustStayAwake(record.name, this.#child, this.#sleepAfterMs)) ||
            this.#open.hasTasks,
          stop: () => {
            asleep()
            this.kill()
          },
        })
        this.#watchdog.watch(this, () => this.#check())
        this.#holdUntil(membership?.predecessorsLeft())
        // A D1 query waits while its database moves (inside/d1-patience.ts), but a call to a
        // Durable Object cannot. So the requests wait here during a hand-over.
        if (record.bindings.workerd?.classes.length)
          membership?.followObjects((callable) => {
            this.#moves++
            this.#holdUntil(callable.finally(() => this.#moves--))
          })
        if (membership === null || !isPlaceable(record)) return
        const runGuest = this.#runGuest.bind(this)
        const placement = engine.placementOf({
          child: this.#child,
          membership,
          routes,
          isAsset: async (incoming) => site?.has(incoming) ?? false,
          runGuest,
        })
        this.#placement = placement
        this.#output.queried = (query) => placement.counts.add(query)
        await placement.start()
      })
    this.ready.catch(() => this.kill())
  }

  request(incoming: IncomingMessage, outgoing: ServerResponse, entry?: string): void {
    const refusal = refusalOf(incoming, this.#assets)
    if (refusal !== null) return refuse(outgoing, ...refusal)
    const forwarder = this.#forwarderFor(incoming, entry)
    if (forwarder === null) return refuse(outgoing, 502, missing(entry))
    if ((entry ?? 'default') === 'default') this.#site?.correct(incoming, outgoing)
    const site = entry === undefined ? this.#site : null
    if (site !== null) {
      if (!this.#late.isEmpty && this.#late.has(site.pathOf(incoming) ?? ''))
        return refuse(outgoing, 503, 'this file is lost, or on machines that are out of reach')
      KNOWN_HASHES.set(outgoing, (etag) => site.hashOf(incoming, etag))
    }
    this.#work('requests', (done) => {
      const runHere = (more?: Extras): void =>
        incoming.socket.destroyed ? done() : forwarder.request(incoming, outgoing, done, more)
      if (this.#placement === null || (entry ?? 'default') !== 'default') runHere()
      else this.#placement.request(incoming, outgoing, runHere, done)
    })
  }

  upgrade(incoming: IncomingMessage, socket: Duplex, head: Buffer, entry?: string): void {
    const refusal = refusalOf(incoming, this.#assets)
    if (refusal !== null) return refuseOn(socket, ...refusal)
    const forwarder = this.#forwarderFor(incoming, entry)
    if (forwarder === null) return refuseOn(socket, 502, missing(entry))
    this.#work('sockets', (done) =>
      socket.destroyed ? done() : forwarder.upgrade(incoming, socket, head, done),
    )
  }

  connect(socket: Duplex, head: Buffer, entry: string): void {
    const path = this.#child.socketOf(entry)
    if (path === null) throw new Error(missing(entry))
    this.#rpcSockets.add(socket.once('close', () => this.#rpcSockets.delete(socket)))
    this.#work('sockets', (done) => {
      const hop = connect(path).once('close', done)
      hop.write(`CONNECT ${RPC_HOST} HTTP/1.1\r\n\r\n`)
      hop.write(head)
      splice(socket, hop, this.#membership ? gated(this.#membership.gate) : undefined)
    })
  }

  askDatabase(database: string, request: Uint8Array): Promise<Uint8Array> {
    return this.#ask(`/d1?name=${encodeURIComponent(database)}`, request)
  }

  async startServer(): Promise<ServerStart> {
    const log = new StartLog()
    this.#startLog = log
    await this.#held
    const asked = this.#ask(this.#withLease('/start'), '').catch(() => null)
    const report = await Promise.race([asked, log.hopeless])
    const { isListening, serverEnds } = (report && decodeJsonObject(report)) ?? {}
    const reason = isListening ? '' : await Promise.race([this.ended, pause(OUTPUT_MS, '')])
    this.#startLog = null
    if (isListening) return { isListening: true, error: null }
    if (reason !== '' && reason !== LEASE_ENDED) log.add(`the process ended: ${reason}`)
    else if (!serverEnds && report !== undefined) return { isListening: false, error: null }
    return { isListening: false, error: log.text }
  }

  run({ event, about }: FunctionEvent): Promise<string | null> {
    return this.#ask(`/${event}`, JSON.stringify(about))
      .then(
        () => null,
        ({ message }: Error) => this.#output.redact(message),
      )
      .finally(this.#watchdog.limitEvent(event))
  }

  retire(): void {
    if (this.#isRetired) return
    this.#isRetired = true
    for (const socket of this.#rpcSockets) setTimeout(() => socket.destroy(), RPC_GRACE_MS).unref()
    this.#finish().catch(() => this.kill())
  }

  limit(durationMs: number, problem: string): () => void {
    return this.#watchdog.limit(durationMs, problem)
  }

  kill(problem = ''): void {
    this.#logCutWork()
    this.#child.kill(problem)
  }

  /**
   * Runs a request from another host. That host's instance is awake while its request is open, so
   * the function cannot fall asleep meanwhile.
   */
  #runGuest(incoming: IncomingMessage, outgoing: ServerResponse, more: Extras): boolean {
    const forwarder = this.#forwarderFor(incoming, 'default')
    // During a hand-over the request is declined instead of held. Its sender may be the stopping
    // host, which would then wait for the end of its own hand-over.
    if (this.#isRetired || this.#moves > 0 || forwarder === null) return false
    if (this.rest?.isQuiet) void this.rest.rouse()
    this.#work('requests', (done) =>
      incoming.socket.destroyed ? done() : forwarder.request(incoming, outgoing, done, more),
    )
    return true
  }

  async #ask(path: string, body: string | Uint8Array): Promise<Uint8Array> {
    const done = await new Promise<() => void>((resolve) => this.#work('requests', resolve))
    return this.#child
      .ask(path, body)
      .finally(done)
      .finally(() => this.#membership?.gate.opened())
  }

  #holdUntil(end: Promise<void> | undefined): void {
    const held = Promise.all([this.#held, end]).then(() => {
      if (this.#held === held) this.#held = null
    })
    this.#held = held
  }

  #work(kind: 'requests' | 'sockets', begin: (done: () => void) => void): void {
    const done = this.#open.begin(kind)
    if (this.#held === null) begin(done)
    else void this.#held.then(() => begin(done)).catch(done)
  }

  /**
   * A request from another function keeps the caller and the scheme that this function has given
   * it.
   */
  #forwarderFor(incoming: IncomingMessage, entry: string | undefined): Forwarder | null {
    if (entry === undefined) {
      markCaller(incoming, this.#trust)
      incoming.headers[SCHEME_HEADER] = incoming.headers['x-forwarded-proto']
    }
    const name = entry ?? 'default'
    const known = this.#forwarders.get(name)
    if (known !== undefined) return known
    const path = this.#child.socketOf(name)
    if (path === null) return null
    const forwarder = new Forwarder({
      target: { path },
      gate: this.#membership?.gate,
      dropped: [SCHEME_HEADER, TARGET_HEADER],
      added: ({ headers, httpVersion }) => [
        ...[SCHEME_HEADER, `${headers[SCHEME_HEADER]}`],
        ...[PEER_HEADER, `{"httpProtocol":"HTTP/${httpVersion}"}`],
      ],
    })
    this.#forwarders.set(name, forwarder)
    return forwarder
  }

  /** Follows the reports of a retired process, and ends it when its work is done. */
  async #finish(): Promise<void> {
    const open = this.#open
    const membership = this.#membership
    let hasObjects = membership !== null
    const reports = createInterface({ input: await this.#child.open('/reports') })
    reports.on('error', () => {})
    reports.on('line', (line) => {
      this.#heard(Buffer.from(line))
      // The WebSockets of a stateful function close at a deploy, because most lead to an object.
      const awaited = open.requests + (membership === null ? open.sockets : 0)
      if (!hasObjects && awaited === 0 && !open.hasTasks) this.kill()
    })
    if (membership === null) return
    const tell = (path: string): Promise<unknown> => this.#child.ask(path).catch(() => {})
    const hasLeft = await membership.handOver({
      isDrained: (isReplaced) => open.requests === 0 && (isReplaced || !open.hasTasks),
      release: () => tell('/close-workflows').then(() => this.#child.release()),
      cutCalls: () => {
        // The object of a server is always busy.
        if (!this.#hasEnded && !this.#isServer) this.#output.printed(CALLS_CUT)
        void tell('/reset-objects')
      },
    })
    hasObjects = false
    if (!hasLeft) this.kill()
  }

  #heard(report: Uint8Array): void {
    this.#watchdog.heard()
    const before = this.#open.serverEnds
    this.#open.hear(report)
    for (let ends = before; ends < this.#open.serverEnds; ends++) this.#serverEnded()
  }

  /** Adds the time until which a server that is kept running may run (inside/kept-server.ts). */
  #withLease(path: string): string {
    if (this.#mayStart === null || this.#membership === null) return path
    return `${path}?${Math.floor(Date.now() + this.#membership.lease.openMs)}`
  }

  /**
   * Starts a server that is kept running. Every host does this, and workerd routes all their
   * requests to the same object.
   */
  async #keepServer(): Promise<void> {
    const { nowMs } = this.#watchdog
    if (nowMs < this.#nextStartMs || this.#held !== null || !this.#mayStart?.()) return
    this.#nextStartMs = nowMs + START_AGAIN_MS
    await this.#child.ask(this.#withLease('/start')).catch(() => {})
    this.#nextStartMs = 0
  }

  #logCutWork(): void {
    const line = this.#hasEnded ? null : cutWorkLine(this.#open)
    this.#hasEnded = true
    if (line !== null) this.#output.printed(line)
  }

  #restIfIdle(rest: Rest): void {
    const { nowMs } = this.#watchdog
    const isIdle = (): boolean => !this.#isRetired && this.#open.idleMs >= this.#sleepAfterMs
    if (
      !isIdle() ||
      nowMs - this.#examinedMs < (rest.isQuiet ? QUIET_CHECK_MS : this.#sleepAfterMs)
    )
      return
    this.#examinedMs = nowMs
    void rest.examine(isIdle)
  }

  #check(): void {
    const ignore = (): void => {}
    void this.#keepServer()
    this.#child.ask(this.#withLease('/ping')).then(
      (report) => this.#heard(report),
      ({ code }: NodeJS.ErrnoException) => {
        // Moving or unmounting a parent folder causes no file event, so it is noticed only here.
        if (code === 'ENOENT' && !this.#isRetired)
          this.#child.fail('its working folder has vanished')
      },
    )
    this.#child.residentMb().then((sizeMb) => {
      if (sizeMb > this.#memoryMb) this.kill(`it took more than ${this.#memoryMb} MB of memory`)
    }, ignore)
    if (this.#membership?.isBlocked) this.kill('its loopback port is in use on another machine')
    if (this.rest !== undefined) return this.#restIfIdle(this.rest)
    const { idleMs, wasUsed } = this.#open
    if (idleMs >= 0 && !this.#isRetired) this.#idle(idleMs, wasUsed)
  }
}

function missing(entry: string | undefined): string {
  return `the binding needs the entrypoint ${entry}, but the function does not export it`
}
