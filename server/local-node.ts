/**
 * The composition root: builds the parts of one node, starts and stops them in order. It must never
 * hold logic of its own beyond the order of things.
 */

import { randomBytes } from 'node:crypto'
import { EventEmitter } from 'node:events'
import { hostname } from 'node:os'
import type { Duplex } from 'node:stream'
import type { MachineMemory } from '../base/machine-memory.ts'
import { plain, plainFields, type Text } from '../base/pure/advice.ts'
import type { CallOptions, Client } from '../client/client.ts'
import { discoveryOptions } from '../client/locate/discovery-options.ts'
import { type DataDirectory, markLeft, removeEndpoint } from '../directory/directory.ts'
import { LAUNCH_FILE } from '../directory/file-names.ts'
import { FreeSpace } from '../directory/free-space.ts'
import { type StoredLaunch, writeLaunch } from '../directory/launch-file.ts'
import { nodeDisk } from '../directory/node-disk.ts'
import { reachableUrls } from '../discovery/addresses.ts'
import { discover, type NetworkDiscovery } from '../discovery/all.ts'
import { routerOf, UNKNOWN_NAT } from '../discovery/nat.ts'
import type { NodeFunctions } from '../functions/in-node/node-functions.ts'
import { Features } from '../node/features.ts'
import { clientTokens, epochOfClient } from '../node/gateway/access/client-tokens.ts'
import { Certificate } from '../node/gateway/certificate.ts'
import { Gateway } from '../node/gateway/gateway.ts'
import type { User } from '../node/gateway/requests/users/user-service.ts'
import { withRemedy } from '../node/local/damage-remedy.ts'
import { checkInvite, claimTopic } from '../node/local/directory-checks.ts'
import { eraseSecrets } from '../node/local/erase-secrets.ts'
import { foundingOptions, gatewayLimits, mayPunch } from '../node/local/from-options.ts'
import { guardedEvents, guardedStorage, guardWith } from '../node/local/guard.ts'
import { handOver } from '../node/local/hand-over.ts'
import { addIPv6 } from '../node/local/ipv6.ts'
import { listenOnPort } from '../node/local/listen.ts'
import { leaveEndpoint } from '../node/local/local-endpoint.ts'
import { NodeAccess, revokedLinksOf } from '../node/local/node-access.ts'
import { checkStoredData, memoryGauge } from '../node/local/node-memory.ts'
import { NodeNetwork } from '../node/local/node-network.ts'
import { Sightings } from '../node/local/sightings.ts'
import { StartError } from '../node/local/start-error.ts'
import type { MakeTraces } from '../node/metrics/find-traces.ts'
import { Meter } from '../node/metrics/meter.ts'
import { RecentLoad } from '../node/metrics/recent-load.ts'
import { reportMetrics } from '../node/metrics/report.ts'
import { type ConfigurationRecord, type Member, peerIdOf } from '../node/raft/types.ts'
import { REMOVED } from '../node/runtime/admission.ts'
import { type Clock, latenessMs, startClock, wakeIn } from '../node/runtime/clock.ts'
import type { Gauges } from '../node/runtime/monitors/member-reports.ts'
import { replacedText } from '../node/runtime/monitors/own-successor.ts'
import type { RuntimeParts } from '../node/runtime/parts.ts'
import { Runtime } from '../node/runtime/runtime.ts'
import type { LeaderInfo, MemberStatus, NodeStatus } from '../node/service.ts'
import { KvMachine } from '../node/state/kv/kv.ts'
import { MachineError, type StateMachine } from '../node/state/machine.ts'
import { type Identity, openIdentity } from '../node/storage/identity.ts'
import { storageIn } from '../node/storage/open-storage.ts'
import { BulkPosts } from '../node/transport/bulk/bulk-posts.ts'
import { addPunchedCarrier } from '../node/transport/carriers/punched-network.ts'
import { MemberStreams, type StreamHandler } from '../node/transport/member-streams.ts'
import { createTransport } from '../node/transport/web-socket-transport.ts'
import { clusterViewOf } from '../objects/in-node/node-host.ts'
import { withStateDownloads } from '../objects/in-node/state-download.ts'
import { LIMITS, type NodeOptions } from '../options/config.ts'
import { newKeyPair } from '../options/key-pair.ts'
import type { Log } from '../options/log.ts'
import { limitsFor } from '../options/memory.ts'
import { parseNetworkUser } from '../options/network-users.ts'
import { type DerivedTopic, parseTopic } from '../options/topic.ts'
import { runtimeName, VERSION } from '../options/version.ts'
import { lazyDelegate } from './delegate.ts'
import { runFeatureOperation } from './node-admin.ts'
import { addFeatures } from './node-features.ts'
import { warnOfOverruled } from './overruled.ts'

/** The events that a node emits to the program that embeds it. */
export interface NodeEvents {
  /**
   * The node knows its leader and has caught up, so it can serve requests. It is emitted again each
   * time the node becomes ready again.
   */
  ready: []
  /** The leader has changed, or there is none. */
  leader: [LeaderInfo]
  /**
   * The committed configuration has changed: a member has joined, left or changed its role, or a
   * setting has changed.
   */
  members: [readonly MemberStatus[]]
}

interface NodeDependencies {
  readonly options: NodeOptions
  readonly derived: DerivedTopic
  readonly directory: DataDirectory
  readonly log: Log
  readonly makeTraces: MakeTraces | null
  readonly machine: StateMachine | null
  readonly whyStarting: RuntimeParts['whyStarting']
  readonly launch: StoredLaunch
}

/** A running node. Made by `createNode`. */
export class LocalNode extends EventEmitter<NodeEvents> {
  readonly #options: NodeOptions
  readonly #derived: DerivedTopic
  readonly #directory: DataDirectory
  readonly #launch: StoredLaunch
  readonly #log: Log
  readonly #memory: () => MachineMemory
  readonly #identity: Identity
  readonly #transport: ReturnType<typeof createTransport>
  readonly #streams: MemberStreams
  readonly #posts = new BulkPosts({
    links: () => this.#transport.links,
    send: (to, frames) => this.#transport.send(to, frames),
    members: () => this.#configured,
  })
  readonly #runtime: Runtime
  readonly #gateway: Gateway
  readonly #access: NodeAccess
  readonly #features = new Features()
  /** Null when the state machine is not the key-value store. */
  readonly #functions: NodeFunctions | null
  readonly #certificate: Certificate | null
  readonly #meter = new Meter(() => performance.now())
  readonly #guard = guardWith((error) => this.#halt(error))
  #discovery: NetworkDiscovery | null = null
  readonly #clients = new Set<Client>()
  #swept = false
  readonly #sightings = new Sightings()
  #space: FreeSpace | null = null
  #clock: Clock | null = null
  #timers: NodeJS.Timeout[] = []
  readonly #network: NodeNetwork
  /** The host of `--listen`, or `::` once the node takes both IP versions. */
  #host: string
  #port = 0
  #stopping: Promise<void> | null = null
  #failure: { code: number; reason: string } | null = null
  /**
   * A hook that is awaited when the node begins to stop, while the cluster can still be reached
   * through it.
   */
  beforeStop = async (): Promise<void> => {}
  /**
   * @internal A hook that starts the host of functions if that waits for its first work. It returns
   * whether it did.
   */
  wakeHost = (): boolean => false
  /**
   * The readiness and the configuration at the last tick, kept to emit `ready` and `members` only
   * on a change.
   */
  #wasReady = false
  #committed: ConfigurationRecord | null = null
  /**
   * Resolves when the node has stopped, by itself after a failure (code 1) or by `stop` (code 0).
   */
  readonly stopped: Promise<{ readonly code: number; readonly reason?: string }>
  readonly #stopped = Promise.withResolvers<{ code: number; reason?: string }>()

  constructor({
    options,
    derived,
    directory,
    log,
    machine,
    makeTraces,
    whyStarting,
    launch,
  }: NodeDependencies) {
    super()
    this.#launch = launch
    this.#options = options
    this.#derived = derived
    this.#directory = directory
    this.#log = log
    this.stopped = this.#stopped.promise
    claimTopic(directory.path, options.topic)
    this.#identity = openIdentity(nodeDisk, directory.path, {
      makeKeyPair: newKeyPair,
      host: hostname(),
      ...(options.name === null ? {} : { name: options.name }),
    })
    const { record } = this.#identity
    checkInvite(directory.path, record, options.topic)
    if (record.removed)
      throw new StartError('removed', record.successor ? replacedText(record.successor) : REMOVED)
    this.#memory = memoryGauge(options.memoryBytes)
    checkStoredData(directory.path, record.featureLevel ?? 1, this.#memory(), log)
    const bootId = randomBytes(8).toHex()
    this.#transport = createTransport({
      keyPair: {
        publicKey: Uint8Array.fromHex(record.publicKey),
        secretKey: Uint8Array.fromHex(record.secretKey),
      },
      storageId: record.storageId,
      bootId,
      bootCounter: record.bootCounter,
      capability: derived.linkCapability,
      name: record.name,
      version: VERSION,
      isOftenAway: options.away,
      urls: (working) => this.#urls(working),
      clusterId: record.clusterId,
      random: Math.random,
      limits: { relayBytesPerSecond: options.relay ? options.relayBytesPerSecond : 0 },
      log: (event, fields) => log('debug', event, fields),
      capabilityOf: (user) => this.#gateway.capabilityOf(user),
      acceptClient: (channel, hello, handshakeHash, { remoteAddress }) => {
        const epoch = epochOfClient(this.#runtime.clientAccess, hello.proofs, handshakeHash)
        this.#gateway.accept(channel, hello, epoch, remoteAddress)
      },
    })
    this.#host = options.listen.host
    this.#network = this.#features.add(this.#makeNetwork())
    this.#streams = this.#makeStreams()
    this.#runtime = this.#makeRuntime(bootId, { machine, whyStarting })
    this.#access = new NodeAccess(this.#runtime, options)
    log.identify(() => ({
      node: record.name,
      clusterId: this.#runtime.clusterId,
      term: this.#runtime.term,
    }))
    this.#certificate = Certificate.of(options)
    const { store, volumes, proxies } = addFeatures(this.#features, {
      node: this,
      options,
      derived,
      log,
      runtime: this.#runtime,
      access: this.#access,
      certificate: this.#certificate,
      posts: this.#posts,
      meter: this.#meter,
      identity: this.#identity,
      isKeyValue: machine === null,
      memoryBytes: this.#memory().bytes,
      view: () => clusterViewOf(this.#runtime, this.#identity.record, this.#transport.links),
      tokens: () => this.#tokens(),
      gateway: () => this.#gateway,
    })
    this.#functions = store?.functions ?? null
    this.#gateway = new Gateway({
      service: this.#runtime,
      traces: makeTraces?.(this.#meter, record.name),
      ...this.#tokens(),
      appliedEpoch: () => this.#runtime.clientAccess.present.epoch,
      requireToken: options.requireToken,
      networkUsers: options.networkUsers.flatMap((rule) => parseNetworkUser(rule) ?? []),
      limits: gatewayLimits(options, this.#memory().bytes),
      delegate: lazyDelegate((user) => this.#clientOf(user)),
      keyValue: machine === null,
      ownKeys: { volumes: () => volumes.names, skipsOwnKeys: () => this.#access.skipsOwnKeys },
      onTokenless: (request) => this.#access.noteTokenless(request),
      openFiles: withStateDownloads(
        {
          runtime: this.#runtime,
          directory: this.directory,
          mayClone: machine === null || machine.allowsOverlappingClones === true,
        },
        store?.objects.openFiles,
      ),
      revokedLinks: () => revokedLinksOf(this.#runtime),
      locator: derived,
      acceptProxy: (socket, caller) => proxies.accept(socket, caller, 'all'),
      acceptVolumeLink: (socket, caller) => proxies.accept(socket, caller, 'volumes'),
      etcdVersion: options.etcdVersion,
      etcdOpenMembers: options.etcdOpenMembers,
      tls: this.#certificate?.pair ?? null,
      onPeerUpgrade: (request, socket, head, proved) =>
        this.#posts.connections.take(request, socket, proved) ||
        this.#transport.handleUpgrade(request, socket, head, proved),
      log,
    })
  }

  /** The ws:// or wss:// address of the node's port. */
  get url(): string {
    return this.#urls()[0] as string
  }

  /** The path of the node's data directory. */
  get directory(): string {
    return this.#directory.path
  }

  /** The members of the committed configuration; empty before this node has one. */
  get members(): readonly MemberStatus[] {
    return this.status().members
  }

  /** The leader that this node knows, and the term. */
  get leader(): LeaderInfo {
    return this.#runtime.leader()
  }

  /** What `GET /v1/status` answers. */
  status(): NodeStatus {
    return this.#runtime.status()
  }

  /** What `GET /metrics` answers (docs/operating/metrics.md). */
  metrics(): string {
    return this.#runtime.metrics()
  }

  /**
   * Resolves when this node knows its leader and has caught up, at once if that is so. Rejects if
   * it stops before.
   */
  async ready(): Promise<void> {
    if (this.#runtime.readiness().ready) return
    const ready = new Promise<null>((resolve) => this.once('ready', () => resolve(null)))
    const end = await Promise.race([ready, this.stopped])
    if (end !== null) throw new Error(end.reason ?? 'the node was stopped before it was ready')
  }

  /**
   * Returns an in-process client with full rights, which needs no socket and no token. It is closed
   * when the node stops.
   */
  async client(options: CallOptions = {}): Promise<Client> {
    return await this.#clientOf(undefined, options)
  }

  async #clientOf(user: User | undefined, options: CallOptions = {}): Promise<Client> {
    const { connectTo } = await import('../client/connect-to.ts')
    const WebSocket = this.#gateway.localWebSocket(user)
    const client = await connectTo(this.url, { ...options, followLeader: false, WebSocket })
    this.#clients.add(client)
    client.closed.addEventListener('abort', () => this.#clients.delete(client))
    if (this.#stopping !== null) void this.stopped.then(() => client.close())
    return client
  }

  /**
   * Opens a byte stream to the program that embeds another member, which must have a handler for
   * this protocol. Use it for data that is too large for the log. The stream fails when the link is
   * lost; then connect again.
   */
  async connect(to: MemberStatus | number, protocol: string): Promise<Duplex> {
    const memberId = typeof to === 'object' ? to.memberId : to
    const member = this.#configured.find((one) => one.memberId === memberId)
    if (member === undefined)
      throw new Error(`there is no member ${memberId}: pass connect() one of node.members`)
    return this.#streams.connect(member, protocol)
  }

  /**
   * Calls `handler` for each stream that a member opens with this protocol. A null handler refuses
   * further streams.
   */
  handle(protocol: string, handler: StreamHandler | null): void {
    this.#streams.handle(protocol, handler)
  }

  /** `await using node = await createNode(...)` stops the node at the end of the block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.stop()
  }

  /**
   * @internal Listens on the port, and starts the clock, the links and discovery. `startNode` calls
   * it.
   */
  async start(): Promise<void> {
    this.#port = await listenOnPort(this.#gateway, this.#options, this.#identity.record)
    try {
      this.#host = await addIPv6(this.#gateway, this.#options, this.#port, this.#log)
      await this.#features.listen(this.#certificate?.pair ?? null)
    } catch (error) {
      await Promise.all([this.#gateway.close(), this.#features.close()])
      throw error
    }
    const { url } = this
    this.#writeEndpoint()
    this.#runtime.sideFiles.write(LAUNCH_FILE, () =>
      writeLaunch(nodeDisk, this.directory, this.#launch),
    )
    this.#log('info', 'node.listening', {
      url,
      urls: this.#urls(),
      dashboard: url.replace(/^ws/, 'http'),
      data: this.#directory.path,
    })
    this.#startClock()
    const events = guardedEvents(this.#runtime, this.#guard)
    this.#transport.startForClients(events)
    this.#runtime.whenStartCounted(() => {
      if (this.#stopping === null) this.#transport.start(events)
    })
    if (this.#stopping === null) this.#startDiscovery()
  }

  /**
   * @internal Lets founding go on without waiting for the first search for other nodes. It is for a
   * topic that nobody else has.
   */
  skipSearch(): void {
    this.#swept = true
  }

  /**
   * Hands leadership over, flushes and closes links. Idempotent. `stopped` resolves within 5 s,
   * even if a step hangs.
   */
  stop(): Promise<void> {
    this.#stopping ??= this.#stop()
    return this.#stopping
  }

  async #stop(): Promise<void> {
    this.#log('info', 'node.stopping', {})
    const deadline = setTimeout(() => this.#ended(), LIMITS.stopMsMax)
    const { promise: links, resolve: linksClosed } = Promise.withResolvers<void>()
    const discovery = this.#discovery?.close(links)
    this.#gateway.drain()
    this.#features.drain()
    await this.beforeStop()
    const features = this.#features.close()
    this.#streams.close()
    await handOver(this.#runtime)
    await new Promise<void>((resolve) => this.#runtime.close(resolve))
    this.#clock?.stop()
    for (const timer of this.#timers) clearInterval(timer)
    // The endpoint file gives local commands this node's address and tokens. Remove it before the
    // port is freed, or they could send a token to another program that takes the port.
    removeEndpoint(nodeDisk, this.#directory.path)
    this.#runtime.sideFiles.write('the erasure of the secret', () => eraseSecrets(this.directory))
    await Promise.all([
      this.#gateway.close(),
      this.#transport.close().then(linksClosed),
      discovery,
      features,
    ])
    await this.#directory.lock.release()
    clearTimeout(deadline)
    this.#ended()
  }

  #ended(): void {
    for (const client of this.#clients) client.close()
    this.#stopped.resolve(this.#failure ?? { code: 0 })
  }

  #fail(code: string, message: Text): void {
    if (this.#failure !== null) return
    if (code === 'left') return this.#leave()
    const reason = withRemedy({ code, message }, nodeDisk, this.directory)
    this.#failure = { code: 1, reason: `${code}: ${plain(reason)}` }
    this.#log('error', 'node.failed', plainFields({ code, reason }))
    void this.stop()
  }

  #freeBytes(): number | null {
    this.#space ??= new FreeSpace(this.directory)
    return this.#space.sample(performance.now())
  }

  #halt(error: unknown): void {
    const { message, stack } = error instanceof Error ? error : new Error(String(error))
    this.#runtime.halt()
    if (error instanceof MachineError) return this.#fail('machine', message)
    if (this.#failure !== null) return
    this.#failure = { code: 1, reason: `bug: ${message}` }
    this.#log('error', 'node.failed', { code: 'bug', reason: message, stack })
    void this.stop()
  }

  /**
   * Stops the node once the removal that it asked for is committed. It erases the secret as it
   * stops, and the next start begins as a blank node.
   */
  #leave(): void {
    this.#runtime.sideFiles.write('the mark of leaving', () => markLeft(nodeDisk, this.directory))
    this.#log('info', 'node.left', {})
    void this.stop()
  }

  // --- building ----------------------------------------------------------------------------------

  get #configured(): readonly Member[] {
    return this.#runtime.replica?.committed?.configuration.members ?? []
  }

  #makeNetwork(): NodeNetwork {
    return new NodeNetwork({
      name: this.#identity.record.name,
      usesMdns: this.#options.lan,
      usesTls: this.#options.tlsCert !== null,
      listener: () => ({ host: this.#host, port: this.#port }),
      view: () => this.#discovery?.view() ?? { nat: UNKNOWN_NAT, seen: [] },
      isLinkWithheld: (nodeKey) => this.#transport.isLinkWithheld(nodeKey),
      flapping: () => this.#transport.flapping,
      isMeshed: () => this.#runtime.meshed,
      status: () => this.status(),
      log: this.#log,
    })
  }

  #makeStreams(): MemberStreams {
    const self = this.#identity.record
    const own = { nodeKey: self.publicKey, storageId: self.storageId }
    return new MemberStreams({
      posts: this.#posts,
      send: (to, frame) => {
        if (peerIdOf(to) !== peerIdOf(own)) return this.#transport.send(to, [frame])
        setImmediate(() => this.#streams.receive(own, frame))
        return true
      },
      memberIdOf: (peer) =>
        this.#configured.find((one) => peerIdOf(one) === peerIdOf(peer))?.memberId ?? null,
    })
  }

  #makeRuntime(
    bootId: string,
    { machine, whyStarting }: Pick<NodeDependencies, 'machine' | 'whyStarting'>,
  ): Runtime {
    const options = this.#options
    const { record } = this.#identity
    const machineName = machine === null ? null : (machine.name ?? 'unnamed')
    const storage = storageIn(nodeDisk, this.#directory.path, { storageId: record.storageId })
    return new Runtime({
      identity: this.#identity,
      transport: this.#transport,
      ...guardedStorage(storage, this.#guard),
      memory: this.#memory,
      limits: { ...limitsFor(this.#memory().bytes), snapshotEntries: options.snapshotEntries },
      streams: this.#streams,
      machine: machine ?? new KvMachine(),
      machineName,
      whyStarting,
      networkUsers: options.networkUsers,
      founding: {
        ...foundingOptions(options, { bootId, machineName }),
        outlook: () => ({
          sightings: this.#sightings.all(this.#discovery?.view().seen ?? [], this.#transport),
          isSearching: this.#discovery?.isSearching() ?? false,
        }),
      },
      urls: () => this.#urls(),
      heartbeatMs: options.heartbeatMs,
      electionMs: options.electionMs,
      autopilot: options,
      seed: randomBytes(4).readUInt32LE(),
      defer: (run) => void setImmediate(this.#guard(run)),
      wakeIn: (delayMs, run) => wakeIn(delayMs, this.#guard(run)),
      turn: () => this.#clock?.turn(),
      nowMs: () => performance.now(),
      wallClock: () => new Date(),
      freeBytes: () => this.#freeBytes(),
      clientsShare: () => this.#gateway.clientsShare,
      log: (level, event, fields) => {
        this.#meter.logged(event, { ...fields })
        this.#log(level, event, { ...fields })
      },
      fatal: (code, message) => this.#fail(code, message),
      invitation: parseTopic(options.topic).invitation,
      accessChanged: () => this.#renewTokens(),
      admin: (name, args) => runFeatureOperation(this.#features, name, args),
      features: this.#features,
      rekey: async () => this.#functions?.rekeying.run(),
      shown: { version: VERSION, runtime: runtimeName(), topic: this.#derived.masked },
      gauges: this.#makeGauges(),
      surroundings: this.#network,
      meter: this.#meter,
      report: (readings) =>
        reportMetrics(
          this.#meter,
          {
            ...readings,
            clients: this.#gateway.clientCount,
            functions: this.#functions?.host?.functions,
          },
          options.etcdVersion,
        ),
    })
  }

  #makeGauges(): Gauges {
    const load = new RecentLoad(this.#meter)
    return {
      sample: () => ({
        ...load.sample(performance.now()),
        ...this.#features.report(),
        directory: this.directory,
        launch: this.#launch.launch,
        freeBytes: this.#freeBytes(),
        memoryBytes: this.#memory().bytes,
        routerAddress: routerOf(this.#discovery?.view().nat ?? UNKNOWN_NAT),
        clients: this.#gateway.clientCount,
      }),
      dialFailure: (url, withinMs) => this.#transport.dialFailure(url, withinMs),
    }
  }

  #tokens(): ReturnType<typeof clientTokens> {
    return {
      ...clientTokens(this.#derived, this.#runtime.clientAccess),
      access: this.#access.setting,
    }
  }

  #renewTokens(): void {
    // The endpoint file holds the tokens for local commands. It comes first, because a command
    // whose connection is closed reads it at once. Before the node listens, there is no address to
    // write into it.
    if (this.#port !== 0) this.#writeEndpoint()
    this.#gateway.renewTokens(this.#tokens())
    this.#features.renewTokens()
  }

  // --- starting ----------------------------------------------------------------------------------

  #urls(working = this.#transport.workingAddresses): string[] {
    const { advertise, tlsCert } = this.#options
    const host = this.#host
    return reachableUrls({ host, port: this.#port, advertise, tls: tlsCert !== null, working })
  }

  #writeEndpoint(): void {
    leaveEndpoint(this.#directory, {
      listener: { host: this.#options.listen.host, port: this.#port },
      ...(this.#certificate && { fingerprint: this.#certificate.fingerprint }),
      isIPv4Only: !this.#host.includes(':'),
      nodeKey: this.#identity.record.publicKey,
      adminToken: this.#tokens().tokens.admin,
      writeToken: this.#tokens().tokens.write,
      discoveryKey: this.#derived.discoveryKey.toHex(),
      log: this.#log,
      sideFiles: this.#runtime.sideFiles,
    })
  }

  #startDiscovery(): void {
    const options = this.#options
    const { record } = this.#identity
    const discoveryKey = this.#derived.discoveryKey.toHex()
    const keyPair = {
      publicKey: Uint8Array.fromHex(record.publicKey),
      secretKey: Uint8Array.fromHex(record.secretKey),
    }
    const punched = mayPunch(options, this.#log)
      ? addPunchedCarrier(this.#transport, keyPair, (...dial) => discovery.punch(...dial))
      : undefined
    const discovery: NetworkDiscovery = discover(discoveryOptions(options, discoveryKey), punched)
    this.#discovery = discovery
    const presentUrls = (): string[] => this.#urls()
    discovery.announce(
      {
        discoveryKey: this.#derived.discoveryKey,
        secret: this.#derived.linkCapability,
        keyPair,
        port: this.#port,
        host: this.#host,
        // A node that starts before its network has only the loopback address at first.
        get urls() {
          return presentUrls()
        },
      },
      {
        hint: (hint) => {
          this.#network.hint(hint)
          this.#sightings.hint(hint)
          this.#transport.hint(hint)
        },
        swept: () => {
          this.#swept = true
        },
        warning: (code, detail) => this.#log('warn', 'discovery.warning', { code, detail }),
      },
    )
  }

  #startClock(): void {
    const tick = this.#guard((elapsedMs: number) => {
      this.#runtime.discoverySwept(this.#swept ? this.#transport.pendingDials : 1)
      this.#meter.eventLoopLag.add(latenessMs({ tickMs: this.#runtime.tickMs, elapsedMs }))
      this.#runtime.tick(elapsedMs)
      this.#tellNews()
    })
    this.#clock = startClock(this.#runtime.tickMs, tick)
    this.#runtime.onLeaderChange((leader) => this.#tell('leader', leader))
    let eager = true
    let compared = false
    const pace = setInterval(() => {
      if (this.#stopping === null) this.#features.tick()
      if (!compared)
        compared = warnOfOverruled(
          this.#runtime,
          this.#options,
          this.#identity.record.storageId,
          this.#log,
        )
      const wanted = !this.#runtime.meshed
      if (wanted !== eager) this.#discovery?.eager(wanted)
      eager = wanted
    }, 1000)
    this.#timers = [pace]
    const certificate = this.#certificate
    if (certificate === null) return
    const renewed = (): void => {
      this.#gateway.renewCertificate(certificate.pair)
      this.#features.renewCertificate(certificate.pair)
      this.#writeEndpoint()
    }
    this.#timers.push(certificate.watch(this.#log, renewed))
  }

  // --- events for the embedding program ----------------------------------------------------------

  #tellNews(): void {
    const { ready } = this.#runtime.readiness()
    if (ready && !this.#wasReady) this.#tell('ready')
    this.#wasReady = ready
    const committed = this.#runtime.replica?.committed ?? null
    if (committed === this.#committed) return
    this.#committed = committed
    this.#tell('members', this.members)
  }

  /**
   * Emits in a separate event-loop turn, so that a listener's exception cannot interrupt the node's
   * own work or count as its bug.
   */
  #tell<Name extends keyof NodeEvents>(name: Name, ...news: NodeEvents[Name]): void {
    setImmediate(() => this.emit(name as string, ...(news as never[])))
  }
}
