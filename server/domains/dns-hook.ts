/**
 * The TXT record of an ACME challenge that this machine's *hook*, the program of `--dns-hook`, has
 * set. There is one at a time: a name and its wildcard share the record's name, and many hooks
 * replace or delete all its values. The record is noted on disk first, so that it is also cleaned
 * up after a crash.
 */
import { createHash } from 'node:crypto'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { decodeJson, encodeJson } from '../../base/json.ts'
import { objectOf, text } from '../../base/pure/shapes.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { withoutWildcard } from '../../protocol/domains.ts'
import { type HookProgram, runHook, type TxtRecord } from './hook-program.ts'
import { canonicalName, haveRecord, nameServersOf } from './name-servers.ts'

/** `answer` is the key authorization of the domain's order. */
export type Challenge = Readonly<Record<'domain' | 'answer', string>>

interface DnsHookParts extends HookProgram {
  readonly directory: string
  /** Whether the committed notes have a running order with this challenge. */
  readonly isWanted: (challenge: Challenge) => boolean
}

interface Task extends Challenge {
  readonly ended: AbortController
  outcome: boolean | Error
}

const FILE = 'dns-record.json'
const POLL_MS = 2000
/** How long to wait for a record to propagate if no name server can be asked. */
const BLIND_MS = 15_000
/**
 * The pause before the same record name is used for another domain, because the CA's resolver may
 * have cached the earlier value. The ACME client lego pauses as long.
 */
const SEQUENCE_MS = 60_000
const isRecord = objectOf({ name: text(300), value: text(64) })

export class DnsHook {
  readonly #parts: DnsHookParts
  readonly #file: string
  readonly #closed = new AbortController()
  /** By the name of a record: for which domain it was set last, and when. */
  readonly #used = new Map<string, { readonly domain: string; readonly atMs: number }>()
  #task: Task | null = null
  /** All runs of the hook queue here. */
  #queue: Promise<void> = Promise.resolve()
  #hasTicked = false

  constructor(parts: DnsHookParts) {
    this.#parts = parts
    this.#file = join(parts.directory, FILE)
  }

  /** Begins to set the record, and returns whether it is there yet. A failure is thrown once. */
  poll(challenge: Challenge): boolean {
    const { outcome } =
      this.#task?.answer === challenge.answer ? this.#task : this.#begin(challenge)
    if (typeof outcome === 'boolean') return outcome
    this.#task = null
    throw outcome
  }

  tick(): void {
    if (this.#task === null ? !this.#hasTicked : !this.#parts.isWanted(this.#task)) this.#end()
    this.#hasTicked = true
  }

  close(): void {
    this.#task?.ended.abort()
    this.#closed.abort()
  }

  #begin(challenge: Challenge): Task {
    this.#closed.signal.throwIfAborted()
    this.#end()
    const task: Task = { ...challenge, ended: new AbortController(), outcome: false }
    this.#task = task
    this.#queue = this.#queue.then(async () => {
      task.outcome = await this.#present(task).then(
        () => true,
        (error: Error) => this.#cleanUp().then(() => error),
      )
    })
    return task
  }

  #end(): void {
    this.#task?.ended.abort()
    this.#task = null
    this.#queue = this.#queue.then(() => this.#cleanUp())
  }

  async #present({ domain, answer, ended: { signal } }: Task): Promise<void> {
    const name = await canonicalName(`_acme-challenge.${withoutWildcard(domain)}.`)
    const record = { name, value: createHash('sha256').update(answer).digest('base64url') }
    signal.throwIfAborted()
    nodeDisk.replace(this.#file, encodeJson(record))
    await runHook(this.#parts, 'present', record, signal)
    await this.#untilSpread(record, signal)
    const last = this.#used.get(name)
    if (last !== undefined && last.domain !== domain) {
      const endMs = last.atMs + Math.min(SEQUENCE_MS, this.#parts.timeoutMs)
      await pause(Math.max(0, endMs - performance.now()), null, { signal })
    }
    this.#used.set(name, { domain, atMs: performance.now() })
  }

  /**
   * Waits until the name servers have the record. Not seeing it is no failure, because with split
   * DNS the CA asks other servers.
   */
  async #untilSpread({ name, value }: TxtRecord, signal: AbortSignal): Promise<void> {
    const { timeoutMs, log } = this.#parts
    const startMs = performance.now()
    const servers = await nameServersOf(name)
    let limitMs = Math.min(BLIND_MS, timeoutMs)
    do {
      await pause(POLL_MS, null, { signal })
      const isThere = await haveRecord(servers, name, value)
      if (isThere) return
      if (isThere === false) limitMs = timeoutMs
    } while (performance.now() - startMs < limitMs)
    log('warn', 'domain.record-unseen', { record: name, nameServers: servers.length })
  }

  async #cleanUp(): Promise<void> {
    try {
      const stored = nodeDisk.read(this.#file)
      const record = stored && decodeJson(stored)
      if (!isRecord(record)) return
      await runHook(this.#parts, 'cleanup', record, this.#closed.signal)
      if (!this.#closed.signal.aborted) nodeDisk.replace(this.#file, encodeJson({}))
    } catch {
      // A failed cleanup leaves the file in place, so the cleanup is repeated before the next
      // record and at the next start.
    }
  }
}
