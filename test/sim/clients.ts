/**
 * Clients of a simulated cluster: each has a session, a few requests under way, and patience that
 * ends. They talk to the nodes as the client library does: a write is numbered and encoded once,
 * and sent again, the very same bytes, to another node when its fate is unknown. What they saw
 * becomes the history; what they were told is compared with the model at once.
 */

import type { ServiceAnswer, ServiceRequest } from '../../node/service.ts'
import type { Dice } from '../../node/testing/dice.ts'
import type { SimProcess } from '../../node/testing/sim-machine.ts'
import type { Timeline } from '../../node/testing/timeline.ts'
import { MalformedError } from '../../protocol/bytes.ts'
import {
  decodeKvGot,
  decodeKvResult,
  decodeOutcome,
  decodeSessionId,
  encodeCommand,
  encodeKvQuery,
  SESSION_KEY_BYTES,
} from '../../protocol/protocol.ts'
import { wrong } from './failure.ts'
import type { Operation } from './history.ts'
import type { ModelLives } from './model.ts'
import { MultiKeyWork, unary, type Work } from './multi-key-work.ts'
import { encodeOperation, keyedCommand } from './operations.ts'
import type { ClientOptions } from './options.ts'
import type { Oracle } from './oracle.ts'

export interface ClientWorld {
  readonly timeline: Timeline
  readonly dice: Dice
  readonly oracle: Oracle
  readonly options: ClientOptions
  /** How long sessions and keys live; null: for as long as the world. */
  readonly lives: ModelLives | null
  /** The state may take so little that it is full at times. */
  readonly hasQuota: boolean
  /** The processes a client can reach. */
  readonly processes: () => readonly SimProcess[]
  readonly note: (operation: Operation) => void
  readonly count: (what: string) => void
}

type Kind = Operation['op'] | 'stale' | 'openSession' | 'wide'

interface What {
  readonly kind: Kind
  readonly key: string
  readonly value: string | null
  readonly expected: string | null
  /** Of what goes beyond one key. */
  readonly work: Work | null
}

const NO_KEY: Omit<What, 'kind'> = { key: '', value: null, expected: null, work: null }
/** Keys that only such work writes (multi-key-work.ts), for the reads of all clients. */
const WIDE_KEYS = ['n0', 'n1', 'p0a', 'p0b', 'p1a', 'l0', 'l1']

interface Call extends What {
  /** What the model calls it; empty for what is no write. */
  readonly id: string
  readonly sequence: number
  readonly session: number
  readonly request: ServiceRequest
  readonly callUs: number
  /** What somebody had been told by then: a linearizable answer reflects at least this index. */
  readonly floor: number
  attempts: number
  /** Some attempt may have taken effect. */
  doubt: boolean
  done: boolean
}

const ENCODER = new TextEncoder()
const DECODER = new TextDecoder()
const HOP_US_MAX = 2000
const RETRY_US_MAX = 300_000
const LANES = 1024
/**
 * Of true time, what passes at least while the fastest clock of a world counts a whole (options.ts:
 * clockPpmSpread).
 */
const FASTEST_CLOCK = 0.8
const NOTHING = new Uint8Array(0)

export class Clients {
  readonly #all: Client[]
  /** The highest index that anybody was told of. */
  toldIndex = 0
  isOver = false

  constructor(world: ClientWorld) {
    this.#all = Array.from({ length: world.options.count }, (_, id) => new Client(id, world, this))
  }

  start(): void {
    for (const client of this.#all) client.rest()
  }

  /** Those who can come to this node and ask for something: a read, or a write. */
  visit(process: SimProcess, what: 'read' | 'write'): void {
    if (this.isOver || process.runtime?.replica == null) return
    for (const client of this.#all) if (client.mayAsk) client.visit(process, what)
  }

  /** No new operations; those under way come to their end. */
  finish(): void {
    this.isOver = true
  }

  get idle(): boolean {
    return this.#all.every((client) => client.outstanding === 0)
  }

  /** Nothing that was refused without doubt may have happened. Called at the end. */
  checkRefused(): void {
    for (const client of this.#all) client.checkRefused()
  }

  /** Every client whose call is under way at this process sees its connection break. */
  disconnected(process: SimProcess): void {
    for (const client of this.#all) client.disconnected(process)
  }
}

export class Client {
  readonly #id: number
  readonly #world: ClientWorld
  readonly #clients: Clients
  #session: number | null = null
  /** Of this client alone, and made from its number, so that it costs the world no dice. */
  readonly #sessionKey: Uint8Array
  readonly #wide: MultiKeyWork
  #opening = false
  #nextSequence = 1
  #tokens = 0
  #names = 0
  #lane = 0
  readonly #outstanding = new Map<number, Call>()
  readonly #underWay = new Map<Call, { process: SimProcess; lost: () => void }>()
  readonly #refused: Call[] = []
  /**
   * When the last write of this session was sent that is known to have reached it: it was used no
   * earlier.
   */
  #usedUs = 0
  #at: SimProcess | null = null

  constructor(id: number, world: ClientWorld, clients: Clients) {
    this.#id = id
    this.#sessionKey = new Uint8Array(SESSION_KEY_BYTES).fill(id + 1)
    this.#world = world
    this.#clients = clients
    this.#wide = new MultiKeyWork(id, world.dice)
  }

  get outstanding(): number {
    return this.#outstanding.size + this.#underWay.size
  }

  get mayAsk(): boolean {
    return this.#session !== null && this.#outstanding.size < this.#world.options.depthMax
  }

  visit(process: SimProcess, what: 'read' | 'write'): void {
    const { dice, options } = this.#world
    this.#at = process
    const key = `k${dice.below(options.keys)}`
    if (what === 'read') this.#get(key, 'get')
    else this.#write('put', key)
  }

  rest(): void {
    const { dice, options, timeline } = this.#world
    const long = dice.chance(options.restPpm)
    const pauseUs = dice.magnitude(options.pauseUsMin, options.pauseUsMax)
    timeline.after(long ? dice.between(pauseUs, options.restUsMax) : pauseUs, () => {
      if (this.#clients.isOver) return
      this.#act()
      this.rest()
    })
  }

  disconnected(process: SimProcess): void {
    for (const { process: at, lost } of [...this.#underWay.values()]) if (at === process) lost()
  }

  checkRefused(): void {
    const { model } = this.#world.oracle
    for (const { id } of this.#refused) {
      const index = model.ranAt(id)
      if (index !== undefined) {
        wrong('refused', `a write that was refused without doubt was applied at index ${index}`)
      }
    }
  }

  // --- deciding what to do -----------------------------------------------------------------------

  #act(): void {
    const { dice, options } = this.#world
    if (this.#session === null) {
      // Sequences begin anew in the next one.
      if (!this.#opening && this.#outstanding.size === 0) this.#open()
      return
    }
    const burst = 1 + dice.below(options.depthMax)
    for (let i = 0; i < burst && this.#outstanding.size < options.depthMax; i++) this.#operate()
    // A new session now and then; the old one is closed only when nothing of it is under way.
    if (this.#outstanding.size === 0 && dice.below(60) === 0) this.#close()
  }

  #operate(): void {
    const { dice, options } = this.#world
    const key = `k${dice.below(options.keys)}`
    const roll = dice.below(1000)
    const { getPpt, stalePpt, casPpt, appendPpt, deletePpt, widePpt } = options
    if (dice.below(1000) < widePpt) {
      const work = this.#wide.next(() => this.#token())
      return this.#submit(
        { kind: 'wide', key: '', value: null, expected: null, work },
        work.operation,
      )
    }
    if (roll < getPpt) {
      const read = dice.below(8) === 0 ? dice.pick(WIDE_KEYS) : key
      return this.#get(read, roll < stalePpt ? 'stale' : 'get')
    }
    const kinds = [
      ['cas', casPpt],
      ['append', appendPpt],
      ['delete', deletePpt],
    ] as const
    let from = getPpt
    for (const [kind, ppt] of kinds) {
      if (roll >= from && roll < from + ppt) return this.#write(kind, key)
      from += ppt
    }
    this.#write('put', key)
  }

  #token(): string {
    const { valueBytesMax } = this.#world.options
    const text = `${this.#id}.${++this.#tokens};`
    const padding = valueBytesMax === 0 ? 0 : this.#world.dice.below(valueBytesMax)
    return text + '.'.repeat(padding)
  }

  #open(): void {
    this.#opening = true
    const sessionKey = this.#sessionKey
    const numbers = { session: 0, sessionKey, sequence: 0, firstOutstanding: 0 }
    const command = encodeCommand({ kind: 'openSession', ...numbers, operation: NOTHING })
    this.#begin({ ...NO_KEY, kind: 'openSession' }, 0, this.#commandRequest(command))
  }

  #close(): void {
    const session = this.#session as number
    this.#session = null
    const sequence = this.#nextSequence
    const sessionKey = this.#sessionKey
    const numbers = { session, sessionKey, sequence, firstOutstanding: sequence }
    const command = encodeCommand({ kind: 'closeSession', ...numbers, operation: NOTHING })
    const process = this.#choose()
    process?.request(this.#commandRequest(command), () => {})
  }

  #get(key: string, kind: 'get' | 'stale'): void {
    const query = encodeKvQuery({ type: 'get', key: ENCODER.encode(key) })
    const { timeoutMs } = this.#world.options
    const consistency = kind === 'stale' ? 'stale' : 'linearizable'
    this.#begin({ ...NO_KEY, kind, key }, 0, { type: 'query', query, consistency, timeoutMs })
  }

  #write(kind: 'put' | 'cas' | 'append' | 'delete', key: string): void {
    const { oracle, dice } = this.#world
    const value = kind === 'delete' ? null : this.#token()
    // Mostly what is there now, so that comparisons hold about as often as not.
    const present = oracle.model.valueAt(key, oracle.commitIndex)
    const expected = kind === 'cas' && dice.below(4) !== 0 ? present : null
    const operation = encodeOperation(kind, key, value, expected)
    this.#submit({ kind, key, value, expected, work: null }, operation)
  }

  #submit(what: What, operation: Uint8Array): void {
    const { dice, options } = this.#world
    if (options.keyedPpt > 0 && dice.below(1000) < options.keyedPpt) {
      const accepted = this.#choose()?.runtime?.timeMoves() ?? 0
      const name = { client: this.#id, number: ++this.#names, accepted }
      const { id, command } = keyedCommand(name, operation)
      return this.#begin(what, 0, this.#commandRequest(command), id)
    }
    const sequence = this.#nextSequence++
    const command = encodeCommand({
      kind: 'operation',
      session: this.#session as number,
      sessionKey: this.#sessionKey,
      sequence,
      firstOutstanding: this.#firstOutstanding(sequence),
      operation,
    })
    const id = `${this.#session}/${sequence}`
    this.#begin(what, sequence, this.#commandRequest(command), id)
  }

  #commandRequest(command: Uint8Array): ServiceRequest {
    return { type: 'command', command, timeoutMs: this.#world.options.timeoutMs }
  }

  #firstOutstanding(next: number): number {
    for (const sequence of this.#outstanding.keys()) return sequence
    return next
  }

  // --- sending -----------------------------------------------------------------------------------

  #begin(what: What, sequence: number, request: ServiceRequest, id = ''): void {
    const call: Call = {
      id,
      // Not first: that would give every call a hidden class of its own.
      ...what,
      sequence,
      session: this.#session ?? 0,
      request,
      callUs: this.#world.timeline.nowUs,
      floor: this.#clients.toldIndex,
      attempts: 0,
      doubt: false,
      done: false,
    }
    if (sequence > 0) this.#outstanding.set(sequence, call)
    this.#send(call)
  }

  #choose(): SimProcess | null {
    const { dice } = this.#world
    const processes = this.#world.processes()
    if (this.#at?.isAlive && dice.below(16) !== 0) return this.#at
    this.#at = processes.length === 0 ? null : dice.pick(processes)
    return this.#at
  }

  #send(call: Call): void {
    const { timeline, dice, options } = this.#world
    call.attempts++
    const process = this.#choose()
    if (process === null) return this.#failed(call, false)
    let over = false
    const end = (): boolean => {
      if (over) return false
      over = true
      patience.run = null
      this.#underWay.delete(call)
      return true
    }
    const lost = (): void => {
      if (!end()) return
      this.#at = null
      this.#world.count('client: no answer')
      this.#failed(call, true)
    }
    // The node answers in time or not; a client that hears nothing for twice that long gives the
    // connection up.
    const patience = timeline.after(2 * options.timeoutMs * 1000, lost)
    this.#underWay.set(call, { process, lost })
    timeline.after(dice.between(10, HOP_US_MAX), () => {
      if (over) return
      process.request(call.request, (answer) => {
        timeline.after(dice.between(10, HOP_US_MAX), () => {
          if (!end()) return
          this.#answered(call, answer)
          if (answer.ok && call.id !== '') this.#readBack(call, process)
        })
      })
    })
  }

  /**
   * Reads at every node right after a follower has acknowledged a write, of which the leader may
   * not know yet that it is committed (rule 73).
   */
  #readBack({ key }: Call, writer: SimProcess): void {
    const { dice, options, processes } = this.#world
    if (options.readBackPpt === 0 || this.#clients.isOver || writer.runtime?.isLeader) return
    if (dice.below(1000) >= options.readBackPpt) return
    const at = this.#at
    for (const process of processes()) {
      this.#at = process
      this.#get(key === '' ? 'k0' : key, 'get')
    }
    this.#at = at
  }

  #failed(call: Call, doubt: boolean): void {
    const { timeline, dice, options } = this.#world
    if (doubt) call.doubt = true
    if (call.attempts >= options.attemptsMax || call.kind === 'stale') return this.#giveUp(call)
    timeline.after(dice.between(1000, RETRY_US_MAX), () => this.#send(call))
  }

  #giveUp(call: Call): void {
    if (call.kind === 'openSession') this.#opening = false
    // What was never in doubt certainly had no effect: it says nothing, and is looked for at the
    // end.
    if (call.doubt) this.#note(call, 'unknown', null)
    else if (call.id !== '') this.#refused.push(call)
    this.#end(call)
  }

  // --- answers -----------------------------------------------------------------------------------

  #answered(call: Call, answer: ServiceAnswer): void {
    if (!answer.ok) {
      const { code, maybeApplied } = answer.error
      this.#world.count(`client: ${code}`)
      if (code === 'bad-request' || code === 'session-expired' || code === 'internal') {
        wrong('answers', `a sound request was answered ${code}: ${answer.error.message}`)
      }
      if (code !== 'overloaded' && this.#world.dice.below(2) === 0) this.#at = null
      return this.#failed(call, maybeApplied)
    }
    const { index, body } = answer
    this.#checkIndex(call, index)
    if (call.kind !== 'stale') this.#clients.toldIndex = Math.max(this.#clients.toldIndex, index)
    try {
      this.#read(call, index, body)
    } catch (error) {
      if (!(error instanceof MalformedError)) throw error
      wrong('answers', `the answer to a ${call.kind} is no such answer: ${error.message}`)
    }
  }

  #read(call: Call, index: number, body: Uint8Array): void {
    switch (call.kind) {
      case 'openSession':
        this.#checkOutcome(call, index, body)
        this.#opening = false
        this.#session = decodeSessionId(decodeOutcome(body).body)
        this.#usedUs = call.callUs
        this.#nextSequence = 1
        return this.#end(call)
      case 'get':
      case 'stale':
        return this.#gotValue(call, index, body)
      default:
        return this.#wrote(call, index, body)
    }
  }

  #checkOutcome({ kind, request }: Call, index: number, body: Uint8Array): void {
    const { model } = this.#world.oracle
    if (request.type !== 'command' || model.hasAnswered(index, request.command, body)) return
    wrong('answers', `the answer to a ${kind} at index ${index} is not what was applied there`)
  }

  #checkIndex(call: Call, index: number): void {
    const { oracle } = this.#world
    if (index > oracle.commitIndex)
      wrong('answers', `an answer reflects index ${index}, not committed`)
    const isRead = call.kind === 'get'
    if (isRead && index < call.floor) {
      wrong('stale-read', `a read asked at index ${call.floor} was answered as of ${index}`)
    }
  }

  #gotValue(call: Call, index: number, body: Uint8Array): void {
    const got = decodeKvGot(body)
    const value = got === null ? null : DECODER.decode(got.value)
    const expected = this.#world.oracle.model.valueAt(call.key, index)
    if (value !== expected) {
      wrong('reads', `${call.key} is ${value} in an answer as of index ${index}, not ${expected}`)
    }
    this.#note(call, 'ok', value)
    this.#end(call)
  }

  #wrote(call: Call, index: number, body: Uint8Array): void {
    const { oracle } = this.#world
    const { status, body: result } = decodeOutcome(body)
    const isLost = status === 'expired' && this.#world.lives !== null
    // Where there is little room the cluster gives up replies that a client may still want, and
    // takes no more names.
    const isUnknown = status === 'forgotten' && this.#world.hasQuota
    const isRefused = status === 'full' && this.#world.hasQuota
    if (status !== 'done' && !isLost && !isUnknown && !isRefused) {
      wrong('sessions', `an outstanding write of an open session was answered ${status}`)
    }
    const { request } = call
    const isRenewal =
      request.type === 'command' && oracle.model.mayRenewUnlogged(index, request.command, body)
    if (!isRenewal) this.#checkOutcome(call, index, body)
    if (isLost) return this.#expired(call)
    if (isUnknown || isRefused) {
      this.#world.count(`client: ${status}`)
      if (isRefused && !call.doubt) this.#refused.push(call)
      else this.#note(call, 'unknown', null)
      return this.#end(call)
    }
    const isInSession = call.sequence > 0 && call.session === this.#session
    if (isInSession) this.#usedUs = Math.max(this.#usedUs, call.callUs)
    const ranAt = oracle.model.ranAt(call.id)
    if (!isRenewal && (ranAt === undefined || ranAt > index)) {
      wrong('acknowledged', `an acknowledged ${call.kind} is not in the committed log`)
    }
    if (call.work === null) {
      const { succeeded } = decodeKvResult(result)
      this.#note(call, succeeded ? 'ok' : 'fail', null)
    } else this.#noteWork(call, result)
    this.#end(call)
  }

  /**
   * The session is gone, or a named write came too late to be told from its repeat: it was not run
   * now. No clock of the cluster may have made it so before its life was over, as true time goes
   * by.
   */
  #expired(call: Call): void {
    const { lives, timeline, oracle } = this.#world
    this.#world.count(call.sequence > 0 ? 'client: expired' : 'client: too late')
    if (call.sequence > 0 && call.session === this.#session) {
      const unusedMs = (timeline.nowUs - this.#usedUs) / 1000
      if (unusedMs < (lives?.sessionTtlMs ?? 0) * FASTEST_CLOCK) {
        wrong('expiry', `a session expired ${unusedMs} ms after its last use`)
      }
      this.#session = null
    }
    // What ran before stays in doubt for the client; what never ran is told apart only by the
    // model.
    if (oracle.model.ranAt(call.id) === undefined && !call.doubt) this.#refused.push(call)
    else this.#note(call, 'unknown', null)
    this.#end(call)
  }

  #end(call: Call): void {
    if (call.done) throw new Error('bug: a call ended twice')
    call.done = true
    this.#outstanding.delete(call.sequence)
  }

  #note(call: Call, status: Operation['status'], output: string | null): void {
    const { kind, key, value, expected } = call
    if (kind === 'wide') return this.#noteWork(call, null)
    if (kind === 'openSession' || kind === 'stale' || (kind === 'get' && status !== 'ok')) return
    // Keys of leases go by themselves, which no register does.
    if (key.startsWith('l')) return
    const seen = key.startsWith('n') ? unary(output) : output
    this.#tell(call, { op: kind, key, value, expected, status, output: seen })
  }

  #noteWork(call: Call, result: Uint8Array | null): void {
    const times = { callUs: call.callUs, nowUs: this.#world.timeline.nowUs }
    for (const note of call.work?.told(result, times) ?? []) this.#tell(call, note)
  }

  #tell({ callUs }: Call, note: Omit<Operation, 'client' | 'callUs' | 'returnUs'>): void {
    const returnUs = note.status === 'unknown' ? null : this.#world.timeline.nowUs
    // Calls that overlap belong to lanes of their own.
    const client = this.#id * LANES + (this.#lane++ % LANES)
    this.#world.note({ client, callUs, returnUs, ...note })
  }
}
