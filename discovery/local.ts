/**
 * Discovery on one machine, or between containers that share a volume: each node keeps one small
 * file in `<directory>/live`, and reads the others'. A file may be left over from a killed process,
 * so its addresses are only candidates to dial.
 */
import { constants } from 'node:fs'
import { lstat, open, readdir, unlink, utimes } from 'node:fs/promises'
import { join } from 'node:path'
import b4a from 'b4a'
import { writeWhole } from '../base/files/atomic-file.ts'
import { makeOwnedDirectory } from '../base/files/owner.ts'
import { decodeJsonObject } from '../base/json.ts'
import {
  type Endpoint,
  isHintUrl,
  isLoopback,
  isWildcard,
  LOOPBACK,
  parseEndpoint,
  reachableUrls,
  urlOf,
} from './addresses.ts'
import type { Announcement, Discovery, DiscoveryEvents } from './discovery.ts'
import { serviceNameOf } from './lan-packet.ts'
import { Pace } from './pace.ts'

const PACE = { eagerMs: 1000, quietMsMin: 10_000, quietMsMax: 60_000 }
const FILES_MAX = 256
const FILE_BYTES_MAX = 16 * 1024
const URLS_MAX = 16
const FORGET_MS = 24 * 60 * 60_000
/**
 * A running node touches its file at about this interval. The DHT endpoint in a file older than
 * ALIVE_MS is not used.
 */
const TOUCH_MS = 60_000
const ALIVE_MS = 3 * TOUCH_MS

export interface LocalOptions {
  /** The folder that all nodes of the topic on this machine share. */
  readonly directory: string
  readonly onDhtNode?: (host: string, port: number) => void
  /**
   * Returns the endpoint of this process's node in the private DHT, or null while there is none.
   */
  readonly dhtAddress?: () => Endpoint | null
}

/** What one file holds. */
export type LiveRecord = Readonly<NonNullable<ReturnType<typeof parseLiveRecord>>>

export class LocalDiscovery implements Discovery {
  readonly name = 'local'
  readonly #options: LocalOptions
  readonly #folder: string
  readonly #pace = new Pace(PACE)
  #events: DiscoveryEvents | null = null
  #service = ''
  #nodeKey = ''
  #written = ''
  #writtenMs = 0
  #loop: Promise<void> = Promise.resolve()

  constructor(options: LocalOptions) {
    this.#options = options
    this.#folder = join(options.directory, 'live')
  }

  announce(self: Announcement, events: DiscoveryEvents): void {
    this.#events = events
    this.#service = serviceNameOf(self.discoveryKey)
    this.#nodeKey = b4a.toString(self.keyPair.publicKey, 'hex')
    this.#loop = this.#run(self)
  }

  eager(wanted: boolean): void {
    this.#pace.eager(wanted)
  }

  /**
   * Writes this node's file and reads the others at once. Call it when something about this node
   * has changed.
   */
  refresh(): void {
    this.#pace.wake()
  }

  async #run(self: Announcement): Promise<void> {
    const warn = (error: unknown): void =>
      this.#events?.warning('local-failed', `${this.#folder}: ${String(error)}`)
    while (!this.#pace.closed) {
      // A failed write only causes a warning, so that a node whose disk is full still finds the
      // other nodes.
      if (self.port !== 0) await this.#write(self).catch(warn)
      await this.#read().catch(warn)
      this.#events?.swept()
      await this.#pace.wait()
    }
  }

  async #write(self: Announcement): Promise<void> {
    const path = this.#pathOf(this.#nodeKey)
    const text = encodeLiveRecord({
      service: this.#service,
      nodeKey: this.#nodeKey,
      urls: localUrls(self),
      dht: this.#options.dhtAddress?.() ?? null,
    })
    const there = await lstat(path).then(
      () => true,
      () => false,
    )
    if (there && text === this.#written) {
      if (performance.now() - this.#writtenMs < TOUCH_MS) return
      const now = new Date()
      await utimes(path, now, now)
    } else {
      makeOwnedDirectory(this.#folder)
      writeWhole(path, text)
      this.#written = text
    }
    this.#writtenMs = performance.now()
  }

  async #read(): Promise<void> {
    const all = await readdir(this.#folder).catch((error: NodeJS.ErrnoException) => {
      // No node of this topic has run here yet. A client that only looks makes no folder.
      if (error.code === 'ENOENT') return []
      throw error
    })
    const names = all.filter((name) => /^[0-9a-f]{64}\.json$/.test(name))
    for (const name of names.slice(0, FILES_MAX)) {
      if (this.#pace.closed) return
      if (name !== `${this.#nodeKey}.json`) await this.#readOne(join(this.#folder, name), name)
    }
  }

  async #readOne(path: string, name: string): Promise<void> {
    const found = await readSmallFile(path)
    if (found === null) return
    if (found.ageMs > FORGET_MS) {
      await unlink(path).catch(() => {})
      return
    }
    const record = parseLiveRecord(found.bytes)
    if (record === null || name !== `${record.nodeKey}.json`) return
    if (record.service !== this.#service) return
    const { nodeKey, urls, dht } = record
    if (dht !== null && found.ageMs < ALIVE_MS) this.#options.onDhtNode?.(dht.host, dht.port)
    for (const url of urls) this.#events?.hint({ nodeKey, url, source: 'local' })
  }

  #pathOf(nodeKey: string): string {
    return join(this.#folder, `${nodeKey}.json`)
  }

  async close(): Promise<void> {
    this.#pace.close()
    await this.#loop
    if (this.#written !== '') await unlink(this.#pathOf(this.#nodeKey)).catch(() => {})
  }
}

/**
 * The real addresses, for containers that share the volume, and loopback, which works without any
 * network.
 */
function localUrls(self: Announcement): string[] {
  const loopback =
    isWildcard(self.host) || isLoopback(self.host)
      ? [urlOf({ host: LOOPBACK, port: self.port })]
      : []
  const guessed = reachableUrls({ host: self.host, port: self.port, advertise: [] })
  const urls = [...loopback, ...self.urls, ...guessed]
  return [...new Set(urls)].filter(isHintUrl).slice(0, URLS_MAX)
}

/** Returns null when the file is missing, unreadable, too large, or not a regular file. */
async function readSmallFile(path: string): Promise<{ bytes: Uint8Array; ageMs: number } | null> {
  try {
    const handle = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW)
    try {
      const stat = await handle.stat()
      if (!stat.isFile() || stat.size > FILE_BYTES_MAX) return null
      return { bytes: await handle.readFile(), ageMs: Date.now() - stat.mtimeMs }
    } finally {
      await handle.close()
    }
  } catch {
    return null
  }
}

export function encodeLiveRecord({ service, nodeKey, urls, dht }: LiveRecord): string {
  const endpoint = dht === null ? {} : { dht: `${dht.host}:${dht.port}` }
  return `${JSON.stringify({ service, nodeKey, urls, ...endpoint })}\n`
}

/**
 * Returns null when `service`, `nodeKey` or `urls` is missing or malformed. Invalid and surplus
 * URLs are dropped.
 */
export function parseLiveRecord(bytes: Uint8Array) {
  const { service, nodeKey, urls, dht } = decodeJsonObject(bytes) ?? {}
  if (typeof service !== 'string' || typeof nodeKey !== 'string' || !Array.isArray(urls))
    return null
  if (!/^[0-9a-f]{64}$/.test(nodeKey)) return null
  const endpoint = typeof dht === 'string' ? parseEndpoint(dht) : null
  return { service, nodeKey, urls: urls.filter(isHintUrl).slice(0, URLS_MAX), dht: endpoint }
}
