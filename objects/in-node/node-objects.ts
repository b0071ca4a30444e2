/**
 * The object store inside a node. Every member with the key-value store keeps chunks; `--s3` only
 * opens the port. It is idle until the first bucket, unless a flag describes its disk or zone.
 */

import { descriptorLimit } from '../../base/descriptor-limit.ts'
import { advice, onCluster, plainFields } from '../../base/pure/advice.ts'
import { isObject } from '../../base/pure/shapes.ts'
import { listenOnLoopback } from '../../base/streams.ts'
import { reachableUrls } from '../../discovery/addresses.ts'
import type { Feature } from '../../node/features.ts'
import { s3Slots } from '../../node/gateway/descriptors.ts'
import type { PortTls } from '../../node/gateway/port.ts'
import type { OpenFiles } from '../../node/gateway/ws/client-connection.ts'
import { listenOnFirst } from '../../node/local/listen.ts'
import { pick } from '../../node/members/membership.ts'
import type { S3Meter } from '../../node/metrics/s3-meter.ts'
import type { MemberReport, NodeStatus } from '../../node/service.ts'
import type { Catalog } from '../../node/state/catalog/catalog.ts'
import { KEYS } from '../../node/state/catalog/records.ts'
import { S3_PORT } from '../../options/config.ts'
import type { FileRequests } from '../../protocol/admin/table.ts'
import { systemPrefixOf } from '../../protocol/alarm-index.ts'
import { MemberCalls, type StreamingNode } from '../../protocol/member-calls.ts'
import { DRILL_NOTE } from '../../protocol/notes.ts'
import { errorBody } from '../../protocol/protocol.ts'
import { BY_NAME_OR_WRITER } from '../../protocol/users.ts'
import { reachableIds } from '../chunks/placement.ts'
import { GroupedDeletes } from '../databases/grouped-deletes.ts'
import { LogMerger } from '../databases/log-merger.ts'
import { invalid, ObjectError } from '../errors.ts'
import { healthOf, missingBytesOf, type Sight } from '../health.ts'
import { FileSession } from '../native/file-session.ts'
import { pointsStatusOf } from '../points/keeper.ts'
import { PointSchedule } from '../points/taking.ts'
import type { FrontEndParts } from '../s3/front-end.ts'
import { ObjectStore } from '../store.ts'
import { removeSafely } from '../upkeep/removal.ts'
import { RepairProgress } from '../upkeep/repair-progress.ts'
import { runUpkeep } from '../upkeep/upkeep.ts'
import { AccessKeys, callerOf } from './access-keys.ts'
import { DiskNotes } from './disk-notes.ts'
import { LogReserve } from './log-reserve.ts'
import { MarkedDisk } from './marked-disk.ts'
import { CHUNKS_PROTOCOL, inNativeForm, NodeHost, type NodeHostParts } from './node-host.ts'
import type { S3Port, S3PortSettings } from './s3-port.ts'

const ENDPOINT_PROTOCOL = 'raft-p2p/s3-endpoint'
/** The seconds between measurements of the log's disk, unless that is nearly full. */
const RESERVE_TICKS = 3
const PROGRESS_TICKS = 3
const REMOVALS = ['leave', 'members.remove', 'members.replace']

interface NodeObjectsParts extends Omit<NodeHostParts, 'disk' | 'calls' | 'notes' | 'logRoom'> {
  readonly node: StreamingNode
  readonly directory: string
  readonly meter: S3Meter
  /** The key, derived from the topic, from which S3 secrets are derived. */
  readonly topicKey: Uint8Array
}

export class NodeObjects implements Feature {
  readonly #parts: NodeObjectsParts
  readonly #calls: MemberCalls
  readonly #host: NodeHost
  readonly #store: ObjectStore
  readonly #keys: AccessKeys
  readonly #reserve: LogReserve
  readonly #schedule: PointSchedule
  #hasComparedFlags = false
  readonly #progress = new RepairProgress()
  #ticks = 0
  #port: S3Port | null = null
  #loopbackPort: S3Port | null = null
  #proxiesPort: S3Port | null = null
  /** It reads the machine's addresses at each call, because the network may come up late. */
  #url: () => string = () => ''
  #upkeep: Promise<void> | null = null

  constructor(parts: NodeObjectsParts) {
    this.#parts = parts
    this.#calls = new MemberCalls(parts.node)
    const {
      directory,
      runtime,
      options: { objectsDir },
    } = parts
    const notes = new DiskNotes(directory)
    this.#reserve = new LogReserve(directory, () => {
      const { bytes = 0, bytesMax = 0 } = runtime.replica?.quota.size ?? {}
      return {
        bytes,
        bytesMax,
        historyBytes: Number(runtime.settings?.historyBytes ?? parts.options.historyBytes),
      }
    })
    this.#host = new NodeHost({
      ...parts,
      calls: this.#calls,
      notes,
      disk: new MarkedDisk({ directory, objectsDir }, notes, this.#reserve),
      logRoom: () => this.#reserve.room,
    })
    this.#store = new ObjectStore(this.#host)
    this.#schedule = new PointSchedule(this.#store)
    this.#keys = new AccessKeys(parts.runtime, parts.topicKey)
    this.#calls.handle(CHUNKS_PROTOCOL, (question) => this.#store.copies.answer([question]))
    parts.posts.handler = (question) => this.#store.copies.answer(question)
    this.#calls.handle(ENDPOINT_PROTOCOL, () => this.#url())
  }

  /**
   * Opens the port of `--s3`, if that is given. Without an address, several nodes of one machine
   * take consecutive ports.
   */
  async listen(tls: PortTls | null): Promise<void> {
    const { s3, listen, advertise } = this.#parts.options
    if (!s3) return
    // Callers prove themselves by signatures, so the port asks for no client certificate.
    this.#port = await this.newPublicPort({ tls: tls && { cert: tls.cert, key: tls.key } })
    const { host } = s3 === true ? listen : s3
    const port = await listenOnFirst(
      this.#port.server,
      host,
      s3 === true ? Array.from({ length: 10 }, (_, at) => S3_PORT + at) : [s3.port],
      '--s3 HOST:PORT',
    )
    const listener = { host, port, advertise: host === listen.host ? advertise : [] }
    this.#url = () => {
      const [own = ''] = reachableUrls(listener)
      return `${tls === null ? 'http' : 'https'}://${new URL(own).hostname}:${port}`
    }
    this.#parts.log('info', 's3.listening', { url: this.#url() })
  }

  /** Opens a further port, without TLS, for the functions of this machine. */
  async listenOnLoopback(bucketSecret: string): Promise<number> {
    this.#loopbackPort = await this.#newPort({
      findKey: (accessKey) => this.#keys.findOnLoopback(accessKey, bucketSecret),
      answered() {},
      workerdLogs: new LogMerger(this.#store),
      workerdDeletes: new GroupedDeletes(this.#store),
      workerdSystem: () => systemPrefixOf(DRILL_NOTE in this.#parts.runtime.notes),
    })
    return listenOnLoopback(this.#loopbackPort.server)
  }

  async listenForProxies(): Promise<number> {
    this.#proxiesPort = await this.newPublicPort({ isProxied: true })
    return listenOnLoopback(this.#proxiesPort.server)
  }

  newPublicPort(settings: Partial<S3PortSettings>): Promise<S3Port> {
    return this.#newPort({
      findKey: (accessKey) => this.#keys.find(accessKey),
      answered: this.#parts.meter.count,
      ...settings,
    })
  }

  async #newPort(
    parts: Partial<S3PortSettings> &
      Pick<
        FrontEndParts,
        'findKey' | 'answered' | 'workerdLogs' | 'workerdDeletes' | 'workerdSystem'
      >,
  ): Promise<S3Port> {
    const { S3Port } = await import('./s3-port.ts')
    const addressing = { domains: this.#parts.options.s3Domains }
    return new S3Port({
      store: this.#store,
      failed: this.#failed,
      addressing: () => addressing,
      connectionsMax: s3Slots(descriptorLimit()),
      tls: null,
      ...parts,
    })
  }

  renewCertificate(tls: PortTls): void {
    this.#port?.renewCertificate(tls)
  }

  /** Call it every second. It starts the background work once the object store is in use. */
  tick(): void {
    const { zone, capacity, objectsDir } = this.#parts.options
    void this.#schedule.run()
    const isUsed = this.#catalog?.has(KEYS.store) || this.#catalog?.has(KEYS.era)
    if (!isUsed && (zone ?? capacity ?? objectsDir) === null) return
    this.#upkeep ??= runUpkeep(this.#store)
    if (this.#catalog?.has(KEYS.store)) {
      this.#host.freshness.tick()
      if (this.#ticks % PROGRESS_TICKS === 0) this.#noteProgress()
    }
    if (this.#ticks++ % RESERVE_TICKS === 0 || this.#reserve.room.lackBytes > 0)
      void this.#reserve.refresh()
    if (!this.#hasComparedFlags && this.#parts.runtime.readiness().ready) this.#warnOfOverruled()
  }

  #warnOfOverruled(): void {
    this.#hasComparedFlags = true
    const { self } = this.#host.view()
    for (const flag of ['zone', 'capacity'] as const) {
      const given = this.#parts.options[flag]
      const known = this.#catalog?.member(self)[flag]
      if (given === null || known === undefined || given === known) continue
      const [mine, theirs] = [given, known].map((one) => (one === '' ? 'none' : one))
      const text = advice`--${flag} ${mine} is ignored: the cluster has it at ${theirs}; change it with: ${onCluster(`layout set ${self} --${flag} ${mine}`)}`
      this.#parts.log('warn', 'config.overruled', plainFields({ text }))
    }
  }

  report(): Pick<MemberReport, 'chunkRoomBytes'> {
    return { chunkRoomBytes: this.#store.copies.own.disk.space?.roomBytes }
  }

  status(sight: Sight): Pick<NodeStatus, 'objects' | 'zones' | 'points' | 's3Url'> {
    const catalog = this.#catalog
    const s3Url = this.#url()
    const upkeep = { repair: this.#progress.status, isListing: this.#store.copies.own.isListing }
    return {
      ...(catalog && healthOf(this.#host, catalog, sight, upkeep)),
      ...(catalog && pointsStatusOf(this.#host, catalog)),
      ...(s3Url && { s3Url }),
    }
  }

  readonly openFiles: OpenFiles = (role, user, wasAdmin = false) => {
    const session = new FileSession({
      store: this.#store,
      caller:
        user === undefined
          ? {
              rights: () => ({ read: [''], write: role() === 'read' ? [] : [''] }),
              isAdmin: () => role() === 'admin',
              wasAdmin,
            }
          : callerOf(user),
      mayWrite: () => user?.mayWrite ?? role() !== 'read',
      // A user that is identified only by its address or certificate has shown no secret, so it may
      // not read its S3 keys.
      ownName: () => (user?.rank && user.generation > BY_NAME_OR_WRITER ? user.name : null),
      memberIdOf: (text) => this.#memberIdOf(text),
      credentialsOf: (name) => this.#credentialsOf(name),
    })
    const refuse = (error: unknown): never => {
      if (!(error instanceof ObjectError)) this.#failed(error)
      throw inNativeForm(error)
    }
    return {
      request: (message) => session.request(message).catch(refuse),
      close: () => session.close(),
    }
  }

  /**
   * Runs an admin operation. One that removes a member is refused if that member has the last copy
   * of a chunk, unless it has `loseData`.
   */
  guard(name: string, args: unknown, run: () => Promise<unknown>): Promise<unknown> {
    const { id, dryRun, loseData } = isObject(args) ? args : ({} as Record<string, unknown>)
    if (!REMOVALS.includes(name) || loseData === true || !this.#catalog?.store) return run()
    const guarded = async (): Promise<unknown> => {
      await this.#host.catchUp()
      const members = this.#parts.runtime.replica?.committed?.configuration.members ?? []
      const meant = pick(members, `${name === 'leave' ? this.#host.view().self : id}`)
      // Run it anyway, so that the leader refuses it with its usual message: the id names no
      // member, or the only member cannot be removed.
      if (typeof meant === 'string' || members.length === 1) return run()
      return removeSafely(this.#store, { member: meant.memberId, isDryRun: dryRun === true }, run)
    }
    return guarded().catch((error) => Promise.reject(inNativeForm(error)))
  }

  /** Resolves when the background work has ended, which may need the runtime to be closed. */
  async close(): Promise<void> {
    this.#port?.close()
    this.#loopbackPort?.close()
    this.#proxiesPort?.close()
    if (this.#catalog?.has(KEYS.store)) this.#host.freshness.note()
    this.#host.close()
    await this.#upkeep
  }

  #noteProgress(): void {
    const host = this.#host
    const noting = host.read((catalog) => {
      this.#progress.among(host.view().members)
      this.#progress.note(host.nowMs(), ...missingBytesOf(host, catalog))
    })
    // A node that stops, or is in quarantine, cannot read its catalog.
    noting.catch(() => {})
  }

  /** This node's catalog, even in the middle of a change. */
  get #catalog(): Catalog | null {
    return this.#parts.runtime.replica?.keyHistory?.catalog ?? null
  }

  readonly #failed = (error: unknown): void =>
    this.#parts.log('error', 'request.failed', {
      error: (error as Error | undefined)?.stack ?? String(error),
    })

  #memberIdOf(text: string): number {
    const meant = pick(this.#parts.runtime.replica?.committed?.configuration.members ?? [], text)
    if (typeof meant !== 'string') return meant.memberId
    throw new ObjectError('InvalidArgument', meant, errorBody('not-found', meant))
  }

  async #credentialsOf(user: string): Promise<FileRequests['credentials'][1]> {
    const accessKey = encodeURIComponent(user)
    const key = this.#keys.find(accessKey)
    if (key === null)
      throw invalid(
        '"user"',
        advice`a user with a token, which \`${onCluster('user token')}\` makes`,
        user,
      )
    const { self, members } = this.#host.view()
    const others = reachableIds(members.filter((one) => one.memberId !== self && !one.isOftenAway))
    const urls = await Promise.all(
      others.map((one) => this.#calls.ask(one, ENDPOINT_PROTOCOL, []).then(String, () => '')),
    )
    return {
      accessKey,
      secretKey: key.secret,
      endpoints: [this.#url(), ...urls].filter(Boolean),
    }
  }
}
