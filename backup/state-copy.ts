/**
 * Copies the cluster's state, and the list of the blobs that it names, to a repository.
 *
 * In *format 1* a backup has a whole snapshot of its own. In *format 2* the snapshot is cut into
 * segments, which backups share. A target stores each file but a chunk twice, as a first and a
 * *second copy* (repository.ts).
 */
import { randomBytes } from 'node:crypto'
import { setMaxListeners } from 'node:events'
import { CommandError } from '../base/command-error.ts'
import { inChunks } from '../base/in-chunks.ts'
import { inParallel } from '../base/in-parallel.ts'
import { SLOW } from '../client/admin/cluster-calls.ts'
import type { Client } from '../client/client.ts'
import { askFiles } from '../client/file-requests.ts'
import { FEATURE_LEVEL } from '../node/members/feature-level.ts'
import { CHUNK_BYTES, type Extent, encodeExtents } from '../node/state/catalog/records.ts'
import { cutSegments } from '../objects/segments/cutter.ts'
import {
  decodeIndex,
  framed,
  framedSize,
  PARALLEL_SEGMENTS,
  type Segment,
} from '../objects/segments/segment-index.ts'
import { ID_DIGITS } from '../protocol/object-names.ts'
import type { Cutting } from '../protocol/points.ts'
import { nullIfDamaged } from './damage.ts'
import {
  copiesOf,
  encodeBackupIndex,
  PATHS,
  paddedSize,
  type Repository,
  type StoredBackup,
} from './repository.ts'
import { StateReader } from './state-reader.ts'
import { nullIfRefused } from './target.ts'

const SNAPSHOT_MS_MAX = 600_000
/**
 * Unless `readsAll` is set, a run reads back about `bytes` of the shared segments, but at least a
 * thirtieth of them.
 */
const SHARE = { bytes: 32 * 2 ** 20, runsMax: 30 }
const LABEL = 'copying the state'

/** Shows the progress of one stage of a run. */
export type Stage = <T>(
  label: string,
  total: number | null,
  work: (advance: (bytes: number) => void) => Promise<T>,
) => Promise<T>

export interface Copying {
  readonly client: Client
  readonly repository: Repository
  /** The name of the new backup. */
  readonly name: string
  readonly signal: AbortSignal
  readonly stage: Stage
  /** Whether every segment that is shared with the previous backup is read back. */
  readonly readsAll: boolean
  /** Waits until the rate allows so many bytes. `send` does that by itself. */
  readonly pace: (bytes: number) => Promise<void>
  /** Writes both copies of a file. */
  readonly send: (path: string, bytes: Uint8Array) => Promise<void>
  /** Writes only the copy at this path. */
  readonly sendOne: Copying['send']
}

/** The segments of the newest backup, by their hashes. */
type Shared = ReadonlyMap<string, { readonly id: string; readonly isRead: boolean }>

export type CopiedState = Pick<
  StoredBackup,
  'clusterId' | 'index' | 'stateBytes' | 'isSegmented'
> & {
  readonly blobs: readonly Extent[]
  readonly segments: readonly Segment[]
}

/** Opens a snapshot file of the node. After a lost connection its chunks fail as `unreachable`. */
export async function snapshotFrom(
  client: Client,
  signal: AbortSignal,
): ReturnType<Client['snapshot']> {
  const snapshot = await client.snapshot({
    timeoutMs: SNAPSHOT_MS_MAX,
    readsLevel: FEATURE_LEVEL,
    signal,
  })
  async function* chunks(): AsyncGenerator<Uint8Array> {
    try {
      yield* snapshot.chunks
    } catch (error) {
      // A snapshot is tied to its connection, so after a reconnect the node refuses to continue it.
      // Report that as a transient error, so that the caller starts over.
      const { code, message } = error as CommandError
      throw code === 'not-found' || code === 'bad-request'
        ? new CommandError('unreachable', message)
        : error
    }
  }
  return { ...snapshot, chunks: chunks() }
}

/** Writes format 1, from a snapshot file of the node. */
export async function copyWhole({
  client,
  name,
  signal,
  stage,
  send,
}: Copying): Promise<CopiedState> {
  const { clusterId, index, sizeBytes, chunks } = await snapshotFrom(client, signal)
  async function* copied(advance: (bytes: number) => void): AsyncGenerator<Uint8Array> {
    let piece = 0
    for await (const bytes of inChunks(chunks, CHUNK_BYTES)) {
      await send(PATHS.state(name, piece++), bytes)
      advance(bytes.length)
      yield bytes
    }
  }
  const blobs = await stage(LABEL, sizeBytes, (advance) =>
    new StateReader(sizeBytes, () => copied(advance)).blobs(),
  )
  await send(PATHS.blobs(name), encodeExtents(blobs))
  return { clusterId, index, stateBytes: sizeBytes, isSegmented: false, blobs, segments: [] }
}

/** Writes format 2, and shares the unchanged segments of the newest backup. */
export async function copyChanged(
  copying: Copying,
  newest: StoredBackup | undefined,
): Promise<CopiedState> {
  const { client, repository, name, signal, stage, send } = copying
  const base = newest?.isSegmented ? await repository.indexOf(newest).catch(nullIfDamaged) : null
  const known = sharedOf(copying, base ? [...base.state, ...base.blobs] : [])
  // Turn off the listener limit, because each request in flight listens to the signal.
  setMaxListeners(0, signal)
  const options = { ...SLOW, signal }
  const wanted = { cutting: base?.cutting, readsLevel: FEATURE_LEVEL }
  const { head } = await askFiles(client, 'openState', wanted, options)
  if (head === null) return copyWhole(copying)
  const { clusterId, index, cutting } = head
  const state: Segment[] = []
  async function* snapshot(advance: (bytes: number) => void): AsyncGenerator<Uint8Array> {
    for (;;) {
      const { segments } = decodeIndex((await askFiles(client, 'nextSegments', {}, options)).body)
      if (segments.length === 0) return
      const stored = await storeSegments(
        copying,
        known,
        segments,
        async ({ id }) => (await askFiles(client, 'readSegment', { segment: id }, options)).body,
      )
      for (const [segment, content] of stored) {
        state.push(segment)
        advance(segment.size)
        yield framed(segment, content)
      }
    }
  }
  // The reader also verifies that the old and the new segments add up to the snapshot.
  const blobs = await stage(LABEL, null, (advance) =>
    new StateReader(Number.POSITIVE_INFINITY, () => snapshot(advance)).blobs(),
  )
  const listed = await storeList(copying, known, blobs, cutting)
  await send(PATHS.index(name), encodeBackupIndex({ cutting, state, blobs: listed }))
  const segments = [...state, ...listed]
  return { clusterId, index, stateBytes: framedSize(state), isSegmented: true, blobs, segments }
}

/**
 * Chooses which shared segments this run reads back. The choice rotates with the backup's id, so
 * that each segment is read once every few runs.
 */
function sharedOf({ name, readsAll }: Copying, segments: readonly Segment[]): Shared {
  const bytes = segments.reduce((sum, { size }) => sum + 2 * size, 0)
  const runs = readsAll ? 1 : Math.min(SHARE.runsMax, Math.ceil(bytes / SHARE.bytes))
  const isRead = (id: string): boolean =>
    (Number.parseInt(id.slice(-6), 16) + Number.parseInt(name, 10)) % runs === 0
  return new Map(segments.map(({ hash, id }) => [hash, { id, isRead: isRead(id) }]))
}

async function storeList(
  copying: Copying,
  known: Shared,
  blobs: readonly Extent[],
  cutting: Cutting,
): Promise<Segment[]> {
  const segments: Segment[] = []
  for await (const batch of cutSegments([{ content: encodeExtents(blobs) }], cutting)) {
    const named = batch.map((one) => ({ ...one, id: randomBytes(ID_DIGITS / 2).toString('hex') }))
    const stored = await storeSegments(copying, known, named, async ({ content }) => content)
    segments.push(...stored.map(([segment]) => segment))
  }
  return segments
}

/**
 * Stores the segments, and returns each with its id on the target and its content. For a shared
 * segment with `isRead`, both copies are read back, because damage would ruin every backup that
 * shares it. A damaged copy is rewritten, which repairs the earlier backups too.
 */
async function storeSegments<Offered extends Segment>(
  { repository, pace, send, sendOne }: Copying,
  known: Shared,
  batch: readonly Offered[],
  contentOf: (segment: Offered) => Promise<Uint8Array>,
): Promise<[Segment, Uint8Array][]> {
  const store = async (segment: Offered): Promise<[id: string, content: Uint8Array]> => {
    const { id: old, isRead } = known.get(segment.hash) ?? {}
    const bad: string[] = []
    let content: Uint8Array | null = null
    for (const path of old !== undefined && isRead ? copiesOf(PATHS.segment(old)) : []) {
      await pace(segment.size)
      const found = await repository.readOne(path).catch(nullIfDamaged)
      if (found === null) bad.push(path)
      content ??= found
    }
    content ??= Buffer.concat([await contentOf(segment)], paddedSize(segment))
    // If the target refuses to replace a damaged copy, the segment is stored under a new id.
    let isShared = true
    for (const path of bad)
      isShared &&= (await sendOne(path, content).catch(nullIfRefused)) !== null
    if (old !== undefined && isShared) return [old, content]
    await send(PATHS.segment(segment.id), content)
    return [segment.id, content]
  }
  const stored: [Segment, Uint8Array][] = []
  await inParallel(batch.entries(), PARALLEL_SEGMENTS, async ([at, segment]) => {
    const { hash, size, framing } = segment
    const [id, content] = await store(segment)
    // Copy the framing (the headers that the index stores for a segment), because a view of it
    // would keep a whole network buffer alive.
    stored[at] = [{ id, hash, size, framing: new Uint8Array(framing) }, content]
  })
  return stored
}
