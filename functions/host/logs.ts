/**
 * Delivers what functions print to the command `functions logs`. Each host (`raft-p2p serve`) keeps
 * the last lines in memory. A reader puts a key with a lease, and the hosts put their lines below
 * that key, encrypted. So the Raft log carries lines only while an administrator reads them.
 */

import { randomUUID } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'
import type { WatchEvent } from '../../client/node.ts'
import { linkedSignal } from '../../client/signals.ts'
import { decrypt, encrypt } from '../store/cipher.ts'
import { decodeRecordText, FUNCTIONS_PREFIX } from '../store/record.ts'
import { type Access, grantLease, keepLease } from './access.ts'

export interface LogLine {
  /** The wall-clock time of the host that logged the line, in ISO 8601 form. */
  readonly at: string
  readonly text: string
}

export interface LogBatch {
  readonly node: string
  readonly lines: readonly LogLine[]
}

interface LogRequest {
  readonly name: string
  /**
   * The reader's lease, under which the hosts put their lines. It ends with the reader, so a later
   * replay of this request yields no lines.
   */
  readonly lease: number
}

export const READERS_PREFIX = `${FUNCTIONS_PREFIX}.readers/`
/**
 * LINES_MAX and LINE_CHARS_MAX keep the lines of one put within a value of 1 MiB, whatever its
 * characters are.
 */
const LINES_MAX = 100
const LINE_CHARS_MAX = 1000
const BATCH_MS = 200

/** Buffers the functions' log lines on this host, and sends them to readers. */
export class FunctionLogs {
  /**
   * The last lines of each function, by its name. `count` is the number of all its lines so far,
   * including those no longer kept.
   */
  readonly #logs = new Map<string, { lines: LogLine[]; count: number }>()
  readonly #readers = new Map<string, AbortController>()

  add(name: string, text: string): void {
    const log = this.#logs.get(name) ?? { lines: [], count: 0 }
    this.#logs.set(name, log)
    log.lines.push({ at: new Date().toISOString(), text: text.slice(0, LINE_CHARS_MAX) })
    if (log.lines.length > LINES_MAX) log.lines.shift()
    log.count++
  }

  forget(name: string): void {
    this.#logs.delete(name)
  }

  /** Handles a watch event under READERS_PREFIX: starts or stops sending to that reader. */
  changed(event: WatchEvent, access: Access, node: string): void {
    const key = decodeRecordText(event.key)
    if (key.includes('/', READERS_PREFIX.length)) return
    this.#readers.get(key)?.abort()
    this.#readers.delete(key)
    const request = decrypt(decodeRecordText(event.value), key, access.adminToken) as
      | LogRequest
      | undefined
    if (request === undefined) return
    const reader = new AbortController()
    this.#readers.set(key, reader)
    const send = (lines: readonly LogLine[]): Promise<unknown> => {
      const location = `${key}/${node}`
      const batch = encrypt({ node, lines }, location, access.adminToken)
      return access.client.put(location, batch, { lease: request.lease })
    }
    // Ignore failures: a put fails once the reader has gone and its lease has ended.
    this.#sendAlways(request.name, send, reader.signal).catch(() => {})
  }

  dropReaders(): void {
    for (const reader of this.#readers.values()) reader.abort()
    this.#readers.clear()
  }

  /**
   * Sends the new lines every BATCH_MS. The first put is made even without lines, because the
   * reader waits for one from each host.
   */
  async #sendAlways(
    name: string,
    send: (lines: readonly LogLine[]) => Promise<unknown>,
    signal: AbortSignal,
  ): Promise<never> {
    for (let sent: number | null = null; ; await pause(BATCH_MS, null, { signal })) {
      const { lines = [], count = 0 } = this.#logs.get(name) ?? {}
      if (count === sent) continue
      const fresh = sent === null || count < sent ? lines.length : count - sent
      const batch = lines.slice(-fresh)
      const [first] = batch
      if (first !== undefined && fresh > batch.length) {
        batch.unshift({ at: first.at, text: `(${fresh - batch.length} lines are left out)` })
      }
      await send(batch).catch((error) => {
        if (!error.retriable && !error.maybeApplied) throw error
      })
      sent = count
    }
  }
}

/**
 * Yields the buffered lines of function `name` from each host, then new lines as they come. Ends
 * when the signal aborts.
 */
export async function* followLogs(
  { client, adminToken }: Access,
  name: string,
  signal: AbortSignal,
): AsyncGenerator<LogBatch> {
  const key = `${READERS_PREFIX}${randomUUID()}`
  const lease = await grantLease(client)
  const end = linkedSignal(signal)
  keepLease(client, lease, end.signal).catch(() => end.abort())
  try {
    const { revision } = await client.put(key, encrypt({ name, lease }, key, adminToken), { lease })
    for await (const event of client.watch(`${key}/`, { from: revision, signal: end.signal })) {
      const batch = decrypt(decodeRecordText(event.value), decodeRecordText(event.key), adminToken)
      if (batch !== undefined) yield batch as LogBatch
    }
  } catch (error) {
    if (!signal.aborted) throw error
  } finally {
    end.abort()
    await client.revokeLease(lease).catch(() => {})
  }
}
