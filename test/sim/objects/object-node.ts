/**
 * The object store of one simulated process. NodeHost, the member streams and calls, ObjectStore
 * and its background work are production code.
 */

import { peerIdOf } from '../../../node/raft/types.ts'
import type { RuntimeParts } from '../../../node/runtime/parts.ts'
import type { Runtime } from '../../../node/runtime/runtime.ts'
import type { Backup } from '../../../node/service.ts'
import { type Change, decodeChange } from '../../../node/state/catalog/changes.ts'
import type { SimProcess } from '../../../node/testing/sim-machine.ts'
import { MemberPosts } from '../../../node/transport/member-posts.ts'
import { MemberStreams } from '../../../node/transport/member-streams.ts'
import type { Transport } from '../../../node/transport/transport.ts'
import { pathOf } from '../../../objects/chunks/own-copies.ts'
import { clusterError } from '../../../objects/errors.ts'
import type { Notes } from '../../../objects/host.ts'
import {
  CHUNKS_PROTOCOL,
  clusterViewOf,
  NodeHost,
  type NodeHostParts,
} from '../../../objects/in-node/node-host.ts'
import { ObjectStore } from '../../../objects/store.ts'
import { runUpkeep } from '../../../objects/upkeep/upkeep.ts'
import type { NodeOptions } from '../../../options/config.ts'
import type { Log } from '../../../options/log.ts'
import { MemberCalls } from '../../../protocol/member-calls.ts'
import { ID_DIGITS } from '../../../protocol/object-names.ts'
import { errorBody } from '../../../protocol/protocol.ts'
import { App } from '../apps/app.ts'
import { pause } from '../apps/app-context.ts'
import type { BusyWorld } from '../busy-cluster.ts'
import { wrong } from '../failure.ts'
import type { SimChunkDisk } from './chunk-disk.ts'

export type ObjectOptions = Pick<
  NodeOptions,
  | 'replaceAfterMs'
  | 'repairBytesPerSecond'
  | 'scrubIntervalMs'
  | 'repairAfterMs'
  | 'zone'
  | 'restorePointsShare'
  | 'capacity'
>

/** The longest time for which a fault holds a write back. */
const LATE_MS_MAX = 12_000
/** The few chunks of a run share their folders, as the many of a real cluster do. */
const SHARDS = ['00', '01', '7f', '80', 'c3', 'ff']

/**
 * It also does what `Host.write` allows and sessions make rare: it times out a write, and applies
 * it much later.
 */
class SimHost extends NodeHost {
  /** The chance that a write is held back, in parts per million. */
  latePpm = 0
  /** The number of writes that are held back, or not answered since. */
  lateWrites = 0
  /** The number of linearizable reads that have taken over 300 ms. */
  slowReads = 0
  /** How far the wall clock is ahead. */
  aheadMs = 0
  /** The next write of each of these objects waits for the promise of its function. */
  readonly holds = new Map<string, () => Promise<void>>()
  readonly #world: BusyWorld
  readonly #runtime: Runtime
  readonly #app: App

  constructor(parts: NodeHostParts, world: BusyWorld, app: App) {
    super(parts)
    this.#app = app
    this.#world = world
    this.#runtime = parts.runtime
  }

  /** Lets `use` read a snapshot file that has every acknowledged write, as a backup does. */
  async withSnapshot<T>(
    use: (size: number, bytes: AsyncIterable<Uint8Array>) => Promise<T>,
  ): Promise<T> {
    const backup = await new Promise<Backup>((resolve, reject) => {
      this.#runtime.backup((answer) =>
        'code' in answer ? reject(clusterError(answer)) : resolve(answer),
      )
    })
    async function* pieces(): AsyncGenerator<Uint8Array> {
      for (let at = 0; at < backup.info.sizeBytes;) {
        const piece = await new Promise<Uint8Array | null>((resolve) =>
          backup.read(at, 64 * 1024, resolve),
        )
        if (!piece?.length)
          throw clusterError(errorBody('internal', "this node's snapshot cannot be read"))
        at += piece.length
        yield piece
      }
    }
    return use(backup.info.sizeBytes, pieces()).finally(() => backup.close())
  }

  override randomId(): string {
    const { dice } = this.#world
    return dice.pick(SHARDS) + dice.hex(ID_DIGITS - 2)
  }

  /** The store reads this clock when it is made, and so before its process has the globals. */
  override nowMs(): number {
    return this.#app.steadyMs()
  }

  override wallClockMs(): number {
    return super.wallClockMs() + this.aheadMs
  }

  override async catchUp(): Promise<void> {
    const startMs = this.nowMs()
    await super.catchUp()
    if (this.nowMs() - startMs > 300) this.slowReads++
  }

  /** No run lasts for a week, so the keeper may remove a stored point only to free files. */
  #checkRemoval({ point, renewals, evictedMs }: Change<'removePoint'>): void {
    const catalog = this.#runtime.replica?.keyHistory?.catalog
    if (evictedMs === undefined) {
      if (renewals !== undefined && catalog?.point(point)?.stored)
        wrong('point', `point ${point} expires early`)
    } else if (catalog?.keptBlobs('', Infinity).every(([, [, , , isSegment]]) => isSegment))
      wrong('point', `point ${point} is evicted, although points keep no file`)
  }

  override write(operation: Uint8Array): Promise<Uint8Array> {
    const change = decodeChange(operation)?.head
    try {
      if (change?.type === 'removePoint') this.#checkRemoval(change)
    } catch (error) {
      // The upkeep would take a rejection for a passing fault.
      this.#world.failed(error)
    }
    const { dice, count } = this.#world
    if (change?.type === 'shareSegments') count('a point shares segments')
    const key = change !== undefined && 'key' in change ? change.key : ''
    const hold = this.holds.get(key)
    if (hold !== undefined && this.holds.delete(key))
      return hold().then(() => super.write(operation))
    if (!dice.chance(this.latePpm)) return super.write(operation)
    this.lateWrites++
    const written = pause(dice.between(1, LATE_MS_MAX))
      .then(() => super.write(operation))
      .finally(() => this.lateWrites--)
    if (dice.below(3) === 0) return written
    written.then(
      () => count('a write is applied after its timeout'),
      () => {},
    )
    return Promise.reject(clusterError(errorBody('timeout', 'a simulated timeout', true)))
  }
}

export class ObjectNode {
  readonly process: SimProcess
  readonly app: App
  readonly host: SimHost
  readonly store: ObjectStore
  /** What the runtime tells of stream frames and lost links. */
  readonly streams: NonNullable<RuntimeParts['streams']>
  readonly #tasks: string[] = []

  constructor(
    world: BusyWorld,
    parts: {
      process: SimProcess
      transport: Transport
      disk: SimChunkDisk
      notes: Notes
      options: ObjectOptions
    },
  ) {
    const { process, transport, disk, notes, options } = parts
    const { name, clockPpm } = process.machine.options
    const app = new App(name, { clockPpm, sleeps: false }, world)
    const members = () => process.runtime?.replica?.committed?.configuration.members ?? []
    const posts = new MemberPosts({ send: (to, frames) => transport.send(to, frames), members })
    const streams = new MemberStreams({
      posts,
      send: (to, frame) => transport.send(to, [frame]),
      memberIdOf: (peer) =>
        members().find((one) => peerIdOf(one) === peerIdOf(peer))?.memberId ?? null,
    })
    const calls = new MemberCalls({
      handle: (protocol, handler) => streams.handle(protocol, handler),
      connect: async (id, protocol) => {
        const member = members().find(({ memberId }) => memberId === id)
        if (member === undefined) throw new Error(`there is no member ${id}`)
        return streams.connect(member, protocol)
      },
    })
    const warn = (...[, , fields]: Parameters<Log>): void =>
      world.tell(() => `${name} warns ${JSON.stringify(fields)}`)
    this.process = process
    this.app = app
    this.host = new SimHost(
      {
        ...{
          disk,
          calls,
          posts,
          runtime: runtimeIn(app, process),
          options: options as NodeOptions,
        },
        view: () =>
          clusterViewOf(process.runtime as Runtime, process.identity.record, transport.links),
        notes,
        keysFingerprint: async () => '',
        logRoom: () => ({ lackBytes: 0, isShared: false }),
        log: warn as Log,
      },
      world,
      app,
    )
    this.store = new ObjectStore(this.host)
    // The disk sees the removal of a packed copy only later, as zeros.
    const { own } = this.store.copies
    const remove = own.remove.bind(own)
    own.remove = (file) => {
      if (disk.isPacked(pathOf(file))) disk.removing(pathOf(file))
      return remove(file)
    }
    this.streams = {
      receive: (from, frame) => app.run(() => streams.receive(from, frame)),
      linkDown: (peer) => app.run(() => streams.linkDown(peer)),
    }
    calls.handle(CHUNKS_PROTOCOL, (question) => this.store.copies.answer([question]))
    posts.handler = (question) => this.store.copies.answer(question)
    app.after(0, () => void runUpkeep(this.store))
  }

  get name(): string {
    return this.app.name
  }

  /** Returns the name of a task that has not ended, or undefined. */
  get unfinished(): string | undefined {
    return this.host.lateWrites > 0 ? 'late write' : this.#tasks[0]
  }

  /** Runs a task in this process. If the process dies first, the task never ends. */
  launch(name: string, task: () => Promise<unknown>): void {
    this.#tasks.push(name)
    this.app.after(0, async () => {
      await task()
      this.#tasks.splice(this.#tasks.indexOf(name), 1)
    })
  }
}

/**
 * Returns what NodeHost uses of the runtime, with callbacks that run under the virtual globals of
 * `app`.
 */
function runtimeIn(app: App, process: SimProcess): Runtime {
  const runtime = () => process.runtime as Runtime
  const used: Pick<
    Runtime,
    | 'replica'
    | 'settings'
    | 'request'
    | 'isReadable'
    | 'catalog'
    | 'isLogFull'
    | 'backup'
    | 'clusterId'
    | 'stateChecker'
    | 'lagMs'
  > = {
    get isLogFull() {
      return runtime().isLogFull
    },
    get clusterId() {
      return runtime().clusterId
    },
    lagMs: () => runtime().lagMs(),
    stateChecker: () => runtime().stateChecker(),
    get replica() {
      return runtime().replica
    },
    get settings() {
      return runtime().settings
    },
    request: (request, answer) =>
      runtime().request(request, (given) => app.run(() => answer(given))),
    isReadable: (resume) => runtime().isReadable(() => app.run(resume)),
    catalog: () => runtime().catalog(),
    backup: (answer) =>
      runtime().backup((given) =>
        app.run(() =>
          answer(
            'code' in given
              ? given
              : {
                  ...given,
                  read: (offset, length, done) =>
                    given.read(offset, length, (bytes) => app.run(() => done(bytes))),
                },
          ),
        ),
      ),
  }
  return used as Runtime
}
