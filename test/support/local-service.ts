/**
 * A Service without a cluster: the real machine and the real sessions, every command committed at
 * once. What a gateway can meet (no leader, slow answers) is set by hand.
 */

import { FEATURE_LEVEL } from '../../node/members/feature-level.ts'
import { answerOf } from '../../node/replica/answers.ts'
import { ClaimWaiters } from '../../node/replica/claim-waiters.ts'
import { Watches } from '../../node/replica/watch-history.ts'
import type {
  Backup,
  CommandBatch,
  LeaderInfo,
  LongRead,
  NodeStatus,
  Service,
  ServiceAnswer,
  ServiceRequest,
  Watched,
  WatchRead,
  WatchScope,
} from '../../node/service.ts'
import { KvMachine } from '../../node/state/kv/kv.ts'
import { IdempotencyKeys } from '../../node/state/sessions/idempotency-keys.ts'
import { Sessions } from '../../node/state/sessions/sessions.ts'
import {
  type ClaimRequest,
  type ClaimStatus,
  compacted,
  decodeCommand,
  type ErrorBody,
  errorBody,
  type WatchCursor,
} from '../../protocol/protocol.ts'

export class LocalService implements Service {
  readonly machine = new KvMachine()
  sessions = new Sessions()
  readonly keys = new IdempotencyKeys()
  readonly watches = new Watches()
  readonly turns = new ClaimWaiters()
  moves = 0
  index = 0
  /** Every request that was not cancelled before it ran. */
  readonly seen: ServiceRequest[] = []
  /** While true, requests wait in `held`. */
  holding = false
  readonly held: (() => void)[] = []
  /** Requests given up by their caller. */
  cancelled = 0
  failure: ErrorBody | null = null
  clusterId: string | null = 'c'.repeat(32)
  ready = true
  info: LeaderInfo = { leaderId: 1, leaderUrl: 'ws://127.0.0.1:7700', term: 3 }
  readonly admins: { name: string; args: unknown }[] = []
  /** Answers the privileged verbs; what it throws is the error. */
  onAdmin: ((name: string, args: unknown) => unknown) | null = null
  statusCalls = 0
  /** Queries that the machine was asked. */
  reads = 0
  /** What a backup is read from. */
  backupBytes = new Uint8Array(0)
  backupsOpen = 0
  #usersChanged = (): void => {}
  readonly #listeners = new Set<(leader: LeaderInfo) => void>()

  request(request: ServiceRequest, answer: (answer: ServiceAnswer) => void): () => void {
    let gone = false
    const run = (): void => {
      if (gone) return
      gone = true
      this.seen.push(request)
      answer(this.#answer(request))
    }
    if (this.holding) this.held.push(run)
    else setImmediate(run)
    return () => {
      if (gone) return
      gone = true
      this.cancelled++
    }
  }

  requestAll(
    { commands, timeoutMs }: CommandBatch,
    answer: (position: number, answer: ServiceAnswer) => void,
  ): () => void {
    const cancels: (() => void)[] = []
    for (const [at, command] of commands.entries()) {
      const request = { type: 'command', command, timeoutMs } as const
      cancels.push(this.request(request, (given) => answer(at, given)))
    }
    return () => {
      for (const cancel of cancels) cancel()
    }
  }

  /** Lets everything that was held run, now. */
  release(): void {
    this.holding = false
    for (const run of this.held.splice(0)) run()
  }

  makeBackup(): Backup {
    const bytes = this.backupBytes
    this.backupsOpen++
    const info = { clusterId: 'c'.repeat(32), index: 7, term: 3, checksum: 'd'.repeat(64) }
    return {
      info: { ...info, sizeBytes: bytes.length },
      read: (offset, length, done) => {
        setImmediate(() => done(bytes.subarray(offset, offset + length)))
      },
      close: () => {
        this.backupsOpen--
      },
    }
  }

  #answer(request: ServiceRequest): ServiceAnswer {
    if (this.failure !== null) return { ok: false, error: this.failure }
    if (request.type === 'query' && request.isDeferred) {
      const read = (query = request.query): ServiceAnswer =>
        this.#answer({ ...request, query, isDeferred: false })
      return { ok: true, index: this.index, body: new Uint8Array(0), read }
    }
    if (request.type === 'query') {
      this.reads++
      return answerOf(
        { index: this.index, query: (query) => this.machine.query(query) },
        request.query,
        0,
      )
    }
    if (request.type === 'change') {
      return { ok: false, error: errorBody('bad-request', 'nothing changes here') }
    }
    const serial = this.users()?.serial
    const index = ++this.index
    const command = decodeCommand(request.command)
    const run = (operation: Uint8Array) => this.machine.apply(operation)
    const body =
      command.kind === 'keyed'
        ? this.keys.apply(command.operation, this.moves >= command.sequence + 2, run)
        : this.sessions.apply(command, run)
    this.watches.applied(this.machine)
    this.turns.applied(this.machine)
    if (serial !== this.users()?.serial) {
      this.#usersChanged()
      this.watches.wakeAll()
      this.turns.wakeAll()
    }
    return { ok: true, index, body }
  }

  readChanges(cursor: WatchCursor, scope?: WatchScope): WatchRead | ErrorBody {
    if (this.failure !== null) return this.failure
    const read = this.watches.read(this.machine, cursor, scope)
    return read ?? compacted(cursor.from, this.machine.oldestRevision)
  }

  awaitChange(cursor: WatchCursor, wake: (from: number) => void): (() => void) | null {
    return this.watches.wait(cursor, wake)
  }

  beginLongRead(query: Uint8Array): LongRead {
    return this.machine.beginLongRead(query)
  }

  users(): KvMachine['users'] {
    return this.machine.users
  }

  onUsersChange(changed: () => void): void {
    this.#usersChanged = changed
  }

  watched(): Watched {
    return { history: this.machine, revision: this.watches.revision }
  }

  readClaim(request: ClaimRequest): ClaimStatus | ErrorBody {
    return this.failure ?? this.machine.claimStatusOf(request)
  }

  awaitClaim(request: ClaimRequest, wake: () => void): (() => void) | null {
    return this.turns.wait(request, wake)
  }

  backup(answer: (backup: Backup | ErrorBody) => void): () => void {
    if (this.failure !== null) answer(this.failure)
    else answer(this.makeBackup())
    return () => {}
  }

  status(): NodeStatus {
    this.statusCalls++
    return {
      version: '0.0.0',
      clusterId: this.clusterId,
      topic: 'masked',
      nodeId: 'a'.repeat(64),
      memberId: 1,
      name: 'n1',
      machine: null,
      runtime: 'node',
      role: 'leader',
      term: this.info.term,
      leaderId: this.info.leaderId,
      leaderUrl: this.info.leaderUrl,
      commitIndex: this.index,
      appliedIndex: this.index,
      firstIndex: 1,
      lastIndex: this.index,
      snapshotIndex: 0,
      featureLevel: FEATURE_LEVEL,
      snapshot: null,
      state: null,
      stateHash: null,
      stateHashes: [],
      quorum: { needed: 1, alive: 1 },
      founding: null,
      members: [],
      alarms: [],
      reports: [],
      uptimeMs: 1,
    }
  }

  revision(): number {
    return this.machine.revision
  }

  metrics(): string {
    return 'raft_p2p_server_has_leader 1\n'
  }

  readiness(): { ready: boolean; reason: string } {
    return { ready: this.ready, reason: this.ready ? 'ready' : 'no leader is known' }
  }

  leader(): LeaderInfo {
    return this.info
  }

  onLeaderChange(changed: (leader: LeaderInfo) => void): () => void {
    this.#listeners.add(changed)
    return () => this.#listeners.delete(changed)
  }

  get listeners(): number {
    return this.#listeners.size
  }

  elect(info: LeaderInfo): void {
    this.info = info
    for (const changed of this.#listeners) changed(info)
  }

  lagMs(): number | null {
    return 12.4
  }

  timeMoves(): number {
    return this.moves
  }

  async admin(name: string, args: unknown): Promise<unknown> {
    this.admins.push({ name, args })
    if (this.onAdmin !== null) return this.onAdmin(name, args)
    if (name === 'stop') return { stopping: true }
    throw Object.assign(new Error(`unknown admin operation: ${name}`), {
      code: 'bad-request',
      retriable: false,
      maybeApplied: false,
    })
  }
}
