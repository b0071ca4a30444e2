/**
 * What the committed log means, told a second time and as simply as possible: every reply ever
 * given, and all versions of every key. Nothing of the production machine or its sessions is used,
 * only the codecs of commands and time entries.
 */

import type { Entry, Index } from '../../node/raft/types.ts'
import { decodeTimeEntry } from '../../node/state/log-clock.ts'
import { equalBytes } from '../../protocol/bytes.ts'
import {
  decodeCommand,
  ETCD_CODE,
  encodeLeaseResult,
  encodeMultiKeyOperation,
  encodeOutcome,
  type KvEvent,
} from '../../protocol/protocol.ts'
import { KvModel, wordOf } from '../support/kv-model.ts'
import { wrong } from './failure.ts'

interface Version {
  readonly index: Index
  /** Null: deleted. */
  readonly value: string | null
}

interface Answered {
  readonly command: Uint8Array
  readonly outcome: Uint8Array
}

interface ModelSession {
  readonly key: string
  readonly replies: Map<number, Uint8Array>
  floor: number
  /** The index of the last command of it that was known. */
  usedAt: Index
}

/** What came under a name of its own. */
interface ModelKey {
  readonly request: string
  readonly outcome: Uint8Array
  readonly usedAt: Index
}

export interface ModelLives {
  /** Log time, ms. */
  readonly sessionTtlMs: number
  readonly keyTtlMs: number
}

const NOTHING = new Uint8Array(0)

const SHARE_BYTES_MAX = 32 * 1024 * 1024

/** As memory goes: 96 bytes for each, and its own. */
function replyBytes({ replies }: ModelSession): number {
  let bytes = 0
  for (const reply of replies.values()) bytes += 96 + reply.length
  return bytes
}

/** Replies go in the order in which they came, up to the first that is still wanted. */
function raiseFloor(session: ModelSession, floor: number): void {
  if (floor <= session.floor) return
  session.floor = floor
  for (const sequence of session.replies.keys()) {
    if (sequence >= floor) return
    session.replies.delete(sequence)
  }
}

export class Model {
  readonly #versions = new Map<string, Version[]>()
  readonly #sessions = new Map<number, ModelSession>()
  /** By index - 1: the commands of the entry, each with its encoded Outcome. */
  readonly #entries: (readonly Answered[])[] = []
  /** The id of every operation that was applied, with the index of its first time. */
  readonly #ran = new Map<string, Index>()
  readonly #keys = new Map<string, ModelKey>()
  /**
   * The time entries that moved log time by half a life at least: sessions and names know no
   * others.
   */
  readonly #times: { readonly index: Index; readonly ms: number }[] = []
  readonly #etcdAnswers = new Map<string, readonly Uint8Array[]>()
  /** By the encoded renewal of a lease: its outcome, and the last index that had it as kept. */
  readonly #kept = new Map<string, { readonly outcome: Uint8Array; readonly index: Index }>()
  readonly #lives: ModelLives
  readonly kv = new KvModel()
  /** Events that stand in the versions. */
  #noted = 0
  #lastSession = 0
  /**
   * An eighth of the limit on the state, for all replies together, and as much for names:
   * docs/internals/sessions.md.
   */
  #shareBytes = SHARE_BYTES_MAX

  constructor(lives: ModelLives) {
    this.#lives = lives
  }

  /** How often log time has moved. */
  get moves(): number {
    return this.#times.length
  }

  get lastIndex(): Index {
    return this.#entries.length
  }

  /** Whether this command stands in the entry and had this very outcome there. */
  hasAnswered(index: Index, command: Uint8Array, outcome: Uint8Array): boolean {
    const answered = this.#entries[index - 1] ?? []
    return answered.some((one) => {
      return equalBytes(one.command, command) && equalBytes(one.outcome, outcome)
    })
  }

  /** Whether the command renews a lease that needed no entry for that at this index. */
  mayRenewUnlogged(index: Index, command: Uint8Array, outcome: Uint8Array): boolean {
    const kept = this.#kept.get(wordOf(decodeCommand(command).operation))
    return kept !== undefined && index <= kept.index && equalBytes(kept.outcome, outcome)
  }

  /** The answers of all runs of an operation of etcd. */
  etcdAnswersTo(operation: Uint8Array): readonly Uint8Array[] {
    return this.#etcdAnswers.get(wordOf(operation)) ?? []
  }

  /**
   * Where an operation took effect; undefined: nowhere yet. The id is `session/sequence`, or the
   * name of a keyed one.
   */
  ranAt(id: string): Index | undefined {
    return this.#ran.get(id)
  }

  /** The value of a key as of an index. */
  valueAt(key: string, index: Index): string | null {
    const versions = this.#versions.get(key) ?? []
    for (let i = versions.length - 1; i >= 0; i--) {
      const version = versions[i] as Version
      if (version.index <= index) return version.value
    }
    return null
  }

  apply(entry: Entry): void {
    this.#apply(entry)
    for (const [lease, { isKept, ttlMs }] of this.kv.leases) {
      if (!isKept) continue
      const outcome = encodeOutcome({ status: 'done', body: encodeLeaseResult({ lease, ttlMs }) })
      this.#kept.set(wordOf(encodeMultiKeyOperation({ type: 'keepLease', lease })), {
        outcome,
        index: entry.index,
      })
    }
  }

  #apply(entry: Entry): void {
    if (entry.index !== this.#entries.length + 1) throw new Error('bug: the model skips an entry')
    const answered: Answered[] = []
    if (entry.kind === 'command') {
      const view = Buffer.from(entry.payload)
      for (let at = 0; at < view.length;) {
        const end = at + 4 + view.readUInt32BE(at)
        const command = entry.payload.subarray(at + 4, end)
        answered.push({ command, outcome: this.#command(command, entry.index) })
        at = end
      }
    }
    this.#entries.push(answered)
    if (entry.kind === 'configuration') this.#limit(entry)
    if (entry.kind !== 'time') return
    const {
      timeMs: ms = 0,
      outageMs = 0,
      unlogged,
    } = decodeTimeEntry(entry.payload, this.kv.level) ?? {}
    if (unlogged) this.kv.renewLeases(Math.max(ms, this.kv.timeMs), unlogged)
    if (outageMs > 0) this.kv.extendLeases(Math.max(ms, this.kv.timeMs), outageMs)
    if (ms <= this.kv.timeMs) return
    this.kv.advance(ms)
    this.#noteVersions(entry.index)
    const { sessionTtlMs, keyTtlMs } = this.#lives
    const last = this.#times.at(-1)?.ms ?? 0
    if (ms >= last + Math.min(sessionTtlMs, keyTtlMs) / 2)
      this.#times.push({ index: entry.index, ms })
  }

  /** Unused since the first time entry behind its last use, and that entry is a whole life old. */
  #isExpired(usedAt: Index, ttlMs: number): boolean {
    const marked = this.#times.find(({ index }) => index > usedAt)
    const now = this.#times.at(-1)
    return marked !== undefined && now !== undefined && now.ms >= marked.ms + ttlMs
  }

  #command(bytes: Uint8Array, index: Index): Uint8Array {
    const command = decodeCommand(bytes)
    const { kind, session, sequence, firstOutstanding, operation } = command
    const key = Buffer.from(command.sessionKey).toString('hex')
    if (kind === 'keyed') return this.#keyed(operation, sequence, index)
    if (kind === 'openSession') {
      const id = ++this.#lastSession
      this.#sessions.set(id, { key, replies: new Map(), floor: 0, usedAt: index })
      const body = Buffer.alloc(8)
      body.writeBigUInt64BE(BigInt(id))
      return encodeOutcome({ status: 'done', body })
    }
    const known = this.#sessions.get(session)
    const isKnown = known !== undefined && !this.#isExpired(known.usedAt, this.#lives.sessionTtlMs)
    if (!isKnown || known.key !== key) return encodeOutcome({ status: 'expired', body: NOTHING })
    if (kind === 'closeSession') {
      this.#sessions.delete(session)
      return encodeOutcome({ status: 'done', body: NOTHING })
    }
    known.usedAt = index
    const before = known.replies.get(sequence)
    if (before !== undefined) return before
    if (sequence < known.floor) return encodeOutcome({ status: 'forgotten', body: NOTHING })
    raiseFloor(known, Math.min(firstOutstanding, sequence))
    const body = this.#run(operation, index)
    const outcome = encodeOutcome({ status: 'done', body })
    known.replies.set(sequence, outcome)
    this.#runs(`${session}/${sequence}`, index)
    this.#forgetReplies()
    return outcome
  }

  #limit({ payload }: Entry): void {
    const { settings, featureLevel = 1 } = JSON.parse(wordOf(payload)) as {
      settings: { maxStateBytes?: number; historyBytes?: number }
      featureLevel?: number
    }
    this.kv.level = featureLevel
    if (settings.historyBytes !== undefined) this.kv.limitHistory(settings.historyBytes)
    const share = Math.floor((settings.maxStateBytes ?? SHARE_BYTES_MAX * 8) / 8)
    this.#shareBytes = Math.min(share, SHARE_BYTES_MAX)
    this.#forgetReplies()
  }

  /**
   * Sessions with many replies lose their oldest ones: half as many may stay, until a quarter of
   * the room is free.
   */
  #forgetReplies(): void {
    const living = () => {
      return [...this.#sessions.values()].filter(
        ({ usedAt }) => !this.#isExpired(usedAt, this.#lives.sessionTtlMs),
      )
    }
    const total = () => living().reduce((sum, session) => sum + replyBytes(session), 0)
    if (total() <= this.#shareBytes) return
    for (let most = this.#shareBytes; total() > 0.75 * this.#shareBytes;) {
      most = Math.floor(most / 2)
      for (const session of living()) {
        while (replyBytes(session) > most) {
          raiseFloor(session, ([...session.replies.keys()][0] as number) + 1)
        }
      }
    }
  }

  #keyed(bytes: Uint8Array, accepted: number, index: Index): Uint8Array {
    const hex = Buffer.from(bytes).toString('hex')
    const name = hex.slice(0, 64)
    const request = hex.slice(64, 128)
    const known = this.#keys.get(name)
    if (known !== undefined && !this.#isExpired(known.usedAt, this.#lives.keyTtlMs)) {
      if (known.request === request) return known.outcome
      return encodeOutcome({ status: 'conflict', body: NOTHING })
    }
    if (this.moves >= accepted + 2 || accepted > this.moves)
      return encodeOutcome({ status: 'expired', body: NOTHING })
    const names = [...this.#keys.values()].filter(
      ({ usedAt }) => !this.#isExpired(usedAt, this.#lives.keyTtlMs),
    )
    const namesBytes = names.reduce((sum, { outcome }) => sum + 192 + outcome.length, 0)
    if (namesBytes >= this.#shareBytes) return encodeOutcome({ status: 'full', body: NOTHING })
    const body = this.#run(bytes.subarray(64), index)
    const outcome = encodeOutcome({ status: 'done', body })
    this.#keys.set(name, { request, outcome, usedAt: index })
    this.#runs(name, index)
    return outcome
  }

  #runs(id: string, index: Index): void {
    if (this.#ran.has(id)) wrong('sessions', `operation ${id} was applied twice`)
    this.#ran.set(id, index)
  }

  /** Returns the encoded answer. */
  #run(operation: Uint8Array, index: Index): Uint8Array {
    const answer = this.kv.apply(operation)
    if (operation[0] === ETCD_CODE)
      this.#etcdAnswers.set(wordOf(operation), [...this.etcdAnswersTo(operation), answer])
    this.#noteVersions(index)
    return answer
  }

  #noteVersions(index: Index): void {
    for (; this.#noted < this.kv.events.length; this.#noted++) {
      const { type, item } = this.kv.events[this.#noted] as KvEvent
      const key = wordOf(item.key)
      const version = { index, value: type === 'put' ? wordOf(item.value) : null }
      const versions = this.#versions.get(key)
      if (versions === undefined) this.#versions.set(key, [version])
      else versions.push(version)
    }
  }
}
