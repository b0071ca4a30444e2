/**
 * Copies the cluster to a repository, as a client. A point holds the chunks while it runs, and only
 * those that the target lacks are sent. So the next run continues an interrupted one.
 */
import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { CommandError } from '../../base/command-error.ts'
import { inChunks } from '../../base/in-chunks.ts'
import { encodeJson } from '../../base/json.ts'
import { RateLimit } from '../../base/pure/rate-limit.ts'
import type { Client, NodeStatus } from '../../client/client.ts'
import { askFiles } from '../../client/file-requests.ts'
import {
  CHUNK_BYTES,
  chunksOfExtent,
  type Extent,
  encodeExtents,
  ID_DIGITS,
} from '../../objects/catalog/records.ts'
import { EARLIER_TOKENS_OPERATION, type EarlierTokens } from '../../protocol/host-ports.ts'
import { POINTS_LEVEL } from '../../protocol/points.ts'
import {
  holdPoint,
  inParallel,
  isChunkLost,
  persistently,
  readChunk,
  whileRenewing,
} from './cluster-calls.ts'
import { type Manifest, PATHS, type Repository, type StoredBackup } from './repository.ts'
import { SEAL_BYTES } from './sealing.ts'
import { StateReader } from './state-reader.ts'

export const PARALLEL_CHUNKS = 6
/** A few lost chunks must not keep the rest from being saved. More mean that members are down. */
const MISSING_MAX = 48
/** This outlasts the lease of a run whose machine has lost power. */
const LOCK_WAIT_MS = 30_000
const SNAPSHOT_MS_MAX = 600_000

export interface RunOptions {
  readonly signal: AbortSignal
  readonly bytesPerSecond?: number | undefined
  readonly tickMs?: number
  /** Shows the progress of one stage. */
  readonly stage?: <T>(
    label: string,
    total: number,
    work: (advance: (bytes: number) => void) => Promise<T>,
  ) => Promise<T>
}

/**
 * Runs `work` while no other run or prune uses the repository. A custom state machine or a full
 * state has no locks: then `isAlone` is false, and a prune leaves all chunks.
 */
export async function exclusively<T>(
  client: Client,
  repository: Repository,
  work: (signal: AbortSignal, isAlone: boolean) => Promise<T>,
): Promise<T> {
  const status = await currentStatus(client)
  repository.requireOwner(status.clusterId)
  if (status.machine !== null || status.alarms.some(({ kind }) => kind === 'quota'))
    return work(client.closed, false)
  let hasBegun = false
  const locked = ({ signal }: { signal: AbortSignal }): Promise<T> => {
    hasBegun = true
    return work(signal, true)
  }
  return client
    .lock(`raft-p2p/backup/${repository.id}`, locked, { waitMs: LOCK_WAIT_MS })
    .catch((error) => {
      if (error?.code === 'lock-lost')
        throw new CommandError(
          'unreachable',
          'the cluster has stopped answering',
          'Earlier backups are unharmed. Run the command again, and it continues',
        )
      if (hasBegun || error?.code !== 'timeout') throw error
      throw new CommandError(
        'overloaded',
        `another backup or prune is using ${repository.location}`,
        'Try again when it has ended',
      )
    })
}

export function currentStatus(client: Client): Promise<NodeStatus> {
  return persistently(async () => {
    const status = await client.status()
    if (status.leaderId === null || status.memberId === null)
      throw new CommandError(
        'no-leader',
        'a backup needs a cluster with a leader, but this node knows none',
      )
    if (status.featureLevel >= POINTS_LEVEL) return status
    throw new CommandError(
      'unsupported',
      `a backup needs feature level ${POINTS_LEVEL}, but the cluster uses ${status.featureLevel}`,
      'Upgrade all members first. Until then there is: raft-p2p snapshot save',
    )
  })
}

export class BackupRun {
  sentBytes = 0
  readonly #client: Client
  readonly #repository: Repository
  readonly #options: RunOptions
  readonly #stage: NonNullable<RunOptions['stage']>
  readonly #limit = new RateLimit()

  constructor(client: Client, repository: Repository, options: RunOptions) {
    this.#client = client
    this.#repository = repository
    this.#options = options
    this.#stage = options.stage ?? ((_label, _total, work) => work(() => {}))
  }

  /** Call it once, within `exclusively`. */
  async run(): Promise<StoredBackup> {
    const client = this.#client
    if ((await currentStatus(client)).machine !== null) return this.#copy(async () => [])
    const blob = randomBytes(ID_DIGITS / 2).toString('hex')
    const tokens = async (): Promise<readonly string[]> =>
      ((await persistently(() => client.admin(EARLIER_TOKENS_OPERATION))) as EarlierTokens).trusted
    const before = await tokens()
    await holdPoint(client, blob, 'begin')
    const taken = (): Promise<string[]> =>
      holdPoint(client, blob, 'taken').then(async () => [
        ...new Set([...before, ...(await tokens())]),
      ])
    // A point that cannot be removed expires.
    return whileRenewing(client, blob, () => this.#copy(taken)).finally(() =>
      askFiles(client, 'removePoint', { blob }).catch(() => {}),
    )
  }

  /** `taken` runs after the snapshot, and returns the manifest's tokens. */
  async #copy(taken: () => Promise<string[]>): Promise<StoredBackup> {
    const [repository, { tickMs }] = [this.#repository, this.#options]
    const id = Number((await repository.names()).at(-1)?.slice(0, 8) ?? 0) + 1
    const { name, blobs, ...state } = await persistently(() => this.#copyState(id))
    const tokens = await taken()
    await this.#send(PATHS.blobs(name), encodeExtents(blobs))
    const missing = await this.#copyChunks(blobs)
    const chunkBytes = blobs.reduce((sum, { size }) => sum + size, 0)
    const manifest: Manifest = {
      ...state,
      chunkBytes,
      missing,
      tokens,
      ...(tickMs !== undefined && { tickMs }),
    }
    await this.#send(PATHS.manifest(name), encodeJson(manifest))
    return { ...manifest, name, id }
  }

  async #copyState(
    id: number,
  ): Promise<
    Pick<StoredBackup, 'name' | 'atMs' | 'clusterId' | 'index' | 'stateBytes'> & { blobs: Extent[] }
  > {
    const [name, atMs] = [
      `${`${id}`.padStart(8, '0')}-${randomBytes(4).toString('hex')}`,
      Date.now(),
    ]
    const { clusterId, index, sizeBytes, chunks } = await this.#client.snapshot({
      timeoutMs: SNAPSHOT_MS_MAX,
      signal: this.#options.signal,
    })
    const send = (piece: number, bytes: Uint8Array): Promise<void> =>
      this.#send(PATHS.state(name, piece), bytes)
    async function* copied(advance: (bytes: number) => void): AsyncGenerator<Uint8Array> {
      let piece = 0
      try {
        for await (const bytes of inChunks(chunks, CHUNK_BYTES)) {
          await send(piece++, bytes)
          advance(bytes.length)
          yield bytes
        }
      } catch (error) {
        // A snapshot is tied to its connection, so the next node refuses to continue it.
        const { code, message } = error as CommandError
        throw code === 'not-found' || code === 'bad-request'
          ? new CommandError('unreachable', message)
          : error
      }
    }
    const blobs = await this.#stage('copying the state', sizeBytes, (advance) =>
      new StateReader(sizeBytes, () => copied(advance)).blobs(),
    )
    return { name, atMs, clusterId, index, stateBytes: sizeBytes, blobs }
  }

  /** Returns the names of the chunks of which the cluster has no copy. */
  async #copyChunks(blobs: readonly Extent[]): Promise<string[]> {
    const present = await this.#repository.target.list('chunks/')
    const wanted = blobs.flatMap((blob) =>
      chunksOfExtent(blob).filter(
        ({ name, size }) => present.get(PATHS.chunk(name)) !== size + SEAL_BYTES,
      ),
    )
    const missing: string[] = []
    const copy = async (name: string): Promise<void> => {
      const bytes = await readChunk(this.#client, name, this.#options.signal).catch(
        (error: CommandError) => {
          if (!isChunkLost(error, name) || missing.push(name) > MISSING_MAX) throw error
        },
      )
      if (bytes) await this.#send(PATHS.chunk(name), bytes)
    }
    await this.#stage(
      'copying files',
      wanted.reduce((sum, { size }) => sum + size, 0),
      (advance) =>
        inParallel(wanted, PARALLEL_CHUNKS, ({ name, size }) =>
          copy(name).then(() => advance(size)),
        ),
    )
    return missing
  }

  async #send(path: string, bytes: Uint8Array): Promise<void> {
    const { bytesPerSecond, signal } = this.#options
    if (bytesPerSecond !== undefined) {
      const waitMs = this.#limit.book(bytes.length, { bytesPerSecond, nowMs: performance.now() })
      await sleep(waitMs, null, { signal })
    }
    signal.throwIfAborted()
    await this.#repository.write(path, bytes)
    this.sentBytes += bytes.length + SEAL_BYTES
  }
}

/** Throws for a backup that was written, but lacks chunks. */
export function requireWhole({ id, missing }: StoredBackup): void {
  if (missing.length === 0) return
  throw new CommandError(
    'io',
    `backup ${id} is written, but lacks ${missing.length} of its chunks, of which the cluster has no reachable copy`,
    'List their files with: raft-p2p files check',
  )
}
