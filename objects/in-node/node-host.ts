/** Gives the object store (objects/) this node's replicated state, links, disk and clocks. */
import { randomBytes } from 'node:crypto'
import { SessionWriter } from '../../node/gateway/requests/session-writer.ts'
import { type PeerIdentity, peerIdOf } from '../../node/raft/types.ts'
import type { Runtime } from '../../node/runtime/runtime.ts'
import type { Catalog } from '../../node/state/catalog/catalog.ts'
import { maxStateOf } from '../../node/state/state-limits.ts'
import type { IdentityRecord } from '../../node/storage/identity.ts'
import type { MemberPosts } from '../../node/transport/member-posts.ts'
import type { Link } from '../../node/transport/transport.ts'
import { LIMITS, type NodeOptions } from '../../options/config.ts'
import type { Log } from '../../options/log.ts'
import type { MemberCalls } from '../../protocol/member-calls.ts'
import { ID_DIGITS } from '../../protocol/object-names.ts'
import type { Staleness } from '../../protocol/objects.ts'
import { type Consistency, errorBody } from '../../protocol/protocol.ts'
import { clusterError, ObjectError } from '../errors.ts'
import type {
  ChunkDisk,
  ClusterView,
  Host,
  HostSettings,
  LogRoom,
  Notes,
  StateRoom,
  StateStream,
} from '../host.ts'
import { Freshness } from './freshness.ts'
import { streamState } from './state-stream.ts'

/** The test runner postpones the first point, which would keep the files that a test deletes. */
const FIRST_POINT_MS = Number(process.env.TEST_FIRST_POINT_MS) || undefined

export const CHUNKS_PROTOCOL = 'raft-p2p/chunks'
/** The small objects that are stored inside the state may take `max-state` divided by this. */
const INLINE_SHARE = 4
/** The default of `repair-after` outlasts a night or a power cut. */
const GONE_MS = 24 * 3_600_000
const DEFAULT_AWAY_MS = 600_000
const SYNC_POLL_MS = 2
const PENDING_WRITES_MAX = 4096
const WARNING_REPEAT_MS = 60_000
const CLOSING = errorBody('closing', 'the node is stopping; use another node')
const CATCH_UP = {
  type: 'query',
  query: new Uint8Array(0),
  timeoutMs: LIMITS.requestTimeoutMs,
  isDeferred: true,
} as const

export interface NodeHostParts {
  readonly runtime: Runtime
  readonly options: NodeOptions
  /** The data directory, unless the node is simulated. */
  readonly directory?: string
  readonly disk: ChunkDisk
  readonly notes: Notes
  readonly transfersMax?: Host['transfersMax']
  readonly logRoom: () => LogRoom
  readonly keysFingerprint: Host['keysFingerprint']
  readonly calls: MemberCalls
  readonly posts: Pick<MemberPosts, 'post' | 'handler'>
  readonly view: () => ClusterView
  readonly log: Log
}

export class NodeHost implements Host {
  readonly disk: ChunkDisk
  readonly notes: Notes
  readonly transfersMax: Host['transfersMax']
  readonly view: () => ClusterView
  readonly freshness: Freshness
  readonly #parts: NodeHostParts
  readonly #writer: SessionWriter
  readonly #warnedMs = new Map<string, number>()
  /** The functions that end the current sleeps and waits. */
  readonly #waits = new Set<() => void>()
  #isClosed = false

  constructor(parts: NodeHostParts) {
    this.#parts = parts
    this.disk = parts.disk
    this.notes = parts.notes
    this.transfersMax = parts.transfersMax
    this.view = parts.view
    this.freshness = new Freshness(parts.runtime, parts.notes, () => this.wallClockMs())
    this.#writer = new SessionWriter(parts.runtime, {
      pendingMax: PENDING_WRITES_MAX,
      openTimeoutMs: LIMITS.requestTimeoutMs,
    })
  }

  settings(): HostSettings {
    const { runtime, options } = this.#parts
    const settings = runtime.settings ?? {}
    const awayMs = Number(settings.replaceAfterMs ?? options.replaceAfterMs)
    const { zone, capacity } = options
    const size = runtime.replica?.quota.size
    const stateBytesMax = size?.limitedBy === undefined ? maxStateOf(settings) : size.bytesMax
    return {
      awayMs,
      // Without `repair-after`, a `replace-after` that the operator has chosen times repair too.
      goneMs:
        Number(settings.repairAfterMs ?? options.repairAfterMs) ||
        (awayMs === DEFAULT_AWAY_MS ? GONE_MS : awayMs),
      initial: { ...(zone !== null && { zone }), ...(capacity !== null && { capacity }) },
      shareBytes: Math.floor(stateBytesMax / INLINE_SHARE),
      stateBytesMax,
      repairBytesPerSecond: options.repairBytesPerSecond,
      scrubIntervalMs: options.scrubIntervalMs,
      restorePoints: typeof settings.restorePoints === 'string' ? settings.restorePoints : null,
      firstPointMs: FIRST_POINT_MS,
      pointsPercent: Number(settings.restorePointsShare ?? options.restorePointsShare),
    }
  }

  stateRoom(): StateRoom {
    const { runtime } = this.#parts
    const { bytes = 0, bytesMax = 0 } = runtime.replica?.quota.size ?? {}
    return {
      freeBytes: bytesMax - bytes,
      isCramped: this.logRoom().lackBytes > 0,
      isLogFull: runtime.isLogFull,
    }
  }

  logRoom(): LogRoom {
    return this.#parts.logRoom()
  }

  async catchUpDurably(): Promise<void> {
    await this.catchUp()
    const log = this.#parts.runtime.replica?.raft.log
    const index = log?.appliedIndex ?? 0
    const endMs = this.nowMs() + LIMITS.requestTimeoutMs
    while ((log?.stableIndex ?? -1) < index) {
      if (this.nowMs() > endMs)
        throw clusterError(errorBody('timeout', 'the log was not synced in time'))
      await this.sleep(SYNC_POLL_MS)
    }
  }

  catchUp(): Promise<void> {
    return catchUp(this.#parts.runtime)
  }

  async lastKnown(): Promise<Staleness> {
    await catchUp(this.#parts.runtime, 'stale')
    return { ageMs: this.freshness.ageMs }
  }

  read<T>(look: (catalog: Catalog) => T): Promise<T> {
    return this.#betweenEntries(() => {
      const catalog = this.#parts.runtime.catalog()
      if ('code' in catalog) throw clusterError(catalog)
      return look(catalog)
    })
  }

  openTables(): Promise<StateStream> {
    return this.#betweenEntries(() =>
      streamState({ ...this.#parts, sleep: (ms) => this.sleep(ms) }, 'point'),
    )
  }

  #betweenEntries<T>(look: () => T): Promise<T> {
    const { runtime } = this.#parts
    return new Promise((resolve, reject) => {
      // `look` runs inside the runtime's callback, because the next entry may have begun by the
      // time that a promise continues.
      const attempt = (): void => {
        if (!this.#isClosed && !runtime.isReadable(attempt)) return void this.#waits.add(attempt)
        this.#waits.delete(attempt)
        try {
          if (this.#isClosed) reject(clusterError(CLOSING))
          else resolve(look())
        } catch (error) {
          reject(error)
        }
      }
      attempt()
    })
  }

  write(operation: Uint8Array): Promise<Uint8Array> {
    return new Promise((resolve, reject) => {
      this.#writer.write({ operation, timeoutMs: LIMITS.requestTimeoutMs }, (answer) =>
        answer.ok ? resolve(answer.body) : reject(clusterError(answer.error)),
      )
    })
  }

  ask(member: number, question: readonly Uint8Array[]): Promise<Uint8Array> {
    return this.#parts.calls.ask(member, CHUNKS_PROTOCOL, question)
  }

  tell(member: number, question: readonly Uint8Array[]): Promise<unknown> {
    return this.#parts.posts.post(member, question)
  }

  keysFingerprint(): Promise<string> {
    return this.#parts.keysFingerprint()
  }

  randomId(): string {
    return randomBytes(ID_DIGITS / 2).toString('hex')
  }

  nowMs(): number {
    return performance.now()
  }

  wallClockMs(): number {
    return Date.now()
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve, reject) => {
      const wake = (): void => {
        clearTimeout(timer)
        this.#waits.delete(wake)
        if (this.#isClosed) reject(clusterError(CLOSING))
        else resolve()
      }
      const timer = setTimeout(wake, this.#isClosed ? 0 : ms)
      this.#waits.add(wake)
    })
  }

  /** Logs each `what` at most once a minute. */
  warn(what: string, detail: string): void {
    if (
      this.#isClosed ||
      this.nowMs() < (this.#warnedMs.get(what) ?? -WARNING_REPEAT_MS) + WARNING_REPEAT_MS
    )
      return
    this.#warnedMs.set(what, this.nowMs())
    this.#parts.log('warn', 'objects.warning', { what, detail })
  }

  close(): void {
    this.#isClosed = true
    this.#writer.close()
    for (const end of this.#waits) end()
  }
}

export function catchUp(
  runtime: Runtime,
  consistency: Consistency = 'linearizable',
): Promise<void> {
  return new Promise((resolve, reject) => {
    runtime.request({ ...CATCH_UP, consistency }, (answer) =>
      answer.ok ? resolve() : reject(clusterError(answer.error)),
    )
  })
}

export function inNativeForm(error: unknown): unknown {
  return error instanceof ObjectError ? Object.assign(new Error(error.message), error.body) : error
}

export function clusterViewOf(
  runtime: Runtime,
  own: IdentityRecord,
  links: readonly Link[],
): ClusterView {
  const { members = [], voters } = runtime.replica?.committed?.configuration ?? {}
  const { role, leader, term } = runtime.replica?.raft ?? {}
  const isSame = (a: PeerIdentity, b: PeerIdentity): boolean =>
    a.nodeKey === b.nodeKey && a.storageId === b.storageId
  const self = members.find((one) =>
    isSame(one, { nodeKey: own.publicKey, storageId: own.storageId }),
  )
  return {
    self: self?.memberId ?? 0,
    isLeader: role === 'leader',
    epoch: `${term}.${runtime.linksMade}`,
    leader: members.find((one) => peerIdOf(one) === leader)?.memberId,
    members: members.map((one) => {
      const link = links.findLast(({ hello }) => isSame(hello, one))
      return {
        memberId: one.memberId,
        name: one.name,
        isReachable: one === self || link !== undefined,
        isVoter: voters?.includes(one.memberId) === true,
        isOftenAway: one.isOftenAway ?? false,
        isDistant: link?.isDistant === true,
        rttMs: link?.rttMs ?? 0,
      }
    }),
  }
}
