/**
 * One function in this machine's host (`raft-p2p serve`): which version it serves, and that
 * version's process, which starts on demand and stops when idle. A record is the signed description
 * of a version in the store. Triggers are the function's cron schedules and its watch of keys.
 */

import { randomUUID } from 'node:crypto'
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { plain } from '../../base/pure/advice.ts'
import type { TlsTrust } from '../../client/node.ts'
import { inNetworks } from '../../discovery/addresses.ts'
import type { Access } from '../../hosting/access.ts'
import { callerOf, peerOf, type Trust } from '../../hosting/http/caller.ts'
import { redactorOf } from '../../hosting/redaction.ts'
import { appTokenOf } from '../../protocol/host-ports.ts'
import { CannotConfine } from '../child-command.ts'
import type { FunctionEvent } from '../messages.ts'
import { RequestMeter } from '../request-meter.ts'
import { RestartDelay } from '../restart-delay.ts'
import type { Running, RunningEvents } from '../serving/running.ts'
import { loadBlob } from '../store/blobs.ts'
import { lastStarted, noteStarted } from '../store/last-started.ts'
import {
  engineOf,
  type FunctionRecord,
  isKeptRunning,
  isPrivate,
  stoppedText,
} from '../store/record.ts'
import { packedSourceOf, type Source, unpackSource } from '../store/source.ts'
import { isServer, isStateful } from '../store/workerd-bindings.ts'
import { LEASE_ENDED, type WorkerdEngine } from '../workerd/engine.ts'
import { DiskFull, WorkingFilesError } from '../workerd/folder/folders.ts'
import { IdleAssets } from '../workerd/idle-assets.ts'
import { Routes } from '../workerd/placement/routes.ts'
import { WorkerdProcess } from '../workerd/process.ts'
import { briefError, type Failing, Failures } from './failures.ts'
import { FunctionProcess } from './function-process.ts'
import type { FunctionStatus } from './presence.ts'
import { StartCheck } from './start-check.ts'
import { followTriggers } from './triggers.ts'

export interface FunctionSettings {
  /** The URLs at which functions reach the cluster. */
  readonly urls: readonly string[]
  readonly tls: TlsTrust
  /** Receives the functions' output and messages about their lifecycle. */
  readonly log: (name: string, line: string) => void
  /** A process without work is stopped after this time. Default 30 s; `Infinity`: never. */
  readonly idleMs?: number
  /** Networks, such as `10.0.0.0/8`, whose `X-Forwarded-` headers are trusted. */
  readonly trustedProxies?: readonly string[]
  /**
   * Lets the built-in engine run apps on Bun, which cannot restrict their access to files and
   * processes.
   */
  readonly unconfined?: boolean
}

export interface FunctionParts extends FunctionSettings {
  readonly engine: WorkerdEngine
  /** In a drill (a test restore of a backup), a function only answers requests. */
  readonly isDrill: boolean
  /** Rejects with NoMajority while the node is cut off. */
  readonly untilStateUsable: () => Promise<void>
  /**
   * Takes over a caller's idle connection from a process that is retiring, that is, finishing its
   * work before it exits.
   */
  readonly adopt: (socket: Socket) => void
  /** Called when `record`, `failed` or `lastError` has changed. */
  readonly changed: () => void
}

export interface Deployment {
  readonly record: FunctionRecord
  /** The revision of the record's key. */
  readonly revision: number
  /** The admin connection whose token verified the record's signature. */
  readonly access: Access
}

interface Version {
  readonly record: FunctionRecord
  readonly revision: number
  /**
   * The source, kept compressed so that an idle function uses little memory. Null until the first
   * start loads it.
   */
  packed: Uint8Array | null
  hasRun?: boolean
  assets?: IdleAssets
  startCheck?: StartCheck
  /** `failures` and `delay` exist from the version's first start on. */
  failures?: Failures
  delay?: RestartDelay
}

const IDLE_MS_DEFAULT = 30_000
/**
 * The idle limit of a process that never had work. Each new version is started as a check, and
 * twenty deploys must not leave twenty processes.
 */
const UNUSED_MS_MAX = 3000
/**
 * A *stateful* function, one that keeps data in its bucket, is slower to start. So it must be idle
 * for this many times `idleMs` before its process is stopped, which is called *sleep*.
 */
const SLEEP_FACTOR = 10
const RESTART_MS_MIN = 500
const RESTART_MS_MAX = 30_000
const RECOVERY_MS_MAX = 2000
/** How long a replaced process may keep working. It equals the time limit of an event. */
const REPLACED_MS_MAX = 15 * 60_000
const REMOVED_MS_MAX = 30_000
/**
 * How long the process of a stopped function may keep working. It is short, because a restore waits
 * for that process, and requests wait for the restore.
 */
const STOPPED_MS_MAX = 7000
/** Requests wait this long for the end of a restore. */
const RESTORE_WAIT_MS = 30_000
const POLL_MS = 50
const REASON_CHARS_MAX = 2000

/** After the comma, a system error names its call and its path, which the status leaves out. */
function machineFaultOf(error: Error): string | null {
  const [line = ''] = error.message.slice(0, REASON_CHARS_MAX).split('\n')
  if (error instanceof WorkingFilesError || error instanceof CannotConfine) return line
  return /^E[A-Z]+: [^,]*/.exec(line)?.[0] ?? null
}

export class DeployedFunction {
  /** The newest deployment, whether it starts or not. */
  deployment: Deployment
  failed: FunctionStatus['failed'] = null
  /** The cause of `failed` if it lies in this machine, and not in the function's own code. */
  machineFault: string | null = null
  /** The process that takes new work. While it is null, `wake` starts one. */
  running: Running | null = null
  readonly meter = new RequestMeter((line) =>
    this.#parts.log(this.record.name, redactorOf(this.record.secrets)(line)),
  )
  restarts = 0
  /** How the served version keeps failing, as of the last `judge`. */
  failing: Failing | null = null
  hasMissedChanges = false
  readonly #parts: FunctionParts
  readonly #isProxy: Trust['isProxy']
  /** What is known about where requests are best run. It is kept across a sleep and a deploy. */
  readonly #routes = new Routes()
  #newest: Version
  #served: Version | null = null
  /**
   * The pending start of a process for `#served`, or for `#newest` while none is served. It never
   * rejects.
   */
  #starting: Promise<void> | null = null
  /**
   * The live processes that have finished loading, including retired ones that are still finishing
   * their work.
   */
  readonly #processes = new Set<Running>()
  #triggers = new AbortController()
  /**
   * Resolves when this host has released the lock of the function's watch, so that another host can
   * take over.
   */
  #following: Promise<void> = Promise.resolve()
  #isOver = false
  /** Whether a full disk has made the last start fail. */
  #isDiskFull = false
  /** It is set while a stateful function sleeps, and aborts when a process starts. */
  #sleep: AbortController | null = null

  /**
   * `isNew` means that the function was deployed while this host ran, and is started at once.
   * Otherwise it starts on first use.
   */
  constructor(deployment: Deployment, isNew: boolean, parts: FunctionParts) {
    this.deployment = deployment
    this.#parts = parts
    const { trustedProxies = [] } = parts
    this.#isProxy = trustedProxies.length === 0 ? () => false : inNetworks(trustedProxies)
    this.#newest = { record: deployment.record, revision: deployment.revision, packed: null }
    if (isNew || deployment.record.stopped) void this.#tryUntilServed(this.#newest)
    else {
      this.#serve(this.#newest)
      // Assets are served without a process, so nothing might ever start one. If the newest version
      // has never started anywhere, try it now.
      this.#lastStarted().then((earlier) => earlier && this.wake(() => {}).catch(() => {}))
    }
    if (!parts.isDrill) void this.#keepRunning()
  }

  /** The record whose port and host names apply: the served version's, or else the newest. */
  get record(): FunctionRecord {
    return (this.#served ?? this.#newest).record
  }

  /** A new version makes the app private at once, but public only when it is served. */
  get isPrivate(): boolean {
    return isPrivate(this.record) || isPrivate(this.#newest.record)
  }

  get version(): number | null {
    return this.#served?.record.version ?? null
  }

  get startCheck(): StartCheck | undefined {
    return this.#served?.startCheck
  }

  /**
   * Whether work would have to wait for a process to start, or for one that is about to sleep to
   * wake (../workerd/cluster/rest.ts).
   */
  get isAsleep(): boolean {
    return this.running === null || this.running.rest?.isQuiet === true
  }

  /** The error to show while the function does not start, or keeps failing. */
  get lastError(): string | undefined {
    return this.#served === null && this.failed
      ? briefError(this.failed.reason)
      : this.failing?.error
  }

  /** Updates `failing`. Call it about once a second. */
  judge(): void {
    const before = this.lastError
    this.failing = this.#served?.failures?.judge(this.meter.totals) ?? null
    if (this.lastError !== before) this.#parts.changed()
  }

  /** Answers a request for a static asset without a process. Returns false for any other. */
  async serveAsset(incoming: IncomingMessage, outgoing: ServerResponse): Promise<boolean> {
    // While a deploy is under way, `wake` decides which version answers.
    const isSettled =
      this.#served === this.#newest || this.failed?.version === this.#newest.record.version
    const assets = this.#served !== null && isSettled ? this.#assetsOf(this.#served) : null
    const { scheme } = callerOf(peerOf(incoming), incoming.headers, this.#isProxy)
    if (assets === null || !(await assets.serve(incoming, outgoing, scheme))) return false
    // `wake` logs a failed start itself.
    if (assets.isBusy) this.wake(() => {}).catch(() => {})
    return true
  }

  /**
   * Starts a process if needed and passes it to `use` with no await in between, so that the process
   * cannot retire first. Rejects if none starts.
   */
  async wake<T>(use: (process: Running) => T): Promise<Awaited<T>> {
    if (isStateful(this.record.bindings.workerd)) await this.#parts.untilStateUsable()
    for (let waitedMs = 0; this.#newest.record.stopped; waitedMs += POLL_MS) {
      const { name, stopped } = this.#newest.record
      if (stopped.is === 'copy' || waitedMs >= RESTORE_WAIT_MS)
        throw new Error(`the function ${plain(stoppedText(name, stopped))}`)
      await pause(POLL_MS)
    }
    while (this.running?.rest?.isQuiet) await this.running.rest.rouse()
    // Try twice, because a new version may supersede the start that this call waits for.
    for (let starts = 0; this.running === null; starts++) {
      if (this.#served !== null && starts < 2) {
        this.#starting ??= this.#awaited(this.#restart(this.#served))
      }
      if (this.#starting === null || starts === 2) {
        const why = this.#isDiskFull
          ? 'the disk of this node is full'
          : "its process could not be started, or has ended again. See why in the node's log"
        throw new Error(`the function ${this.record.name} does not run: ${why}`)
      }
      await this.#starting
    }
    return await use(this.running)
  }

  /**
   * Switches to a new deployment. The previous version keeps serving until the new one is ready,
   * even if the new one never starts.
   */
  renew(deployment: Deployment): void {
    const before = this.deployment
    this.deployment = deployment
    const { record, revision, access } = deployment
    const isSameVersion =
      record.version === before.record.version && record.deployedAt === before.record.deployedAt
    if (!isSameVersion) {
      // The served version may have come from a stale read. If it has never run, drop it, so that
      // it cannot open the new version's data (rule 71).
      if (this.#served?.hasRun !== true && isStateful(this.#served?.record.bindings.workerd))
        this.#serve(null)
      this.#newest = { record, revision, packed: null }
      void this.#tryUntilServed(this.#newest)
    }
    if (access === before.access) return
    // The host has reconnected. A process that holds an outdated token must be replaced.
    const holdsToken = this.running instanceof FunctionProcess
    if (holdsToken && access.adminToken !== before.access.adminToken)
      this.#replace(null, REPLACED_MS_MAX)
    this.#listen()
  }

  /**
   * Stops the function here. Resolves when its processes have ended, and another machine can take
   * over its triggers.
   */
  async end(): Promise<void> {
    this.#isOver = true
    this.#sleep?.abort()
    this.#serve(null)
    this.#replace(null, REMOVED_MS_MAX)
    await Promise.all([this.#following, ...[...this.#processes].map(({ ended }) => ended)])
  }

  /**
   * Kills the processes that have finished loading. One whose event loop is blocked would otherwise
   * outlive the host.
   */
  kill(): void {
    for (const process of this.#processes) process.kill()
  }

  #assetsOf(version: Version): IdleAssets | null {
    const { name, bindings } = version.record
    if (bindings.assets === null || engineOf(version.record) !== 'workerd') return null
    version.assets ??= new IdleAssets(bindings.assets, (id) =>
      loadBlob(this.deployment.access.client, name, id),
    )
    return version.assets
  }

  async #tryUntilServed(version: Version): Promise<void> {
    if (version.record.stopped) {
      this.failed = null
      this.#serve(null)
      this.#replace(null, STOPPED_MS_MAX)
      return queueMicrotask(this.#parts.changed)
    }
    const isWanted = (): boolean => this.#newest === version && !this.#isOver
    for (let waitMs = RESTART_MS_MIN; isWanted(); waitMs = Math.min(2 * waitMs, RESTART_MS_MAX)) {
      const isFirst = !version.hasRun
      const tried = this.#start(version).then(async (process) => {
        if (process === null) {
          const earlier = this.#served === null ? await this.#lastStarted() : null
          if (earlier === null || !isWanted() || this.#served !== null) return
          this.#serve(earlier)
          return this.#parts.changed()
        }
        if (!isWanted()) return process.kill()
        this.#parts.log(version.record.name, `version ${version.record.version} is ready`)
        this.failed = null
        this.#replace(process, REPLACED_MS_MAX)
        if (isFirst) this.#checkStart(version, process)
        // Switch the triggers only after the process: the old code may have no handler for the new
        // schedule or keys.
        this.#serve(version)
        this.#parts.changed()
      })
      if (this.#served === null || this.#sleep !== null) this.#starting = this.#awaited(tried)
      await tried
      if (this.#served === version) return
      // A version that has run before usually waits for the end of an outage, and must be back soon
      // after it.
      await pause(version.hasRun ? Math.min(waitMs, RECOVERY_MS_MAX) : waitMs, null, { ref: false })
    }
  }

  #checkStart(version: Version, process: Running): void {
    const { bindings, codeOf, version: number } = version.record
    const isNew = codeOf === number
    // Check new code, and also any later version while the server has not listened. Otherwise a new
    // setting or a rollback would hide that it still does not start.
    const isInDoubt = isNew || this.startCheck?.hasListened === false
    if (!isServer(bindings.workerd) || !isInDoubt || this.#parts.isDrill) return
    const start = process.startServer?.()
    const hasPredecessor = isNew && this.#served !== null
    if (start) version.startCheck = new StartCheck(start, hasPredecessor, this.#parts.changed)
  }

  async #restart(version: Version): Promise<void> {
    const process = await this.#start(version)
    if (this.#served !== version) return process?.kill()
    this.running = process
    if (process !== null || this.#newest !== version) return
    // Until the version starts again, other hosts must handle its scheduled runs and key changes.
    const earlier = version.hasRun ? null : await this.#lastStarted()
    if (this.#served !== version) return
    this.#serve(earlier)
    this.#parts.changed()
    void this.#tryUntilServed(version)
  }

  /**
   * Records that the version has started (last-started.ts). If the write fails, as without a
   * majority, it is repeated while the version is the newest.
   */
  async #noteStarted(version: Version): Promise<void> {
    if (version.hasRun) return
    while (version === this.#newest && !this.#isOver) {
      try {
        return await noteStarted(this.deployment.access, version.record, version.revision)
      } catch {
        await pause(RESTART_MS_MAX, null, { ref: false })
      }
    }
  }

  /** Returns the version to serve in place of a newest one that has never started, or null. */
  async #lastStarted(): Promise<Version | null> {
    const { record, revision } = this.#newest
    const earlier = await lastStarted(this.deployment.access, record).catch(() => null)
    return earlier && { record: earlier, revision, packed: null }
  }

  #awaited(start: Promise<void>): Promise<void> {
    const starting = start.then(() => {
      if (this.#starting === starting) this.#starting = null
    })
    return starting
  }

  /**
   * Starts a process, or returns null. Unless `end` was called, a failure is logged, and that of
   * the newest version is also stored in `failed`.
   */
  async #start(version: Version): Promise<Running | null> {
    const { name, version: number } = version.record
    this.#sleep?.abort()
    try {
      version.packed ??= await packedSourceOf(this.deployment.access.client, version.record)
      const token = this.#token
      const process = this.#spawn(version, version.packed)
      await process.ready
      if (version === this.#newest) void this.#noteStarted(version)
      version.hasRun = true
      this.#isDiskFull = false
      if (token === this.#token) return process
      process.kill()
      return this.#start(version)
    } catch (error) {
      const { message } = error as Error
      this.#isDiskFull = error instanceof DiskFull
      if (this.#isOver) return null
      // A stateful version usually fails because of an outage, and must be back soon after it, so
      // it gets no backoff.
      if (!isStateful(version.record.bindings.workerd)) version.delay?.ended(performance.now())
      for (const line of `version ${number} does not start: ${message}`.split('\n')) {
        this.#parts.log(name, line)
      }
      if (version !== this.#newest) return null
      this.machineFault = machineFaultOf(error as Error)
      this.failed = { version: number, reason: message.slice(0, REASON_CHARS_MAX) }
      this.#parts.changed()
      return null
    }
  }

  get #token(): string {
    return appTokenOf(this.record.name, this.deployment.access.adminToken)
  }

  #spawn(version: Version, packed: Uint8Array): Running {
    const { name } = version.record
    const { log } = this.#parts
    version.failures ??= new Failures(this.meter.totals)
    version.delay ??= new RestartDelay()
    const { failures, delay } = version
    const process: Running = this.#processOf(version, unpackSource(packed), {
      printed: (line) => {
        failures.printed(line, version.record.bindings.workerd)
        log(name, line)
      },
      idle: (idleMs, wasUsed) => this.#stopIfIdle(process, idleMs, wasUsed),
    })
    const joined = process.ready.then(async () => {
      this.#processes.add(process)
      const reason = await process.ended
      this.#processes.delete(process)
      if (this.running === process) this.running = null
      if (reason === '') return
      this.restarts++
      log(name, `the process ended: ${reason}`)
      if (reason === LEASE_ENDED) return
      failures.ended(reason)
      delay.ended(performance.now())
    })
    joined.catch(() => {})
    return process
  }

  #processOf(version: Version, source: Source, events: RunningEvents): Running {
    const { record } = version
    const { urls, tls, adopt, engine, trustedProxies = [], unconfined = false } = this.#parts
    if (engineOf(record) === 'workerd') {
      const isKept = this.#isKept(record)
      const process: Running = new WorkerdProcess({
        engine,
        record,
        source,
        ...events,
        trust: { peerKey: randomUUID(), isProxy: this.#isProxy },
        routes: this.#routes,
        site: this.#assetsOf(version),
        // A version may start without some of its assets only if it replaces no working version.
        mayLackAssets: this.#served === null || this.#served === version,
        mayStart:
          isKept && isServer(record.bindings.workerd)
            ? () => this.running === process && this.#isDue(version)
            : null,
        serverEnded: () => {
          this.restarts++
          version.failures?.ended()
        },
        threw: () => version.failures?.threw(),
        sleepAfterMs: isKept
          ? Number.POSITIVE_INFINITY
          : SLEEP_FACTOR * (this.#parts.idleMs ?? IDLE_MS_DEFAULT),
        asleep: () => {
          if (this.running !== process) return
          this.running = null
          this.#sleep = new AbortController()
        },
      })
      return process
    }
    const { name, bindings, settings, secrets, allowed } = record
    const token = this.#token
    const start = { ...source, name, bindings, settings, secrets, urls, token, tls, trustedProxies }
    return new FunctionProcess({
      start: { ...start, allowed, isDrill: this.#parts.isDrill },
      unconfined,
      adopt,
      memoryMb: record.memoryMb,
      meter: this.meter,
      ...events,
    })
  }

  #isKept(record: FunctionRecord): boolean {
    return !this.#parts.isDrill && isKeptRunning(record)
  }

  /** Whether the version is kept running, and its backoff is over. */
  #isDue(version: Version | null): boolean {
    if (version === null || !this.#isKept(version.record)) return false
    return version.delay?.isOver(performance.now()) ?? true
  }

  /**
   * A stateful function runs unless it sleeps, because its alarms, queues and workflows do not wait
   * for a request. Any other one is started here only if it is kept running.
   */
  async #keepRunning(): Promise<void> {
    while (!this.#isOver) {
      const sleep = this.#sleep
      // If the alarms cannot be followed, the function wakes.
      if (sleep !== null)
        await this.#parts.engine.untilNeeded(this.record.name, sleep.signal).catch(() => {})
      if (this.#sleep === sleep) this.#sleep = null
      const isWanted =
        isStateful(this.#served?.record.bindings.workerd) || this.#isDue(this.#served)
      if (this.running === null && isWanted) await this.wake(() => {}).catch(() => {})
      await pause(RESTART_MS_MIN, null, { ref: false })
    }
  }

  /**
   * Retires an idle process. It may still finish work that has just arrived, without a time limit.
   */
  #stopIfIdle(process: Running, idleMs: number, wasUsed: boolean): void {
    const { idleMs: limitMs = IDLE_MS_DEFAULT } = this.#parts
    if (process !== this.running || limitMs === Number.POSITIVE_INFINITY) return
    if (this.#isKept(this.record)) return
    if (idleMs < (wasUsed ? limitMs : Math.min(limitMs, UNUSED_MS_MAX))) return
    this.running = null
    process.retire()
  }

  #replace(next: Running | null, limitMs: number): void {
    this.running = next
    for (const old of this.#processes) {
      if (old === next) continue
      old.retire()
      old.limit(limitMs, `it was still busy ${limitMs / 1000} s after it was replaced or removed`)
    }
  }

  #serve(version: Version | null): void {
    if (version !== this.#served) this.startCheck?.release()
    this.#served = version
    this.#listen()
  }

  #listen(): void {
    this.#triggers.abort()
    this.hasMissedChanges = false
    if (this.#served === null || this.#parts.isDrill) return
    this.#triggers = new AbortController()
    const { signal } = this.#triggers
    const version = this.#served
    const { record, revision } = version
    const { client } = this.deployment.access
    const log = (line: string): void => this.#parts.log(record.name, line)
    const run = async (event: FunctionEvent): Promise<string | null> => {
      const error = await this.wake((process) => process.run(event))
      version.failures?.ran(event.event, error)
      return error
    }
    const failed = (error: unknown): void => {
      if (!signal.aborted) log(`${error}`)
    }
    const missed = (hasMissed: boolean): void => {
      if (!signal.aborted) this.hasMissedChanges = hasMissed
    }
    this.#following = followTriggers({ client, record, revision, run, log, failed, missed, signal })
  }
}
