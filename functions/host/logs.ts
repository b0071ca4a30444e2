/**
 * Delivers what functions print to the command `functions logs`. Each host (`raft-p2p serve`) keeps
 * the last lines on its disk. A reader puts a key with a lease, and the hosts put their lines below
 * that key, encrypted. So the Raft log carries lines only while an administrator reads them.
 */

import { randomUUID } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'
import { LogFile, type LogLine, lineOf, linesSince } from '../../base/files/log-file.ts'
import type { WatchEvent } from '../../client/node.ts'
import { linkedSignal } from '../../client/signals.ts'
import type { Access } from '../../hosting/access.ts'
import { decrypt, encrypt } from '../../hosting/cipher.ts'
import { HostLease } from '../../hosting/lease.ts'
import { FUNCTIONS_PREFIX } from '../../protocol/app-storage.ts'
import { decodeRecordText, isFunctionName } from '../store/record.ts'
import { hostsOf } from './presence.ts'

export interface LogBatch {
  readonly node: string
  readonly lines: readonly LogLine[]
  /** Whether more of the stored lines follow. */
  readonly more?: boolean
}

export interface WantedLines {
  readonly name: string
  /** The time of the first wanted line. If it is omitted, each host begins with its last lines. */
  readonly sinceMs?: number | undefined
}

interface LogRequest extends WantedLines {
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
const BATCH_MS = 200
const SILENT_MS = 10_000

interface Reader extends LogRequest {
  readonly end: AbortController
  /**
   * `fresh` has the newest lines that the reader has not got yet, and `count` is the number of all
   * such lines.
   */
  fresh: LogLine[]
  count: number
}

/** Keeps the functions' log lines on this host, and sends them to readers. */
export class FunctionLogs {
  readonly #pathOf: (name: string) => string
  readonly #files = new Map<string, LogFile>()
  readonly #readers = new Map<string, Reader>()

  constructor(pathOf: (name: string) => string) {
    this.#pathOf = pathOf
  }

  add(name: string, text: string): void {
    const line = lineOf(text)
    this.#fileOf(name).add(line)
    for (const reader of this.#readers.values()) {
      if (reader.name !== name) continue
      if (reader.fresh.push(line) > LINES_MAX) reader.fresh.shift()
      reader.count++
    }
  }

  forget(name: string): void {
    void this.#fileOf(name).remove()
  }

  flush(): Promise<unknown> {
    return Promise.all(Array.from(this.#files.values(), (file) => file.flush()))
  }

  /** Handles a watch event under READERS_PREFIX: starts or stops sending to that reader. */
  changed(event: WatchEvent, access: Access, node: string): void {
    const key = decodeRecordText(event.key)
    if (key.includes('/', READERS_PREFIX.length)) return
    this.#readers.get(key)?.end.abort()
    this.#readers.delete(key)
    const request = decrypt(decodeRecordText(event.value), key, access.adminToken) as
      | LogRequest
      | undefined
    if (request === undefined || !isFunctionName(request.name)) return
    const reader = { ...request, end: new AbortController(), fresh: [], count: 0 }
    this.#readers.set(key, reader)
    const send = async (lines: readonly LogLine[], more = false): Promise<void> => {
      const location = `${key}/${node}`
      const batch = encrypt({ node, lines, more }, location, access.adminToken)
      await access.client.put(location, batch, { lease: request.lease })
    }
    // Ignore failures: a put fails once the reader has gone and its lease has ended.
    this.#sendAlways(reader, send).catch(() => {})
  }

  dropReaders(): void {
    for (const { end } of this.#readers.values()) end.abort()
    this.#readers.clear()
  }

  #fileOf(name: string): LogFile {
    return this.#files.getOrInsertComputed(name, () => new LogFile(this.#pathOf(name)))
  }

  /**
   * Sends the stored lines, and then the new ones every BATCH_MS. The first put is made even
   * without lines, because the reader waits for one from each host.
   */
  async #sendAlways(
    reader: Reader,
    send: (lines: readonly LogLine[], more?: boolean) => Promise<void>,
  ): Promise<never> {
    const { name, sinceMs, end } = reader
    const stored = await this.#fileOf(name).read((lines) => {
      Object.assign(reader, { fresh: [], count: 0 })
      return linesSince(lines, sinceMs)
    })
    do await send(stored.splice(0, LINES_MAX), stored.length > 0)
    while (stored.length > 0)
    for (;;) {
      await pause(BATCH_MS, null, { signal: end.signal })
      const { fresh, count } = reader
      if (fresh[0] === undefined) continue
      Object.assign(reader, { fresh: [], count: 0 })
      if (count > fresh.length)
        fresh.unshift({ at: fresh[0].at, text: `(${count - fresh.length} lines are left out)` })
      await send(fresh).catch((error) => {
        if (!error.retriable && !error.maybeApplied) throw error
      })
    }
  }
}

export type NodeLine = LogLine & { readonly node: string }

/** Returns the stored lines of all hosts by time, and the hosts that were silent for `waitMs`. */
export async function storedLogs(
  access: Access,
  wanted: WantedLines,
  { waitMs = SILENT_MS, signal }: { waitMs?: number; signal?: AbortSignal | undefined } = {},
): Promise<{ readonly lines: NodeLine[]; readonly silent: string[] }> {
  const silent = new Set((await hostsOf(access)).map(({ node }) => node))
  if (silent.size === 0) return { lines: [], silent: [] }
  const all: NodeLine[] = []
  const end = linkedSignal(signal)
  const late = setTimeout(() => end.abort(), waitMs).unref()
  for await (const { node, lines, more } of followLogs(access, wanted, end.signal)) {
    all.push(...lines.map((line) => ({ node, ...line })))
    if (more) late.refresh()
    else silent.delete(node)
    if (silent.size === 0) break
  }
  return { lines: all.sort((a, b) => Date.parse(a.at) - Date.parse(b.at)), silent: [...silent] }
}

/**
 * Yields the stored lines of a function from each host, then new lines as they come. Ends
 * when the signal aborts.
 */
export async function* followLogs(
  { client, adminToken }: Access,
  wanted: WantedLines,
  signal: AbortSignal,
): AsyncGenerator<LogBatch> {
  const key = `${READERS_PREFIX}${randomUUID()}`
  const kept = await HostLease.forKeys(client)
  const lease = kept.id
  const end = linkedSignal(signal, kept.ended)
  try {
    const { revision } = await client.put(key, encrypt({ ...wanted, lease }, key, adminToken), {
      lease,
    })
    for await (const event of client.watch(`${key}/`, { from: revision, signal: end.signal })) {
      const batch = decrypt(decodeRecordText(event.value), decodeRecordText(event.key), adminToken)
      if (batch !== undefined) yield batch as LogBatch
    }
  } catch (error) {
    if (!signal.aborted) throw error
  } finally {
    end.abort()
    await kept.release()
  }
}
