/**
 * One instance's place in its function's workerd cluster: its address, its registration, and its
 * part in a deploy.
 *
 * An RPC call to an object that is moving fails. So for a deploy all hosts start the new version,
 * hold new requests, let the open ones end, stop the old version, and continue when all objects are
 * released. Each wait is bounded, so that a slow host cannot stop the others.
 *
 * An *object* here is a Durable Object, as D1 databases, queues and Workflows are too. Each
 * instance announces itself by a *record* in the bucket (node-records.ts), and by a key in the
 * registry, which has its *stage* (registry.ts).
 */
import { connect, type Socket } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { takeHttpHead } from '../../../base/streams.ts'
import { type Gate, gateUntil } from '../../../hosting/gate.ts'
import type { HostLease } from '../../../hosting/lease.ts'
import type { FunctionRecord } from '../../store/record.ts'
import { withLocalTime } from './handshake.ts'
import type { NodeRecord, NodeRecords } from './node-records.ts'
import type { Peers } from './peers.ts'
import { type Instance, STAGES } from './registry.ts'
import { Rest, type RestParts } from './rest.ts'
import { openTunnel, randomAddress, type Tunnel } from './tunnel.ts'

const ADDRESS_TRIES_MAX = 100
const OTHERS_START_MS_MAX = 8000
const DRAIN_MS_MAX = 2000
/** A stopping instance releases an object when its calls have ended. They get this long. */
const CALLS_MS_MAX = 3000
/**
 * An instance releases its objects one by one, which takes too long for thousands. It is killed
 * after this time.
 */
const RELEASE_MS_MAX = 2000
/**
 * A process that has released this many objects within CALLS_MS_MAX, and is not done, is killed at
 * once.
 */
const MANY_OBJECTS = 200
/** The other hosts need this long to hold their queries back, and to end those under way. */
const NOTICE_MS = 300
const TRUST_MS = 3000
/** workerd compares an expiry with the time before its read, so any later time counts as live. */
const GLANCE_MS = 10
const HOLD_MS_MAX = 15_000
const HANDSHAKE_BYTES_MAX = 4096
const RETRY_MS = 200

export interface HandOver {
  /**
   * Whether the instance has no open request. `isReplaced` says that a new version replaces it.
   * Otherwise it may be the last instance that can run the objects.
   */
  readonly isDrained: (isReplaced: boolean) => boolean
  readonly release: () => Promise<void>
  /** Resets the objects that are still busy. */
  readonly cutCalls: () => void
}

export class Membership {
  /**
   * Holds back all that the process sends to callers and peers while it might be stale (lease.ts).
   */
  readonly gate: Gate
  /** The key of the function's workerd cluster, from `join` on. */
  key = ''
  /**
   * Opens the onward connection for one that another host has made to this instance's address.
   * Returns null for a connection from workerd.
   */
  dialGuest = async (_head: string, _near: Socket): Promise<Socket | null> => null
  readonly #peers: Peers
  readonly #records: NodeRecords
  #instance: Instance
  #revision = 0
  #isStopping = false
  #predecessors: readonly NodeRecord[] = []
  #tunnel: Tunnel | null = null
  readonly #followers: (() => void)[] = []
  #claims = 0

  /** Each membership must `leave`, also if `join` fails. */
  constructor(peers: Peers, { name, version }: FunctionRecord, failed: AbortSignal) {
    this.gate = gateUntil(peers.lease, failed)
    this.#peers = peers
    this.#records = peers.enter(name)
    this.#instance = {
      name,
      version,
      member: peers.member,
      machine: peers.machine,
      address: '',
      stage: STAGES.starting,
    }
  }

  get peers(): Peers {
    return this.#peers
  }

  get instance(): Instance {
    return this.#instance
  }

  /** The addresses of the function's instances, or null while objects move. */
  get steadyInstances(): string | null {
    const { name, version } = this.#instance
    const all = this.#peers.instancesOf(name)
    const isSteady = all.every((one) => one.version === version && one.stage === STAGES.ready)
    if (!this.gate.isOpen || !isSteady) return null
    return `${all.map(({ address }) => address).sort()}`
  }

  get lease(): HostLease {
    return this.#peers.lease
  }

  /**
   * Whether some machine cannot reach the instance, because another program has its address there.
   */
  get isBlocked(): boolean {
    return this.#peers.blocked.includes(this.#instance.address)
  }

  /**
   * The keys of the records of the old instances that this one replaces, while they run. They are
   * hidden from its listings: it would remember them as live for 3 s, and fail calls to the objects
   * that they have released.
   */
  get unlisted(): string[] {
    return this.#predecessors
      .filter(({ address }) => this.#older.some((one) => one.address === address))
      .map(({ key }) => key)
  }

  /**
   * The expiry that the instance is shown in the live records of its peers. Normally they never
   * expire. But once it is stopping, it no longer lists its peers. Example: this instance runs
   * version 1 and is stopping, and a further deploy replaces version 2 by version 3. It would not
   * find the instance of version 3 unless the record of version 2 expired.
   *
   * An `unlisted` record expires at once, so that workerd reads it for each use. It does read one:
   * that of the owner of the index of alarms.
   */
  expiryMsOf(key: string): number {
    const isUnlisted = this.unlisted.includes(key)
    if (!isUnlisted && !this.#isStopping) return Number.MAX_SAFE_INTEGER
    return Date.now() + (isUnlisted ? GLANCE_MS : TRUST_MS)
  }

  isCurrent(key: string, etag: string): Promise<boolean> {
    return this.#records.isCurrent(key, etag)
  }

  /**
   * Registers the instance before its process starts, and returns the address that its peers dial.
   * `peerPort` is where the process listens, and `key` is that of its workerd cluster.
   */
  async join(peerPort: Promise<number>, key: string): Promise<string> {
    const peers = this.#peers
    const { name } = this.#instance
    this.key = key
    const dial = async (near: Socket): Promise<Socket> => {
      const { head, rest } = await takeHttpHead(near, HANDSHAKE_BYTES_MAX)
      const guest = await this.dialGuest(head, near)
      if (guest !== null) return guest
      const far = connect({ host: '127.0.0.1', port: await peerPort, noDelay: true })
      far.write(withLocalTime(head, key, this.#instance.address), 'latin1')
      far.write(rest)
      return far
    }
    for (let tries = 0; tries < ADDRESS_TRIES_MAX; tries++) {
      this.lease.ended.throwIfAborted()
      const address = randomAddress()
      this.#tunnel = await openTunnel(address, dial, this.gate)
      if (this.#tunnel === null) continue
      this.#instance = { ...this.#instance, address }
      if (await this.#announce(STAGES.starting)) {
        // Once this host sees its own key, it has tunnels to all earlier instances. Any that are
        // about to sleep must wake or stop first (rest.ts).
        await peers.until(
          () =>
            this.#all.some((one) => one.address === address) && !this.#all.some((one) => one.rest),
          HOLD_MS_MAX,
        )
        await peers.expireDead(name, address)
        if (this.#isSuccessor) this.#predecessors = await this.#records.live()
        return address
      }
      this.#tunnel.close()
    }
    throw new Error(`an instance needs a free loopback port, but ${ADDRESS_TRIES_MAX} were in use`)
  }

  /**
   * Announces that the process runs. If it replaces one of this host, this waits until the other
   * hosts can switch too.
   */
  async ready(): Promise<void> {
    await this.#announce(STAGES.ready)
    const hasSuccessor = ({ member }: Instance): boolean =>
      this.#all.some(
        (one) =>
          one.member === member &&
          one.version >= this.#instance.version &&
          one.stage >= STAGES.ready,
      )
    if (this.#isSuccessor)
      await this.#peers.until(() => this.#older.every(hasSuccessor), OTHERS_START_MS_MAX)
  }

  /** Call it once, after `ready`. */
  restWith(parts: Pick<RestParts, 'isBusy' | 'stop'>): Rest {
    const rest = new Rest({
      ...parts,
      announce: (rest) => this.#announce(STAGES.ready, rest),
      putAllToSleep: () => this.#peers.registry.putToSleep(this.#instance.name),
    })
    this.#follow(() => rest.follow(this.#all))
    return rest
  }

  /**
   * Calls `tell` whenever an instance of this version on another host begins or ends its hand-over.
   */
  followMoves(tell: (isMoving: boolean) => void): void {
    let wasMoving = false
    this.#follow(() => {
      const isMoving = this.#moving.length > 0
      if (isMoving !== wasMoving) tell(isMoving)
      wasMoving = isMoving
    })
  }

  /**
   * Calls `tell` whenever such a hand-over moves objects. `callable` resolves when calls reach them
   * again, which is when this process no longer takes their old instance for alive.
   */
  followObjects(tell: (callable: Promise<void>) => void): void {
    const seen = new Set<string>()
    this.#follow(() => {
      for (const one of this.#moving) {
        if (one.isEmpty || seen.has(one.address)) continue
        seen.add(one.address)
        const hasLeft = (): boolean => this.#moving.every(({ address }) => address !== one.address)
        tell(
          this.#peers.until(hasLeft, HOLD_MS_MAX).then(async () => {
            await pause(TRUST_MS + NOTICE_MS)
            if (hasLeft()) seen.delete(one.address)
          }),
        )
      }
    })
  }

  /**
   * Counts a write of an object's owner record, by which the process claims or releases the object.
   */
  countClaim(): void {
    this.#claims++
  }

  get claims(): number {
    return this.#claims
  }

  /** Resolves when the process may get its first request. */
  async predecessorsLeft(): Promise<void> {
    if (this.#isSuccessor) await this.#peers.until(() => this.#older.length === 0, HOLD_MS_MAX)
  }

  /**
   * Waits until no host has an open request to this version, makes the process release its objects,
   * and announces that. Resolves with whether it happened in time. The process can still call the
   * objects afterwards, at their new instances.
   */
  async handOver({ isDrained, release, cutCalls }: HandOver): Promise<boolean> {
    const peers = this.#peers
    const { version, address } = this.#instance
    // If a stage cannot be announced, the other hosts continue after their time limit.
    const announce = (stage: number): Promise<boolean> => this.#announce(stage).catch(() => false)
    // A node that stops tells the others first, because its host may be killed before it is
    // drained.
    const isLeaving = !this.#isReplaced && this.#others.some(({ stage }) => stage === STAGES.ready)
    if (isLeaving && this.#claims === 0) this.#instance = { ...this.#instance, isEmpty: true }
    const noticed = isLeaving && announce(STAGES.drained).then(() => pause(NOTICE_MS))
    await Promise.all([noticed, peers.until(() => isDrained(this.#isReplaced), DRAIN_MS_MAX)])
    if (this.#isReplaced && (await announce(STAGES.drained))) {
      const isQuiet = (one: Instance): boolean =>
        one.version > version || one.stage >= STAGES.drained
      await peers.until(() => this.#all.every(isQuiet), DRAIN_MS_MAX)
    }
    const claims = this.#claims
    await release()
    this.#isStopping = true
    const hasLeft = (): Promise<boolean> =>
      this.#records.live().then(
        (records) => records.every((one) => one.address !== address),
        () => false,
      )
    if (!(await peers.until(hasLeft, CALLS_MS_MAX))) {
      cutCalls()
      if (this.#claims - claims > MANY_OBJECTS) return false
      if (!(await peers.until(hasLeft, RELEASE_MS_MAX))) return false
    }
    if (!(await announce(STAGES.left))) return false
    // An older instance may still send its calls here, and this one passes them on.
    await peers.until(() => this.#all.every((one) => one.version >= version), TRUST_MS)
    return true
  }

  /**
   * Call it only after the process has ended, because the other hosts then take its objects over.
   * It never rejects.
   */
  async leave(): Promise<void> {
    const { name, address } = this.#instance
    while (!this.lease.ended.aborted) {
      try {
        await this.#peers.registry.remove(address, this.lease.id)
        break
      } catch {
        await pause(RETRY_MS)
      }
    }
    // The port is freed last, so that no other instance of this host has the address while its key
    // is removed.
    this.#tunnel?.close()
    for (const follower of this.#followers) this.#peers.followers.delete(follower)
    this.#peers.leave(name)
  }

  get #all(): Instance[] {
    return this.#peers.instancesOf(this.#instance.name)
  }

  get #others(): Instance[] {
    const { version, address } = this.#instance
    return this.#all.filter((one) => one.version === version && one.address !== address)
  }

  get #isReplaced(): boolean {
    return this.#all.some((one) => one.version > this.#instance.version)
  }

  get #moving(): Instance[] {
    return this.#isReplaced ? [] : this.#others.filter(({ stage }) => stage === STAGES.drained)
  }

  get #older(): Instance[] {
    return this.#all.filter(
      (one) => one.version < this.#instance.version && one.stage < STAGES.left,
    )
  }

  get #isSuccessor(): boolean {
    return this.#older.some(({ member }) => member === this.#instance.member)
  }

  #follow(follower: () => void): void {
    this.#followers.push(follower)
    this.#peers.followers.add(follower)
  }

  async #announce(stage: number, rest?: 'quiet'): Promise<boolean> {
    const revision = await this.#peers.registry.put(
      { ...this.#instance, stage, rest },
      this.lease.id,
      this.#revision,
    )
    this.#revision = revision ?? this.#revision
    return revision !== null
  }
}
