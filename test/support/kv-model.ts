/**
 * What the key-value machine does, told a second time and as simply as possible: a Map of items, a
 * Map of leases and a list of all events ever. It shares the codec of operations with the machine,
 * and nothing else.
 */

import type { Unlogged } from '../../node/state/log-clock.ts'
import { orNull } from '../../protocol/bytes.ts'
import { decodeEtcdRequest } from '../../protocol/etcd/requests.ts'
import {
  type ClaimOperation,
  type ClaimRequest,
  type ClaimStatus,
  type Comparison,
  type Condition,
  decodeKvOperation,
  decodeLeaseResult,
  decodeMultiKeyOperation,
  ETCD_CODE,
  encodeClaimResult,
  encodeKvGot,
  encodeKvList,
  encodeKvResult,
  encodeLeaseResult,
  encodeRangeDeleteResult,
  encodeTransactionResult,
  hasMultiKeyCode,
  type ItemQuery,
  type KeyRange,
  type KvEvent,
  type KvItem,
  type KvOperation,
  type KvResult,
  type LeaseOperation,
  MALFORMED_RESULT,
  type QueuePage,
  type QueuesQuery,
  type ResultRefusal,
  type Transaction,
  type TransactionStep,
} from '../../protocol/protocol.ts'
import {
  contentOf,
  DENIED,
  decodeUserChange,
  ENVELOPE_CODE,
  principalIn,
  USER_CHANGE_CODE,
} from '../../protocol/users.ts'
import { EtcdModel } from './etcd-model.ts'
import { UsersModel } from './users-model.ts'

const NOTHING = new Uint8Array(0)
/** The lease of a key with `ttlMs` is this plus its deadline. */
const SHARED = 9e15

/** Bytes as text, one character for each, so that texts compare as the bytes do. */
export function wordOf(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('latin1')
}

function bytesOf(word: string): Uint8Array {
  return Uint8Array.from(Buffer.from(word, 'latin1'))
}

interface ModelLease {
  readonly ttlMs: number
  endsMs: number
  isExtended?: boolean
  isKept?: boolean
}

export class KvModel {
  readonly items: Map<string, KvItem>
  readonly leases: Map<number, ModelLease>
  readonly events: KvEvent[]
  revision = 0
  timeMs = 0
  /** The feature level in force. */
  level = 1
  readonly etcd: EtcdModel
  readonly users: UsersModel
  lastLease = 0
  /** The history has all events from here on. */
  firstRevision = 1
  #historyBytesMax = 16 * 1024 * 1024
  /** The sizes of the history's blocks, which it forgets whole. */
  #blocks: { readonly bytes: number; readonly lastRevision: number }[] = []

  constructor(from?: KvModel) {
    this.items = new Map(from?.items)
    this.leases = new Map([...(from?.leases ?? [])].map(([id, lease]) => [id, { ...lease }]))
    this.events = [...(from?.events ?? [])]
    this.etcd = new EtcdModel(this, from?.etcd)
    this.users = new UsersModel(from?.users)
    if (from === undefined) return
    this.firstRevision = from.firstRevision
    this.#historyBytesMax = from.#historyBytesMax
    this.#blocks = [...from.#blocks]
    this.revision = from.revision
    this.timeMs = from.timeMs
    this.level = from.level
    this.lastLease = from.lastLease
  }

  /** Returns the encoded answer. */
  apply(operation: Uint8Array): Uint8Array {
    try {
      const change =
        operation[0] === USER_CHANGE_CODE && this.level >= 3 && decodeUserChange(operation)
      if (change) return this.users.apply(change, this.revision)
      if (operation[0] === ENVELOPE_CODE && this.level >= 3) {
        const content = orNull(() => decodeKvOperation(contentOf(operation)))
        return content && this.users.allows(principalIn(operation), wordOf(content.key))
          ? this.#one(content)
          : Uint8Array.of(DENIED)
      }
      if (operation[0] === ETCD_CODE && this.level >= 2)
        return this.etcd.apply(decodeEtcdRequest(operation))
      if (!hasMultiKeyCode(operation)) return this.#one(decodeKvOperation(operation))
      const wide = decodeMultiKeyOperation(operation)
      if (wide.type === 'deleteRange') return this.#deleteRange(wide, this.revision + 1)
      if (wide.type === 'claim') return this.#claim(wide)
      return wide.type === 'transaction' ? this.#transact(wide) : this.#lease(wide)
    } catch {
      return MALFORMED_RESULT
    }
  }

  /** Log time is `timeMs` now. */
  advance(timeMs: number): void {
    this.timeMs = timeMs
    for (const [id, { endsMs }] of [...this.leases].sort(([a], [b]) => a - b))
      if (endsMs <= timeMs) this.end(id)
    const shared = [...this.items.values()].map(({ lease }) => lease).filter((id) => id > SHARED)
    for (const id of shared.sort((a, b) => a - b)) if (id - SHARED <= timeMs) this.end(id)
  }

  /** A time entry brings the renewals that had no entry. */
  renewLeases(timeMs: number, { renewals, completeMs }: Unlogged): void {
    for (const [id, lease] of this.leases) {
      if (!lease.isKept) continue
      const spanMs = lease.ttlMs + 100
      for (const { ageMs } of renewals.filter((one) => one.lease === id))
        lease.endsMs = Math.max(lease.endsMs, timeMs - ageMs + spanMs)
      if (completeMs === null || lease.endsMs - spanMs < this.timeMs - 60_000) continue
      const endsMs = timeMs - completeMs + spanMs
      if (endsMs > lease.endsMs) Object.assign(lease, { endsMs, isKept: false })
    }
  }

  /** An outage has ended at `timeMs`. */
  extendLeases(timeMs: number, outageMs: number): void {
    for (const lease of this.leases.values()) {
      if (lease.isExtended || lease.endsMs - timeMs >= 2 * outageMs) continue
      Object.assign(lease, { endsMs: timeMs + lease.ttlMs + 100, isExtended: true })
    }
  }

  /**
   * Whether the replicated history has dropped a change of one of these keys from this revision on.
   */
  hasLost(isWanted: (key: Uint8Array) => boolean, from: number): boolean {
    return this.events.some(
      ({ item }) =>
        item.revision >= from && item.revision < this.firstRevision && isWanted(item.key),
    )
  }

  limitHistory(bytesMax: number): void {
    this.#historyBytesMax = bytesMax
    let bytes = this.#blocks.reduce((sum, block) => sum + block.bytes, 0)
    while (bytes > bytesMax && this.#blocks.length > 1) {
      const [oldest] = this.#blocks.splice(0, 1)
      bytes -= oldest?.bytes ?? 0
      this.firstRevision = (oldest?.lastRevision ?? 0) + 1
    }
  }

  isClaim(item: KvItem | undefined): boolean {
    return isClaim(item)
  }

  change(word: string, item: KvItem | null, revision: number): void {
    if (item === null) return this.#delete(word, revision)
    this.#changed({ type: 'put', item, previous: this.items.get(word) ?? null })
    this.items.set(word, item)
  }

  answer(query: ItemQuery): Uint8Array {
    if (query.type === 'get') return encodeKvGot(this.items.get(wordOf(query.key)) ?? null)
    const { prefix, after, limit, keysOnly } = query
    const found = this.#sorted().filter(({ key }) => {
      const word = wordOf(key)
      return word.startsWith(wordOf(prefix)) && (after === null || word > wordOf(after))
    })
    const items = found.slice(0, limit)
    return encodeKvList({
      items: keysOnly ? items.map((item) => ({ ...item, value: NOTHING })) : items,
      more: found.length > limit,
    })
  }

  /** The oldest first. */
  claimsIn(queue: string): KvItem[] {
    return [...this.items.values()]
      .filter((item) => isClaim(item) && wordOf(item.key).startsWith(queue))
      .sort((a, b) => a.createRevision - b.createRevision || a.lease - b.lease)
  }

  claimStatusOf({ queue, lease, token, places }: ClaimRequest): ClaimStatus {
    if (this.revision < token) return 'waiting'
    const claims = this.claimsIn(wordOf(queue))
    const at = claims.findIndex((one) => one.lease === lease && one.createRevision === token)
    return at < 0 ? 'gone' : at < places ? 'held' : 'waiting'
  }

  queues({ prefix, after, limit }: QueuesQuery): QueuePage {
    const all = this.claimsIn(wordOf(prefix)).map(({ key }) => wordOf(key).replace(/\d+$/, ''))
    const names = [...new Set(all)]
      .sort()
      .filter((name) => name.startsWith(wordOf(prefix)) && (after === null || name > wordOf(after)))
    const queues = []
    let total = 0
    for (const name of names) {
      const claims = this.claimsIn(name)
      total += claims.length
      if (queues.length > 0 && total > limit) return { queues, more: true }
      queues.push({ queue: bytesOf(name), count: claims.length, claims: claims.slice(0, limit) })
    }
    return { queues, more: false }
  }

  #isProtected(word: string): boolean {
    return this.level >= 2 && isClaim(this.items.get(word))
  }

  #claim({ queue, ttlMs, places, value }: ClaimOperation): Uint8Array {
    const { lease } = decodeLeaseResult(this.#lease({ type: 'grantLease', ttlMs }))
    const word = wordOf(queue) + lease
    if (this.items.has(word)) {
      this.end(lease)
      return encodeClaimResult({ refused: 'no-lease', lease, token: 0, isHeld: false })
    }
    const put = {
      type: 'put',
      key: bytesOf(word),
      value,
      lease,
      condition: { type: 'none' },
    } as const
    const { revision: token } = this.#write(put, this.revision + 1)
    return encodeClaimResult({
      lease,
      token,
      isHeld: this.claimStatusOf({ queue, lease, token, places }) === 'held',
    })
  }

  #sorted(): KvItem[] {
    return [...this.items].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, item]) => item)
  }

  #one(operation: KvOperation): Uint8Array {
    const present = this.items.get(wordOf(operation.key))
    const unchanged = { revision: present?.revision ?? 0, existed: present !== undefined }
    if (!holds(operation.condition, present))
      return encodeKvResult({ succeeded: false, ...unchanged })
    const refused = this.#refusal(operation)
    if (refused !== null) return encodeKvResult({ succeeded: false, ...unchanged, refused })
    return encodeKvResult(this.#write(operation, this.revision + 1))
  }

  #refusal(step: TransactionStep): ResultRefusal | null {
    const value = 'key' in step ? wordOf(this.items.get(wordOf(step.key))?.value ?? NOTHING) : ''
    if ('condition' in step && this.#isProtected(wordOf(step.key))) return 'claimed'
    switch (step.type) {
      case 'put': {
        if (step.lease === undefined || this.leases.has(step.lease)) return null
        return [...this.items.values()].some(({ lease }) => lease === step.lease)
          ? null
          : 'no-lease'
      }
      case 'append':
        return value.length + step.value.length > 65_536 ? 'too-long' : null
      case 'increment': {
        const isCounter = value === '' || String(Number(value)) === value
        const sum = Number(value) + Number(wordOf(step.value))
        return isCounter && Number.isSafeInteger(Number(value)) && Number.isSafeInteger(sum)
          ? null
          : 'not-a-number'
      }
      default:
        return null
    }
  }

  #write(operation: KvOperation, revision: number): KvResult {
    const word = wordOf(operation.key)
    const present = this.items.get(word)
    const existed = present !== undefined
    if (operation.type === 'delete') {
      this.#delete(word, revision)
      return { succeeded: true, revision: existed ? revision : 0, existed }
    }
    const before = wordOf(present?.value ?? NOTHING)
    const given = wordOf(operation.value)
    const values = {
      put: () => given,
      append: () => before + given,
      increment: () => String(Number(before) + Number(given)),
    }
    const value = values[operation.type]()
    const { lease = 0, mediaType = '' } = operation.type === 'put' ? operation : (present ?? {})
    const ttlMs = operation.type === 'put' ? operation.ttlMs : undefined
    let item: KvItem = {
      key: bytesOf(word),
      value: bytesOf(value),
      revision,
      createRevision: present?.createRevision ?? revision,
      version: 1 + (present?.version ?? 0),
      lease: ttlMs ? SHARED + Math.ceil((this.timeMs + ttlMs + 100) / 500) * 500 : lease,
      mediaType,
    }
    if (this.level >= 2 && isClaim(item)) item = { ...item, createRevision: revision, version: 1 }
    this.items.set(word, item)
    this.#changed({ type: 'put', item, previous: present ?? null })
    const count = operation.type === 'increment' ? { count: Number(value) } : {}
    return { succeeded: true, revision, existed, ...count }
  }

  #delete(word: string, revision: number): void {
    const previous = this.items.get(word)
    if (previous === undefined) return
    this.items.delete(word)
    const none = { value: NOTHING, createRevision: 0, version: 0, lease: 0, mediaType: '' }
    this.#changed({ type: 'delete', item: { key: previous.key, revision, ...none }, previous })
  }

  #changed(event: KvEvent): void {
    this.revision = event.item.revision
    this.events.push(event)
    const sizeOf = (item: KvItem | null): number =>
      item === null ? 0 : 41 + item.key.length + item.value.length + item.mediaType.length
    let bytes = 5 + sizeOf(event.item) + sizeOf(event.previous)
    const hasRoom = (this.#blocks.at(-1)?.bytes ?? 0) + bytes <= 60 * 1024
    if (hasRoom) bytes += this.#blocks.pop()?.bytes ?? 0
    this.#blocks.push({ bytes, lastRevision: this.revision })
    this.limitHistory(this.#historyBytesMax)
  }

  #deleteRange({ from, to }: KeyRange, revision: number): Uint8Array {
    const all = [...this.items.keys()].sort().filter((word) => !this.#isProtected(word))
    const start = wordOf(from)
    const end = to && wordOf(to)
    const isOfApps = (word: string): boolean => word >= 'functions/' && word < 'functions0'
    const skipsApps = this.level >= 8 && !(isOfApps(start) && end !== null && end <= 'functions0')
    const words = all.filter(
      (word) => word >= start && (end === null || word < end) && !(skipsApps && isOfApps(word)),
    )
    for (const word of words) this.#delete(word, revision)
    const deleted = words.length
    return encodeRangeDeleteResult({ revision: deleted === 0 ? 0 : revision, deleted, more: false })
  }

  #transact(transaction: Transaction): Uint8Array {
    const succeeded = transaction.if.every((one) => compares(one, this.items.get(wordOf(one.key))))
    const steps = succeeded ? transaction.do : transaction.else
    const revision = this.revision + 1
    const refusals = steps.map((step) => this.#refusal(step))
    const refused = refusals.find((refusal) => refusal !== null)
    if (refused != null) {
      return encodeTransactionResult({ succeeded: false, refused, revision: 0, results: [] })
    }
    const answers = steps.map((step) => {
      return step.type === 'get' || step.type === 'list' ? this.answer(step) : null
    })
    const results = steps.map((step, at) => {
      if (step.type === 'get' || step.type === 'list') return answers[at] as Uint8Array
      if (step.type === 'deleteRange') return this.#deleteRange(step, revision)
      return encodeKvResult(this.#write(step, revision))
    })
    const changed = this.revision === revision
    return encodeTransactionResult({ succeeded, revision: changed ? revision : 0, results })
  }

  #lease(operation: LeaseOperation): Uint8Array {
    if (operation.type === 'grantLease') {
      const { ttlMs } = operation
      do this.lastLease++
      while (this.leases.has(this.lastLease))
      this.leases.set(this.lastLease, { ttlMs, endsMs: this.timeMs + ttlMs + 100 })
      return encodeLeaseResult({ lease: this.lastLease, ttlMs })
    }
    const { type, lease } = operation
    const known = this.leases.get(lease)
    if (known === undefined) return encodeLeaseResult({ refused: 'no-lease', lease, ttlMs: 0 })
    if (type === 'revokeLease') {
      this.end(lease)
      return encodeLeaseResult({ lease, ttlMs: 0 })
    }
    known.endsMs = this.timeMs + known.ttlMs + 100
    known.isExtended = false
    known.isKept = this.level >= 5
    return encodeLeaseResult({ lease, ttlMs: Math.min(known.ttlMs, 0xffff_ffff) })
  }

  end(id: number): void {
    this.leases.delete(id)
    const revision = this.revision + 1
    for (const { key, lease } of this.#sorted())
      if (lease === id) this.#delete(wordOf(key), revision)
  }
}

function isClaim(item: KvItem | undefined): boolean {
  const id = /^(?:lock|election)\/[^/]*\/([1-9]\d*)$/.exec(wordOf(item?.key ?? NOTHING))?.[1]
  return id !== undefined && id === String(item?.lease) && Number(id) < SHARED
}

function holds(condition: Condition, present: KvItem | undefined): boolean {
  switch (condition.type) {
    case 'none':
      return true
    case 'absent':
      return present === undefined
    case 'exists':
      return present !== undefined
    case 'value':
      return present !== undefined && wordOf(present.value) === wordOf(condition.value)
    case 'revision':
      return present?.revision === condition.revision
  }
}

function compares(comparison: Comparison, present: KvItem | undefined): boolean {
  const { target, relation, operand } = comparison
  if (target === 'value' && present === undefined) return false
  const [left, right] =
    target === 'value'
      ? [wordOf(present?.value ?? NOTHING), wordOf(operand)]
      : [present?.[target] ?? 0, operand]
  const relations = {
    '=': left === right,
    '!=': left !== right,
    '<': left < right,
    '>': left > right,
  }
  return relations[relation]
}
