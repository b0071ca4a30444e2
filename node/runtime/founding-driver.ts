/**
 * Performs the effects of the founding protocol: saves this node's *record* (its founding state,
 * such as its pledge), sends it to peers, and writes the first log. It must never send a record
 * before that record is durable. Part of the runtime: callbacks, no promises.
 */

import { decodeJson } from '../../base/json.ts'
import { plainFields, type Text } from '../../base/pure/advice.ts'
import type { AlarmKind } from '../../diagnosis/kinds.ts'
import type { StorageError } from '../../directory/storage-error.ts'
import { Founding, type FoundingDrain, type FoundingOptions } from '../founding/founding.ts'
import {
  type FoundingMessage,
  type FoundingRecord,
  isSameMessage,
  parseFoundingMessage,
} from '../founding/record.ts'
import type { Entry } from '../raft/types.ts'
import { levelOfConfiguration } from '../storage/data-level.ts'
import { type Identity, noteFeatureLevel } from '../storage/identity.ts'
import type { LogStorage, Save } from '../storage/storage.ts'
import type { Hello, Link, Transport } from '../transport/transport.ts'
import type { Alarms } from './monitors/alarms.ts'
import type { PeerBook } from './peer-book.ts'

/**
 * The content of the log at the start of a replica: what was recovered from disk, or the first save
 * of a new log.
 */
export type LogStart = Pick<Save, 'hardState' | 'entries' | 'base'>

export interface FoundingDriverParts {
  readonly identity: Identity
  readonly transport: Transport
  readonly peers: PeerBook
  readonly alarms: Alarms
  readonly options: FoundingOptions
  /** Creates an empty log, discarding whatever an unfinished attempt left. Throws StorageError. */
  readonly openLog: () => LogStorage
  readonly log: (level: 'info' | 'warn', event: string, fields?: object) => void
  readonly fatal: (code: string, message: Text) => void
  readonly wake: () => void
  /** The links have just been told that this node belongs to a cluster. */
  readonly bound: () => void
  /** This node is one of the founders of a cluster, whose first entry is durable in `storage`. */
  readonly founded: (storage: LogStorage, first: LogStart) => void
  /**
   * This node belongs to a cluster that others have founded; its log is empty and waits for what
   * the leader sends.
   */
  readonly joined: (storage: LogStorage, first: LogStart) => void
}

/** A sent or received message, with its encoding. */
interface KnownMessage {
  readonly body: Uint8Array
  readonly message: FoundingMessage
}

const ENCODER = new TextEncoder()
const NOTHING = new Uint8Array(0)

export class FoundingDriver {
  readonly #parts: FoundingDriverParts
  readonly #founding: Founding
  #first: { readonly storage: LogStorage; readonly batch: Save } | null = null
  /**
   * Caches the last message sent, and the last one received from each peer. Messages mostly repeat,
   * and parsing one is slow.
   */
  #lastSent: KnownMessage | null = null
  readonly #lastReceived = new Map<string, KnownMessage>()
  /** The kinds of the alarms that founding has raised. They end when the node is bound. */
  readonly #alarmKinds = new Set<AlarmKind>()
  #shownWaiting = ''
  /** Whether something has changed that may require logging `cluster.waiting` again. */
  #hasNews = true

  constructor(parts: FoundingDriverParts) {
    this.#parts = parts
    this.#founding = new Founding(parts.options)
  }

  get status(): Founding['status'] {
    return this.#founding.status
  }

  tick(elapsedMs: number): void {
    this.#founding.tick(elapsedMs)
  }

  discoverySwept(pendingDials: number): void {
    this.#founding.discoverySwept(pendingDials)
  }

  linkUp(nodeKey: string, hello: Hello): void {
    this.#hasNews = true
    this.#founding.linkUp(nodeKey, hello)
  }

  linkDown(nodeKey: string): void {
    this.#hasNews = true
    this.#lastReceived.delete(nodeKey)
    this.#founding.linkDown(nodeKey)
  }

  /** Notes that a linked peer has founded or joined the cluster `clusterId`. */
  belongs(nodeKey: string, clusterId: string): void {
    this.#founding.belongsTo(nodeKey, clusterId)
  }

  receive(link: Link, body: Uint8Array): void {
    const { nodeKey } = link.hello
    const before = this.#lastReceived.get(nodeKey)
    if (before !== undefined && isSameBody(before.body, body)) {
      return this.#founding.receive(nodeKey, before.message)
    }
    const message = parseFoundingMessage(decodeJson(body))
    if (message === null) {
      return this.#parts.transport.disconnect(link, 'a founding message is malformed')
    }
    this.#hasNews = true
    // The bytes are copied, because they may be a view of the transport's read buffer.
    this.#lastReceived.set(nodeKey, { body: body.slice(), message })
    this.#founding.receive(nodeKey, message)
  }

  drain(): void {
    if (this.#founding.isIdle && !this.#hasNews) return
    for (let effects = this.#founding.drain(); ; effects = this.#founding.drain()) {
      this.#perform(effects)
      if (effects.save === null) break
    }
    if (this.#hasNews && this.#parts.identity.record.clusterId === null) this.#showWaiting()
    this.#hasNews = false
  }

  #perform(effects: FoundingDrain): void {
    const { transport, peers, alarms, log, fatal } = this.#parts
    // All peers get the same message.
    const [first] = effects.send
    const body = first === undefined ? NOTHING : this.#bodyOf(first.message)
    for (const { to } of effects.send) {
      const peer = peers.identityOfKey(to)
      if (peer !== null) transport.send(peer, [{ type: 'founding', body }])
    }
    for (const { level, kind, text } of effects.notices) {
      if (level === 'alarm') {
        this.#alarmKinds.add(kind)
        alarms.raise(kind, text)
      } else log(level, `founding.${kind}`, plainFields({ text }))
    }
    if (effects.save !== null) this.#save(effects.save)
    const { outcome } = effects
    if (outcome?.type === 'found') this.#writeFirstLog(outcome.entry1)
    else if (outcome?.type === 'fatal') fatal(outcome.code, outcome.detail)
  }

  #bodyOf(message: FoundingMessage): Uint8Array {
    if (this.#lastSent === null || !isSameMessage(this.#lastSent.message, message)) {
      this.#lastSent = { message, body: ENCODER.encode(encodeMessage(message)) }
    }
    return this.#lastSent.body
  }

  /**
   * Saves the record by replacing the identity file atomically and durably. Only then may a message
   * contain it.
   */
  #save(record: NonNullable<FoundingDrain['save']>): void {
    const { identity, transport, log, founded } = this.#parts
    const clusterId = record.bound?.clusterId ?? null
    if (!this.#orFatal(() => identity.update({ founding: record, clusterId }))) return
    this.#hasNews = true
    this.#founding.recordSaved(record.seq)
    if (clusterId === null) return
    for (const kind of this.#alarmKinds) this.#parts.alarms.clear(kind)
    transport.setClusterId(clusterId)
    this.#parts.bound()
    if (record.bound?.how !== 'founded') {
      log('info', 'cluster.joined', { admitted: false })
      this.#orFatal(() => this.createJoinersLog())
      return
    }
    log('info', 'cluster.founded', { members: record.bound.foundingSet.length })
    const first = this.#first
    if (first !== null) this.#orFatal(() => founded(first.storage, first.batch))
  }

  /**
   * Creates the empty log of a joining node. This happens before the identity file records
   * `logCreated` and before anything is promised to a peer. So a crash in between repeats this
   * step, and a log that is missing later must have been lost. Throws StorageError, which at
   * startup makes the node refuse to start.
   */
  createJoinersLog(): void {
    const { identity, openLog, fatal, joined, wake } = this.#parts
    const storage = openLog()
    const batch: Save = { hardState: { term: 0, vote: null, commit: 0 }, entries: [] }
    storage.save(batch, (failure) => {
      if (failure !== null) return fatal(failure.code, failure.message)
      this.#orFatal(() => {
        identity.update({ logCreated: true })
        joined(storage, batch)
      })
      wake()
    })
  }

  /**
   * Runs `use`, and ends the process on a StorageError, since it is too late to refuse the start.
   * Returns false in that case.
   */
  #orFatal(use: () => void): boolean {
    try {
      use()
      return true
    } catch (error) {
      const { code, message } = error as Partial<StorageError>
      if (code === undefined) throw error
      this.#parts.fatal(code, message ?? '')
      return false
    }
  }

  /**
   * Rule F6: write the log first, then record the binding to the cluster, and only then send Raft
   * frames. After a crash the log is written anew.
   */
  #writeFirstLog(payload: Uint8Array): void {
    const { identity, openLog, fatal, wake } = this.#parts
    const entry: Entry = { term: 1, index: 1, kind: 'configuration', payload }
    const batch: Save = { hardState: { term: 1, vote: null, commit: 1 }, entries: [entry] }
    this.#orFatal(() => {
      noteFeatureLevel(identity, levelOfConfiguration(payload))
      const storage = openLog()
      storage.save(batch, (error) => {
        if (error !== null) return fatal(error.code, error.message)
        this.#first = { storage, batch }
        this.#founding.logWritten()
        wake()
      })
    })
  }

  #showWaiting(): void {
    const { have, need, missing } = this.#founding.status
    const shown = `${have}/${need} ${missing.join()}`
    if (shown === this.#shownWaiting) return
    this.#shownWaiting = shown
    this.#parts.log('info', 'cluster.waiting', { have, need, missing })
  }
}

/**
 * Encodes a message as JSON. The records are large and change rarely, so the JSON of each is
 * cached.
 */
function encodeMessage({ records, ...soft }: FoundingMessage): string {
  const shown = records.map(({ nodeKey, storageId, record }) => {
    const text = recordTexts.get(record) ?? JSON.stringify(record)
    recordTexts.set(record, text)
    return `{"nodeKey":"${nodeKey}","storageId":"${storageId}","record":${text}}`
  })
  return `{"records":[${shown.join()}],${JSON.stringify(soft).slice(1)}`
}

const recordTexts = new WeakMap<FoundingRecord, string>()

function isSameBody(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && Buffer.compare(a, b) === 0
}
