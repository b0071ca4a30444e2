// timeout: 300 s
/**
 * One replica, clients that ask anything and peers that say anything: every request is answered
 * exactly once, unless its client has given up; what a peer sends outside of consensus can neither
 * stop the replica nor make it answer twice.
 */

import * as fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { PeerFrame } from '../../node/frames.ts'
import { FEATURE_LEVEL } from '../../node/members/feature-level.ts'
import { encodeConfigurationRecord } from '../../node/raft/configuration.ts'
import type { RaftMessage } from '../../node/raft/messages.ts'
import { Random } from '../../node/raft/random.ts'
import type { Save } from '../../node/raft/ready.ts'
import { type Entry, type PeerId, peerIdOf } from '../../node/raft/types.ts'
import { Replica } from '../../node/replica/replica.ts'
import type { Pending, ServiceRequest } from '../../node/replica/request-table.ts'
import { encodeCommandBatch } from '../../node/state/command-batch.ts'
import { KvMachine } from '../../node/state/kv/kv.ts'
import { decodeBatch, encodeBatch } from '../../node/transport/links/codec.ts'
import {
  ERROR_CODES,
  encodeCommand,
  encodeKvOperation,
  encodeKvQuery,
} from '../../protocol/protocol.ts'
import { configurationOf, type DiskImage, writeTo } from '../support/raft/raft-cluster.ts'
import { SESSION_KEY } from '../support/session-key.ts'
import { requestFrame } from './arbitraries.ts'
import { holds } from './runs.ts'

const bytesOf = (text: string): Uint8Array => new TextEncoder().encode(text)
const NOTHING = new Uint8Array(0)
const NUMBERS = { session: 2, sessionKey: SESSION_KEY, sequence: 1, firstOutstanding: 1 }
const PUT = encodeKvOperation({
  type: 'put',
  key: bytesOf('a'),
  value: bytesOf('b'),
  condition: { type: 'none' },
})
const OPEN = encodeCommand({
  kind: 'openSession',
  session: 0,
  sessionKey: SESSION_KEY,
  sequence: 0,
  firstOutstanding: 0,
  operation: NOTHING,
})

/** What clients and leaders put into the log, and what they must not. */
const COMMANDS = [
  OPEN,
  encodeCommand({ kind: 'operation', ...NUMBERS, operation: PUT }),
  encodeCommand({ kind: 'operation', ...NUMBERS, sequence: 2, operation: bytesOf('?') }),
  encodeCommand({ kind: 'closeSession', ...NUMBERS, operation: NOTHING }),
]
const QUERIES = [
  encodeKvQuery({ type: 'get', key: bytesOf('a') }),
  encodeKvQuery({ type: 'list', prefix: NOTHING, after: null, limit: 9, keysOnly: false }),
  bytesOf('no query'),
]

const ACTIONS = [
  'command',
  'command',
  'malformed',
  'query',
  'query',
  'stale',
  'cancel',
  'tick',
  'tick',
  'saved',
  'saved',
  'no room',
  'heartbeat',
  'heartbeat',
  'append',
  'append',
  'vote',
  'vote',
  'acknowledge',
  'acknowledge',
  'echo',
  'reply',
  'reply',
  'frame',
  'forward',
  'forward',
  'view',
  'close link',
  'hand over',
  'drain',
] as const

interface Action {
  readonly action: (typeof ACTIONS)[number]
  readonly which: number
  readonly ticks: number
  readonly frame: PeerFrame
  /** The turn goes on. */
  readonly more: boolean
}

const action: fc.Arbitrary<Action> = fc.record({
  action: fc.constantFrom(...ACTIONS),
  which: fc.nat(7),
  ticks: fc.constantFrom(0, 1, 1, 2, 30),
  frame: requestFrame,
  more: fc.nat(3).map((dice) => dice === 0),
})

class World {
  readonly replica: Replica
  readonly #peers: readonly PeerId[]
  readonly #disk: DiskImage
  #saving: Save | null = null
  #next = 1
  readonly #waiting = new Set<number>()
  readonly #asked = new Map<number, Pending>()
  readonly #ended = new Set<number>()
  readonly #leaderOf = new Map<number, PeerId>()
  /** Forwards that left and were not answered yet. */
  readonly #forwarded: { readonly to: PeerId; readonly requestId: number }[] = []
  readonly seen = { done: 0, failed: 0, cancelled: 0, forwarded: 0, led: 0 }

  constructor(size: number, seed: number) {
    const configuration = configurationOf(size)
    this.#peers = configuration.members.map((member) => peerIdOf(member))
    const payload = encodeConfigurationRecord({
      clusterId: '0'.repeat(32),
      foundingSet: [],
      settings: {},
      configuration,
      featureLevel: FEATURE_LEVEL,
    })
    const first: Entry = { term: 1, index: 1, kind: 'configuration', payload }
    this.#disk = { hardState: { term: 1, vote: null, commit: 1 }, entries: [first] }
    this.replica = new Replica({
      machine: new KvMachine(),
      hashEveryEntries: 4,
      hashesKept: 4,
      tickMs: 10,
      pendingRequestsMax: 12,
      pendingRequestBytesMax: 400,
      leaderViewTicks: 5,
      autopilot: null,
      raft: {
        self: this.#peers[0] as PeerId,
        hardState: this.#disk.hardState,
        entries: this.#disk.entries,
        tickMs: 100,
        electionTicks: 4,
        heartbeatTicks: 1,
        random: new Random(seed),
        window: { messagesMax: 4, bytesMax: 1000 },
        appendBytesMax: 100,
        saveBytesMax: 1000,
        uncommittedBytesMax: 200,
        applyCountMax: 3,
      },
    })
  }

  run(one: Action): void {
    this.#act(one)
    const { role, term, self } = this.replica.raft
    if (role === 'leader') this.#leaderOf.set(term, self)
    if (!one.more) this.drain()
  }

  #act({ action: what, which, ticks, frame }: Action): void {
    const { replica } = this
    const peer = this.#peers[which % this.#peers.length] as PeerId
    const command = COMMANDS[which % COMMANDS.length] as Uint8Array
    const query = QUERIES[which % QUERIES.length] as Uint8Array
    const timeoutMs = ticks * 10
    if (what === 'command') this.#ask({ type: 'command', command, timeoutMs })
    else if (what === 'malformed') this.#ask({ type: 'command', command: bytesOf('?'), timeoutMs })
    else if (what === 'query')
      this.#ask({ type: 'query', query, consistency: 'linearizable', timeoutMs })
    else if (what === 'stale') this.#ask({ type: 'query', query, consistency: 'stale', timeoutMs })
    else if (what === 'cancel') this.#cancel(which)
    else if (what === 'tick') for (let i = 0; i <= ticks % 20; i++) replica.tick()
    else if (what === 'saved' || what === 'no room') this.#endSave(what === 'saved')
    else if (what === 'close link') replica.linkClosed(peer)
    else if (what === 'hand over') replica.handOver()
    else if (what === 'reply') this.#reply(which, frame)
    else if (peer !== this.#peers[0]) this.#hear(peer, what, which, frame)
  }

  #ask(request: ServiceRequest): void {
    this.#waiting.add(this.#next)
    this.#asked.set(this.#next, this.replica.request(this.#next, request))
    this.#next++
  }

  #cancel(which: number): void {
    // It may be answered already, and its answer only waits for the turn to end.
    const id = [...this.#waiting][which % (this.#waiting.size || 1)]
    this.drain()
    if (id === undefined || !this.#waiting.delete(id)) return
    this.seen.cancelled++
    this.#ended.add(id)
    this.replica.cancel(this.#asked.get(id) as Pending)
  }

  #endSave(isThereRoom: boolean): void {
    if (this.#saving === null) return
    if (isThereRoom) writeTo(this.#disk, this.#saving)
    this.#saving = null
    if (isThereRoom) this.replica.saved()
    else this.replica.saveFailed()
  }

  /** An answer to what was forwarded, from whoever was asked or from another. */
  #reply(which: number, frame: PeerFrame): void {
    const forwarded = this.#forwarded.splice(which % (this.#forwarded.length || 1), 1)[0]
    if (forwarded === undefined || frame.type !== 'forwardReply') return
    const from = which === 7 ? (this.#peers.at(-1) as PeerId) : forwarded.to
    const replies = frame.replies.map((reply) => ({ ...reply, position: 0, ...forwarded }))
    this.#receive(from, { ...frame, replies })
  }

  #hear(from: PeerId, what: Action['action'], which: number, frame: PeerFrame): void {
    const { raft } = this.replica
    const { term, log } = raft
    const isRuling = what === 'heartbeat' || what === 'append'
    // One leader a term: that rule is kept here, since its breach stops the core
    // (raft-hostile.test.ts).
    const isFree = (this.#leaderOf.get(term) ?? from) === from && raft.role === 'follower'
    const raise = isFree ? term : term + 1
    if (isRuling) this.#leaderOf.set(raise, from)
    const prevIndex = log.lastIndex
    const prevTerm = log.lastTerm
    const message = (one: RaftMessage): void => this.#receive(from, { type: 'raft', message: one })
    if (what === 'heartbeat')
      message({ type: 'heartbeat', term: raise, commit: prevIndex, readRound: which })
    else if (what === 'append') {
      const payload = encodeCommandBatch([COMMANDS[which % COMMANDS.length] as Uint8Array])
      const entry: Entry = { term: raise, index: prevIndex + 1, kind: 'command', payload }
      message({
        type: 'append',
        term: raise,
        prevIndex,
        prevTerm,
        entries: [entry],
        commit: prevIndex,
      })
    } else if (what === 'vote') {
      message({ type: 'preVoteResponse', term, askedTerm: term, granted: true, leaderAlive: false })
      message({ type: 'voteResponse', term, granted: true })
    } else if (what === 'acknowledge') {
      message({ type: 'appendResponse', term, accepted: true, matchIndex: prevIndex })
    } else if (what === 'echo') message({ type: 'heartbeatResponse', term, readRound: which })
    else if (what === 'view') {
      const body = bytesOf(
        ['{}', 'null', '{"commitIndex":1,"lastIndex":1,"members":[null]}', '[1'][
          which % 4
        ] as string,
      )
      this.#receive(from, { type: 'leaderView', term, body })
    } else if (what === 'forward') {
      const body = encodeCommandBatch([COMMANDS[which] ?? bytesOf('?')])
      this.#receive(from, { type: 'forward', requestId: which, request: 'command', body })
    } else if (frame.type === 'forward' && which < 4) {
      this.#receive(from, { ...frame, body: encodeCommandBatch(COMMANDS.slice(which)) })
    } else if (frame.type === 'stateHash') this.#receive(from, { ...frame, index: which })
    else if (frame.type !== 'raft') this.#receive(from, frame)
  }

  #receive(from: PeerId, frame: PeerFrame): void {
    if (from === this.#peers[0]) return
    for (const one of decodeBatch(encodeBatch(null, [frame])).frames) {
      this.replica.receive(from, one as PeerFrame)
    }
  }

  drain(): void {
    const effects = this.replica.drain()
    if (effects.save !== null) {
      assert.is(this.#saving, null, 'two saves at a time')
      this.#saving = effects.save
    }
    for (const [to, frames] of effects.frames) {
      assert.ok(this.#peers.includes(to) && to !== this.#peers[0])
      for (const frame of frames) {
        if (frame.type !== 'forward') continue
        this.seen.forwarded++
        this.#forwarded.push({ to, requestId: frame.requestId })
      }
      // What it says can be read.
      decodeBatch(encodeBatch(null, frames))
    }
    for (const { requestId, answer } of effects.answers) {
      assert.ok(
        this.#waiting.delete(requestId),
        `request ${requestId} is answered, and nobody waits`,
      )
      this.#ended.add(requestId)
      if (answer.ok) this.seen.done++
      else {
        this.seen.failed++
        assert.ok(ERROR_CODES.includes(answer.error.code))
      }
    }
    if (this.replica.raft.role === 'leader') this.seen.led++
    assert.is(typeof this.replica.caughtUp, 'boolean')
    assert.ok(this.replica.view === null || this.replica.view.members.length >= 0)
  }

  /** Time passes until every deadline is over; or the node closes first. */
  end(closes: boolean): void {
    if (closes) this.replica.close()
    for (let i = 0; i < 70 && !closes; i++) {
      this.replica.tick()
      this.drain()
    }
    this.drain()
    assert.equal([...this.#waiting], [], 'requests that nobody answers')
    assert.is(this.#ended.size, this.#next - 1)
  }
}

const replica = suite('a replica')

replica('answers every request exactly once, whatever its peers and its disk do', async () => {
  const sum = { done: 0, failed: 0, cancelled: 0, forwarded: 0, led: 0 }
  await holds(
    fc.property(
      fc.constantFrom(1, 2, 3),
      fc.nat(),
      fc.array(action, { maxLength: 100, size: 'max' }),
      fc.boolean(),
      (size, seed, actions, closes) => {
        const world = new World(size, seed)
        for (const one of actions) world.run(one)
        world.end(closes)
        for (const key of Object.keys(sum) as (keyof typeof sum)[]) sum[key] += world.seen[key]
      },
    ),
    1500,
  )
  console.log(JSON.stringify(sum))
  for (const [what, count] of Object.entries(sum)) assert.ok(count > 0, what)
})

replica('goes on behind a command that is none, as every other member does', () => {
  const first = new World(3, 1)
  const second = new World(3, 2)
  const [, leader] = configurationOf(3).members
  assert.ok(leader !== undefined)
  for (const { replica } of [first, second]) {
    const entry: Entry = { term: 2, index: 2, kind: 'command', payload: bytesOf('?') }
    const message = { term: 2, prevIndex: 1, prevTerm: 1, entries: [entry], commit: 2 }
    replica.receive(peerIdOf(leader), { type: 'raft', message: { type: 'append', ...message } })
    replica.drain()
    assert.is(replica.stateHash.index, 2)
  }
  assert.equal(first.replica.stateHash, second.replica.stateHash)
})

replica.run()
