/**
 * The host runs the cluster's functions on this machine, each in a process of its own. A version is
 * served until a newer one starts. The host is a program beside the node and uses the client
 * library alone, so that what functions do cannot hold up heartbeats.
 */

import type { Socket } from 'node:net'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { callAdmin } from '../../client/admin/call.ts'
import type { Client, ReadOptions, WatchEvent } from '../../client/node.ts'
import { linkedSignal } from '../../client/signals.ts'
import { type Access, accessOf, confirmAccess, confirmAlways } from '../../hosting/access.ts'
import { FUNCTIONS_PREFIX } from '../../protocol/app-storage.ts'
import type { HostPorts } from '../../protocol/host-answers.ts'
import {
  type Entrance,
  type HostReport,
  logPathOf,
  REPORTED_FUNCTIONS_MAX,
  REPORTED_URL_CHARS_MAX,
} from '../../protocol/host-ports.ts'
import { pageUrls } from '../store/page-urls.ts'
import { decodeRecordText, engineOf, type FunctionRecord, keyOf, nameIn } from '../store/record.ts'
import { functionNames, storedAt } from '../store/versions.ts'
import { prepareAccount } from '../workerd/account.ts'
import { findWorkerd } from '../workerd/binary.ts'
import { answerRequest, REQUESTS_PREFIX } from '../workerd/database-requests.ts'
import { WorkerdEngine } from '../workerd/engine.ts'
import { usableFolder } from '../workerd/folder/folders.ts'
import { DeployedFunction, type FunctionSettings } from './deployed-function.ts'
import { openEntrance } from './entrance.ts'
import { ExposedAssets } from './exposed-assets.ts'
import { FunctionLogs, READERS_PREFIX } from './logs.ts'
import { leaseOnceServed, NoMajority, requireMajority } from './majority.ts'
import { announce, type FunctionStatus, type Presence } from './presence.ts'
import { problemOf, reportToNode } from './problems.ts'
import { ProxyCallers } from './proxy-callers.ts'
import { Router } from './router.ts'
import type { SharedAddress } from './shared-port.ts'

export interface HostParts extends FunctionSettings {
  /** Connects as an administrator. After `token rotate` only a new connection has that role. */
  readonly connect: () => Promise<Client>
  /** Where working files go if this process may not write to its node's data directory. */
  readonly spareFolder: string
  /**
   * Whether the placeholder (placeholder.ts) has seen the cluster without functions. The functions
   * of the first load are then new, and are started at once, because `deploy` waits to learn
   * whether they start.
   */
  readonly wasEmpty?: boolean
  /**
   * It is called whenever a Durable Object of a function cannot open because its database's log has
   * a gap.
   */
  readonly mend?: (name: string, id: string) => void
}

/** The part of the host's presence that never changes. */
type Machine = Omit<Presence, 'functions'>

const RECONNECT_MS = 500
const LOADED_POLL_MS = 50
const CLOSE_MS_MAX = 2000
/**
 * A closing host waits up to CLOSE_MS_MAX for its processes to end, and then kills them. It then
 * waits at most this long for them to end, and for the release of their lease.
 */
const KILL_MS_MAX = 500
/** For at most this long after the start, requests wait for the host to load the functions. */
const LOAD_MS_MAX = 10_000

export class FunctionHost {
  readonly #parts: HostParts
  readonly #functions = new Map<string, DeployedFunction>()
  #folder = ''
  readonly #logs = new FunctionLogs((name) => logPathOf(this.#folder, name))
  readonly #router: Router
  readonly #exposed = new ExposedAssets(() => this.#client as Client)
  readonly #engine: WorkerdEngine
  /** The functions whose stored version has no valid signature. */
  readonly #unsigned = new Set<string>()
  readonly #stop = new AbortController()
  #client: Client | null = null
  #lastFailure = ''
  #lease: number | null = null
  #statuses: Readonly<Record<string, FunctionStatus>> = {}
  #wakeReporter = (): void => {}
  #isLoaded = false
  /** Whether the functions were last loaded by stale reads. */
  #isLastKnown = false
  #isDrill = false
  readonly #loaded = Promise.withResolvers<void>()

  constructor(parts: HostParts) {
    this.#parts = parts
    setTimeout(this.#loaded.resolve, LOAD_MS_MAX).unref()
    this.#engine = new WorkerdEngine(
      () => this.#client as Client,
      this.#functions,
      parts.spareFolder,
      parts.mend,
    )
    const callers = new ProxyCallers(() => this.#client as Client)
    this.#router = new Router({
      mayCall: (user, name) => callers.mayCall(user, name),
      functions: this.#functions,
      trustedProxies: parts.trustedProxies ?? [],
      loaded: async () => this.#isLoaded || this.#loaded.promise.then(() => this.#isLoaded),
      changed: () => this.#changed(),
    })
  }

  /** Resolves with the host's URL once it listens. */
  async start(address: SharedAddress): Promise<string> {
    const { client } = await this.#connect()
    const { name: node, nodeId } = await client.status()
    const { folder } = (await callAdmin(client, 'functions.report', { problem: null }).catch(
      () => ({}),
    )) as Pick<HostPorts, 'folder'>
    this.#folder = usableFolder(folder, join(this.#parts.spareFolder, nodeId.slice(0, 16)))
    const serves = (name: string): boolean => {
      const one = this.#functions.get(name)
      return one !== undefined && (one.version !== null || one.failed === null)
    }
    const entrance = await openEntrance(
      serves,
      (socket) => this.#router.adopt(socket),
      this.#stop.signal,
    )
    const url = await this.#router.listen(address)
    const hasWorkerd = typeof findWorkerd() === 'string'
    void this.#followAlways({ node, url, hasWorkerd }, entrance)
    return url
  }

  /** Serves a connection that another process has accepted at the shared port. */
  adopt(socket: Socket): void {
    this.#router.adopt(socket)
  }

  async close(): Promise<void> {
    this.#stop.abort()
    const closed = this.#router.close()
    const ended = [...this.#functions.values()].map((one) => one.end())
    const gone = this.#lease === null ? null : this.#client?.revokeLease(this.#lease)
    await Promise.race([Promise.allSettled([closed, gone, ...ended]), pause(CLOSE_MS_MAX)])
    for (const one of this.#functions.values()) one.kill()
    await Promise.race([
      Promise.allSettled([this.#engine.close(), this.#logs.flush(), ...ended]),
      pause(KILL_MS_MAX),
    ])
    this.#router.closeConnections()
    this.#client?.close()
  }

  /**
   * Updates the routes and dedicated ports, and has the functions' statuses published if they
   * changed.
   */
  #changed(): void {
    if (this.#stop.signal.aborted) return
    this.#router.update()
    if (!this.#router.isSettled) return
    const statuses: Record<string, FunctionStatus> = {}
    for (const [name, { version, failed, lastError, startCheck }] of this.#functions) {
      const addresses = this.#router.addressesOf(name)
      statuses[name] = { version, failed, start: startCheck?.status, lastError, ...addresses }
      for (const problem of addresses.problems) {
        if (!this.#statuses[name]?.problems?.includes(problem)) this.#log(name, problem)
      }
    }
    if (JSON.stringify(statuses) === JSON.stringify(this.#statuses)) return
    this.#statuses = statuses
    this.#wakeReporter()
  }

  #report(entrance: Entrance): HostReport {
    for (const one of this.#functions.values()) one.judge()
    const functions = Array.from(
      this.#functions,
      ([name, { meter, restarts, record, isPrivate }]) => ({
        name,
        isPrivate,
        restarts,
        work: meter.work,
        urls: pageUrls(record, this.#router.addressesOf(name).urls)
          .filter((url) => url.length <= REPORTED_URL_CHARS_MAX)
          .filter((_, at, all) => at === 0 || at === all.length - 1),
      }),
    )
    const crowdedBy = this.#router.takeCrowding()
    const exposed = this.#exposed.textOf(Array.from(this.#functions.values(), (one) => one.record))
    return {
      ...(exposed && { exposed }),
      ...(crowdedBy && { crowdedBy }),
      problem: problemOf(this.#functions, this.#unsigned, this.#isLoaded),
      entrance,
      functions: functions.slice(0, REPORTED_FUNCTIONS_MAX),
    }
  }

  #log(name: string, line: string): void {
    this.#parts.log(name, line)
    this.#logs.add(name, line)
  }

  /**
   * Publishes the statuses whenever they change. It makes one write at a time, each with the newest
   * statuses.
   */
  async #reportAlways(
    access: Access,
    presence: Machine,
    lease: number,
    signal: AbortSignal,
  ): Promise<never> {
    for (;;) {
      const { promise: changed, resolve } = Promise.withResolvers<void>()
      this.#wakeReporter = resolve
      signal.throwIfAborted()
      await announce(access, { ...presence, functions: this.#statuses }, lease).then(
        () => changed,
        () => pause(RECONNECT_MS),
      )
    }
  }

  async #connect(): Promise<Access> {
    const client = await this.#parts.connect()
    this.#client?.close()
    this.#client = client
    return accessOf(client)
  }

  /**
   * Follows the cluster's functions, and reconnects after each failure. The functions keep
   * answering while it reconnects.
   */
  async #followAlways(presence: Machine, entrance: Entrance): Promise<void> {
    while (!this.#stop.signal.aborted) {
      const round = linkedSignal(this.#stop.signal)
      const { signal } = round
      try {
        const access = await this.#connect()
        let reporting: Promise<never> | undefined
        const report = (): Promise<never> =>
          (reporting ??= reportToNode(access, () => this.#report(entrance), signal))
        // The node's domains and proxy reach the functions only once the host has reported.
        const meanwhile = async (why: string): Promise<void> => {
          await this.#loadLastKnown(access, why, signal)
          report().catch(() => {})
        }
        const lease = await leaseOnceServed(access, meanwhile, signal)
        this.#lease = lease.id
        this.#lastFailure = ''
        await Promise.all([
          this.#follow(access, presence, lease.id, signal),
          lease.lost(),
          confirmAlways(access, signal),
          report(),
        ])
      } catch (error) {
        const { message } = error as Error
        if (!signal.aborted && message !== this.#lastFailure)
          this.#parts.log('functions', `connecting again: ${message}`)
        this.#lastFailure = message
      }
      round.abort()
      this.#logs.dropReaders()
      await pause(RECONNECT_MS)
    }
  }

  async #follow(
    access: Access,
    presence: Machine,
    lease: number,
    signal: AbortSignal,
  ): Promise<void> {
    const { client } = access
    const revision = await announce(access, { ...presence, functions: this.#statuses }, lease)
    await this.#loadAll(access, signal)
    this.#isLastKnown = false
    await Promise.all([
      this.#reportAlways(access, presence, lease, signal),
      each(client.watch(FUNCTIONS_PREFIX, { from: revision + 1, signal }), async ({ key }) => {
        const name = nameIn(decodeRecordText(key))
        if (name !== null) await this.#load(name, access, signal)
      }),
      each(client.watch(READERS_PREFIX, { initial: true, signal }), (event) => {
        this.#logs.changed(event, access, presence.node)
      }),
      each(client.watch(REQUESTS_PREFIX, { initial: true, signal }), (event) => {
        answerRequest(event, {
          access,
          lease,
          connect: this.#parts.connect,
          functions: this.#functions,
        }).catch(({ message }: Error) =>
          this.#parts.log('functions', `a request of raft-p2p d1 failed: ${message}`),
        )
      }),
    ])
  }

  async #loadAll(access: Access, signal: AbortSignal, reading: ReadOptions = {}): Promise<void> {
    const names = await functionNames(access, reading)
    // A node that has just started knows whether it is in a drill (a test restore of a backup) only
    // once it has served a read.
    this.#isDrill = (await access.client.status()).isDrill === true
    for (const name of new Set([...this.#functions.keys(), ...this.#unsigned, ...names])) {
      await this.#load(name, access, signal, reading)
    }
    this.#isLoaded = true
    this.#loaded.resolve()
  }

  /**
   * Serves the versions that this node last knew, while there is no majority. Sites and functions
   * without state work without one.
   */
  async #loadLastKnown(access: Access, why: string, signal: AbortSignal): Promise<void> {
    this.#parts.log('functions', `serving the last known versions, without state: ${why}`)
    if (this.#isLoaded) {
      // The host has reconnected, so give the functions the new connection.
      for (const one of this.#functions.values()) one.renew({ ...one.deployment, access })
      return
    }
    this.#isLastKnown = true
    await this.#loadAll(access, signal, { consistency: 'stale' })
  }

  /**
   * Waits until the versions are current. One that came from a stale read must not open its
   * databases (rule 71).
   */
  async #untilStateUsable(name: string): Promise<void> {
    for (let waitedMs = 0; waitedMs < LOAD_MS_MAX; waitedMs += LOADED_POLL_MS) {
      await requireMajority(this.#client as Client, name)
      if (!this.#isLastKnown) return
      await pause(LOADED_POLL_MS, null, { signal: this.#stop.signal })
    }
    throw new NoMajority(`this node does not know the present version of ${name} yet`)
  }

  /**
   * Creates the user of a function on the built-in engine, and grants it what this version needs.
   * The first attempt fails if another host has just added that user.
   */
  async #prepareUser({ client }: Access, record: FunctionRecord): Promise<void> {
    await prepareAccount(client, record)
      .catch(() => prepareAccount(client, record))
      .catch((error) => {
        if (error?.retriable !== false) throw error
        this.#log(record.name, `its user lacks grants: ${error.message}`)
      })
  }

  /**
   * Reads the function's record from the store, and starts or replaces the function. Ends it if the
   * record is missing or not validly signed.
   */
  async #load(
    name: string,
    access: Access,
    signal: AbortSignal,
    reading: ReadOptions = {},
  ): Promise<void> {
    const stored = await storedAt(access, name, keyOf(name), reading)
    // A project runs in containers (projects/).
    const item = stored?.record?.bindings.project ? null : stored
    const record = item?.record ?? null
    const isBuiltIn = record !== null && engineOf(record) === 'built-in'
    if (isBuiltIn && reading.consistency !== 'stale') await this.#prepareUser(access, record)
    await confirmAccess(access)
    signal.throwIfAborted()
    if (item !== null && record === null) this.#unsigned.add(name)
    else this.#unsigned.delete(name)
    const present = this.#functions.get(name)
    if (item === null || record === null) {
      if (item !== null) this.#parts.log(name, 'not run: no administrator has signed this version')
      void present?.end()
      this.#functions.delete(name)
      if (item === null) this.#logs.forget(name)
      return this.#changed()
    }
    const deployment = { record, revision: item.revision, access }
    const before = present?.deployment
    if (before?.revision === item.revision && before.access === access) return
    if (present !== undefined) present.renew(deployment)
    else {
      const parts = {
        ...this.#parts,
        engine: this.#engine,
        isDrill: this.#isDrill,
        untilStateUsable: () => this.#untilStateUsable(name),
        log: this.#log.bind(this),
        adopt: this.#router.adopt.bind(this.#router),
        changed: () => this.#changed(),
      }
      const isNew = this.#isLoaded || (this.#parts.wasEmpty === true && !this.#isLastKnown)
      this.#functions.set(name, new DeployedFunction(deployment, isNew, parts))
    }
    this.#changed()
  }
}

async function each(
  events: AsyncIterable<WatchEvent>,
  take: (event: WatchEvent) => unknown,
): Promise<void> {
  for await (const event of events) await take(event)
}
