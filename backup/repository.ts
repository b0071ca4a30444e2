/**
 * The files of all backups on one target (docs/internals/backups.md). A backup exists once its
 * manifest does. That is written last and removed first. Every file but a chunk has a *twin* with
 * the same content, which is read in its place if it is damaged (rule 67).
 */

import { randomBytes } from 'node:crypto'
import { CommandError } from '../base/command-error.ts'
import { inParallel } from '../base/in-parallel.ts'
import { decodeJsonObject, encodeJson } from '../base/json.ts'
import {
  type Checked,
  flag,
  hex,
  integer,
  listOf,
  objectOf,
  optional,
  text,
} from '../base/pure/shapes.ts'
import {
  CHUNK_BYTES,
  chunksOfExtent,
  decodeExtents,
  type Extent,
} from '../node/state/catalog/records.ts'
import {
  decodeIndex,
  encodeIndex,
  framed,
  PARALLEL_SEGMENTS,
  type Segment,
} from '../objects/segments/segment-index.ts'
import { CONFIG_FILE, CONFIG_FILES } from '../protocol/backup-files.ts'
import { ByteReader, ByteWriter, orNull } from '../protocol/bytes.ts'
import type { Cutting } from '../protocol/points.ts'
import type { NodeStatus } from '../protocol/status.ts'
import { DamagedFileError, damageIn, FAULTS, nullIfDamaged, readFrom } from './damage.ts'
import { SEAL_BYTES, seal, unseal } from './sealing.ts'
import { StateReader } from './state-reader.ts'
import { nullIfRefused, type Target } from './target.ts'
import { type Config, FORMAT, masterKeys, openConfig, ownerIn } from './target-config.ts'
import { type TargetAddress, targetAt } from './targets/kinds.ts'

/** The file of a segment is padded to a multiple of this, so that its size says little. */
const PADDING_BYTES = 4096
/** The listing of a large target takes about this long itself. */
const LISTING_MS_MAX = 600_000
export const MISSING_LISTED_MAX = 1000
/** The reason of the configuration that a salvage makes in place of a lost one. */
export const SALVAGED = 'salvaged'
const isManifest = objectOf({
  atMs: integer(0),
  clusterId: hex(32),
  index: integer(0),
  stateBytes: integer(1),
  /** The size of the chunks that the state names. */
  chunkBytes: integer(0),
  /** The chunks of which the cluster had no copy, or the first of them. */
  missing: listOf(text(64), MISSING_LISTED_MAX),
  /** Their number. Absent in the backups of 0.4.0, which list all. */
  missingCount: optional(integer(0)),
  /** The admin tokens that open the secrets of functions, under whichever topic. */
  tokens: listOf(text(200), 1000),
  /** The tick of the schedule that has made it. */
  tickMs: optional(integer(0)),
  /**
   * Whether its run has written each file with a twin. It is absent before 0.6.0, and false if the
   * target lacked room, in which case earlier backups may have lost twins too.
   */
  hasTwins: optional(flag),
})
export type Manifest = Checked<typeof isManifest> & { readonly isSegmented: boolean }
/** `name` is its number in eight digits, a hyphen and random digits. */
export type StoredBackup = Manifest & { readonly name: string; readonly id: number }

/** What a run has found on the target just before it wrote its manifest, with the lock held. */
export interface Listing {
  readonly files: ReadonlyMap<string, number>
  /** The names of all backups, with its own. */
  readonly names: readonly string[]
  /** The time on the monotonic clock. */
  readonly atMs: number
}

type NamedBackup = Pick<StoredBackup, 'name' | 'isSegmented'>

/** The segments of a backup's snapshot, and those of its list of blobs. */
interface BackupIndex {
  readonly cutting: Cutting
  readonly state: readonly Segment[]
  readonly blobs: readonly Segment[]
}

export const PATHS = {
  manifest: (backup: string) => `backups/${backup}`,
  state: (backup: string, piece: number) => `states/${backup}.${piece}`,
  blobs: (backup: string) => `states/${backup}.blobs`,
  index: (backup: string) => `states/${backup}.index`,
  segment: (id: string) => `segments/${id.slice(0, 2)}/${id}`,
  chunk: (name: string) => `chunks/${name.slice(0, 2)}/${name}`,
  settings: 'settings',
} as const

/**
 * Each row has the pattern of a file and the name of its twin, or the reverse. The prunes of
 * earlier versions keep and remove a twin with its backup or segment, because of these names.
 */
const TWINS: readonly (readonly [RegExp, string])[] = [
  [/^backups\/(\d{8}-[0-9a-f]+)$/, 'states/$1.manifest'],
  [/^states\/(\d{8}-[0-9a-f]+)\.manifest$/, 'backups/$1'],
  [/^(states\/\d{8}-[0-9a-f]+\.index)$/, '$1-copy'],
  [/^(states\/\d{8}-[0-9a-f]+\.index)-copy$/, '$1'],
  [/^(settings|segments\/..\/[0-9a-f]{24}|states\/\d{8}-[0-9a-f]+\.(?:\d+|blobs))$/, '$1.copy'],
  [/^(settings|segments\/..\/[0-9a-f]{24}|states\/\d{8}-[0-9a-f]+\.(?:\d+|blobs))\.copy$/, '$1'],
]

/** Returns null for a chunk, and for a file that is no part of the format. */
export function twinOf(path: string): string | null {
  const row = TWINS.find(([pattern]) => pattern.test(path))
  return row ? path.replace(...row) : null
}

/** Whether a backup is whole without this twin. Format 2 has always had the copy of an index. */
export function isSpareTwin(path: string): boolean {
  return /\.(copy|manifest)$/.test(path) && twinOf(path) !== null
}

/** Returns a file and its twin in the order in which they are written and removed. */
export function withTwin(path: string): string[] {
  const twin = twinOf(path)
  return twin === null ? [path] : [twin, path]
}

/**
 * Format 2 has another name for `stateBytes`. A prune of 0.4.0 that opened the target before its
 * format rose thus cannot read the backup, and stops.
 */
export function encodeManifest({ isSegmented, stateBytes, ...rest }: Manifest): Uint8Array {
  return encodeJson({ ...rest, [isSegmented ? 'snapshotBytes' : 'stateBytes']: stateBytes })
}

export function encodeBackupIndex({ cutting, state, blobs }: BackupIndex): Uint8Array {
  const writer = new ByteWriter()
  for (const segments of [state, blobs]) writer.bytes(encodeIndex({ cutting, segments }))
  return writer.finish()
}

/** Returns the size of a segment's content with the zeros that follow it. */
export function paddedSize({ size }: Segment): number {
  return Math.ceil((size + SEAL_BYTES) / PADDING_BYTES) * PADDING_BYTES - SEAL_BYTES
}

/** Returns the name of the backup, blob or segment to which a file belongs, or undefined. */
export function ownerOf(path: string): string | undefined {
  const patterns = [
    /^(?:states|backups)\/(\d{8}-[0-9a-f]+)(?:\.|$)/,
    /^chunks\/..\/([0-9a-f]{24})-/,
    /^segments\/..\/([0-9a-f]{24})(?:\.|$)/,
  ]
  return patterns.map((one) => one.exec(path)?.[1]).find(Boolean)
}

/** Whether a listing has the whole state of a backup, whose segments these are, at least once. */
export function hasState(
  files: ReadonlyMap<string, number>,
  { name, stateBytes, isSegmented }: NamedBackup & Pick<StoredBackup, 'stateBytes'>,
  segments: readonly Segment[],
): boolean {
  const has = (path: string, size?: number): boolean =>
    withTwin(path).some((one) =>
      size === undefined ? files.get(one) : files.get(one) === size + SEAL_BYTES,
    )
  if (isSegmented)
    return (
      has(PATHS.index(name)) && segments.every((one) => has(PATHS.segment(one.id), paddedSize(one)))
    )
  const pieces = chunksOfExtent({ blob: name, size: stateBytes })
  return has(PATHS.blobs(name)) && pieces.every(({ size }, at) => has(PATHS.state(name, at), size))
}

/** Returns the names of the backups of which a listing has an index or a part of the state. */
export function namesWithState(paths: Iterable<string>): Set<string> {
  return new Set(
    [...paths].flatMap((path) => /^states\/(\d{8}-[0-9a-f]+)\.(?!manifest)/.exec(path)?.[1] ?? []),
  )
}

/** Returns the chunks of these blobs that a listing lacks, or has with a wrong size. */
export function absentChunks(
  files: ReadonlyMap<string, number>,
  blobs: readonly Extent[],
): ReturnType<typeof chunksOfExtent> {
  return blobs.flatMap((blob) =>
    chunksOfExtent(blob).filter(
      ({ name, size }) => files.get(PATHS.chunk(name)) !== size + SEAL_BYTES,
    ),
  )
}

/** A file with a valid seal is as it was written, so content that we cannot parse is no damage. */
function newerFile(path: string): CommandError {
  return new CommandError(
    'version',
    `${path} is whole, but has a format that this version of raft-p2p does not read`,
    'Use the version that wrote it, or a later one',
  )
}

/** Neither file of a part of a backup's snapshot is whole. The other parts can be salvaged. */
export class DamagedStateError extends CommandError {
  constructor(message: string) {
    super(
      'bad-file',
      message,
      'Name another backup with --at, or restore what is intact with `backup restore --salvage`. `backup verify` on this target names all that is damaged',
    )
  }
}

/** Where the backups are, and the operator's key; null if they are not encrypted. */
export interface RepositoryAccess extends TargetAddress {
  readonly key: string | null
}

export class Repository {
  readonly location: string
  readonly target: Target
  readonly #master: Buffer | null
  readonly #masterOf: ReturnType<typeof masterKeys>
  #config: Config
  #isForPrune = false

  private constructor(
    location: string,
    target: Target,
    masterOf: ReturnType<typeof masterKeys>,
    { master, config }: { readonly master: Buffer | null; readonly config: Config },
  ) {
    this.location = location
    this.target = target
    this.#master = master
    this.#masterOf = masterOf
    this.#config = config
  }

  /**
   * With `newOwner`, a target without backups is prepared for the cluster of that id. `stop` ends
   * all requests to the target.
   */
  static async open(
    access: RepositoryAccess,
    {
      newOwner,
      stop,
    }: { readonly newOwner?: string; readonly stop?: AbortSignal | undefined } = {},
  ): Promise<Repository> {
    const { location, key } = access
    const target = await targetAt(access, stop)
    const masterOf = masterKeys(key)
    const opened = await openConfig(location, target, masterOf)
    if (opened !== null) return new Repository(location, target, masterOf, opened)
    await requireUnused(location, target, newOwner !== undefined)
    const salt = randomBytes(16).toString('hex')
    const repository = new Repository(location, target, masterOf, {
      config: { format: FORMAT.first, isEncrypted: key !== null, salt, owner: '' },
      master: masterOf && (await masterOf(salt)),
    })
    await repository.giveTo(newOwner ?? '')
    return repository
  }

  /** It is the same under every name of the target. */
  get id(): string {
    return this.#config.salt.slice(0, 12)
  }

  /** The id of the only cluster that may add and prune backups. */
  get owner(): string | undefined {
    return ownerIn(this.#config, this.#master)
  }

  /** Returns the file of the configuration that is missing or damaged, or null. */
  async damagedConfig(): Promise<string | null> {
    return (await openConfig(this.location, this.target, this.#masterOf))?.differing ?? null
  }

  /** It reads the configuration anew, so that it never takes back a take-over. */
  async mendConfig(): Promise<void> {
    const opened = await openConfig(this.location, this.target, this.#masterOf)
    if (opened?.differing) await this.target.write(opened.differing, [opened.bytes])
  }

  async giveTo(clusterId: string): Promise<void> {
    this.#config = {
      ...this.#config,
      owner: Buffer.concat(seal(this.#master, CONFIG_FILE, Buffer.from(clusterId))).toString(
        'base64',
      ),
    }
    for (const path of CONFIG_FILES) await this.target.write(path, [encodeJson(this.#config)])
  }

  /**
   * Raises the format, after which 0.4.0 refuses the target. Returns false if the target does not
   * let its configuration be replaced.
   */
  async allowSegments(): Promise<boolean> {
    if (!this.allowsSegments) await this.#setFormat(FORMAT.segmented).catch(nullIfRefused)
    return this.allowsSegments
  }

  get allowsSegments(): boolean {
    return this.#config.format >= FORMAT.segmented
  }

  /** Lets 0.4.0 open the target again. Its prune stops at a backup with segments. */
  async downgrade(): Promise<void> {
    if (this.allowsSegments) await this.#setFormat(FORMAT.first)
  }

  async #setFormat(format: number): Promise<void> {
    const config = { ...this.#config, format }
    for (const path of CONFIG_FILES.toReversed())
      await this.target.write(path, [encodeJson(config)])
    this.#config = config
  }

  requireOwner({ clusterId, isDrill }: Pick<NodeStatus, 'clusterId' | 'isDrill'>): void {
    if (this.owner === clusterId) return
    throw new CommandError(
      'wrong-cluster',
      `${this.location} has the backups of cluster ${this.owner}, but this is cluster ${clusterId}`,
      isDrill
        ? 'This copy is a drill, and leaves that target alone'
        : 'Choose another target. Only if that cluster is gone for good, as after a restore, add --take-over to backup init or backup schedule',
    )
  }

  write(path: string, content: Uint8Array): Promise<void> {
    return this.target.write(path, seal(this.#master, path, content))
  }

  /**
   * Returns a view in which an unreadable file is an error of the target, and no damage. It may be
   * intact, so nothing must be deleted because of it.
   */
  forPrune(): Repository {
    const opened = { master: this.#master, config: this.#config }
    const view = new Repository(this.location, this.target, this.#masterOf, opened)
    view.#isForPrune = true
    return view
  }

  /** Like `readOne`, but it throws only if the file's twin is damaged too. */
  async read(path: string): Promise<Buffer> {
    let worst: DamagedFileError | undefined
    for (const one of withTwin(path).reverse()) {
      const found = await this.readOne(one).catch(damageIn)
      if (!(found instanceof DamagedFileError)) return found as Buffer
      if (!worst || FAULTS.indexOf(found.fault) > FAULTS.indexOf(worst.fault)) worst = found
    }
    if (this.#isForPrune && worst?.fault === 'unreadable')
      throw new CommandError('io', worst.message)
    throw worst
  }

  /** Throws DamagedFileError if the file is at fault, and the target's error otherwise. */
  async readOne(path: string): Promise<Buffer> {
    const file = await readFrom(this.target, path)
    const content = file && unseal(this.#master, path, file)
    if (content === null) throw new DamagedFileError(path, file === null ? 'missing' : 'damaged')
    return content
  }

  /** Reads one file, and returns what is wrong with it, or null. */
  damageOf(path: string): Promise<DamagedFileError | null> {
    return this.readOne(path).then(() => null, damageIn) as Promise<DamagedFileError | null>
  }

  /** Returns null if the chunk is damaged. */
  chunkOrNull(name: string): Promise<Buffer | null> {
    return this.read(PATHS.chunk(name)).catch(nullIfDamaged)
  }

  /**
   * Returns the names of the backups, the oldest first. The twin of a manifest counts only beside a
   * state, because its write may have been delayed until a prune had removed the rest.
   */
  async names(): Promise<string[]> {
    const first = await this.target.list('backups/')
    const states = await this.target.list('states/')
    const names = [...first.keys()].flatMap((path) => (twinOf(path) && ownerOf(path)) || [])
    const others = [...namesWithState(states.keys())].filter((name) =>
      states.has(`${twinOf(PATHS.manifest(name))}`),
    )
    return [...new Set([...names, ...others])].sort()
  }

  async backup(name: string): Promise<StoredBackup> {
    const { snapshotBytes, ...rest } = {
      ...decodeJsonObject(await this.read(PATHS.manifest(name))),
    }
    const manifest = { stateBytes: snapshotBytes, ...rest }
    if (!isManifest(manifest)) throw newerFile(PATHS.manifest(name))
    return {
      ...manifest,
      isSegmented: snapshotBytes !== undefined,
      name,
      id: Number(name.slice(0, 8)),
    }
  }

  /** Returns the backups whose manifests are not damaged, the oldest first. */
  async backups(names: readonly string[]): Promise<StoredBackup[]> {
    const all: (StoredBackup | null)[] = []
    for (const name of names) all.push(await this.backup(name).catch(nullIfDamaged))
    return all.filter((one) => one !== null)
  }

  /** Returns the size of each file of a backup, by its path. */
  async files(): Promise<Map<string, number>> {
    const files = await this.target.list('chunks/')
    for (const folder of ['segments/', 'states/', 'backups/'])
      for (const [path, size] of await this.target.list(folder)) files.set(path, size)
    return files
  }

  /**
   * Like `files`, but it takes the chunks and segments from a run's listing while that can stand in
   * for a new one: it is recent, and no backup has come or gone since. A prune may still have
   * removed leftovers meanwhile.
   */
  async filesAfter(listing: Listing | undefined): Promise<Map<string, number>> {
    if (listing === undefined || performance.now() - listing.atMs > LISTING_MS_MAX)
      return this.files()
    const files = new Map([...listing.files].filter(([path]) => /^(chunks|segments)\//.test(path)))
    for (const folder of ['states/', 'backups/'])
      for (const [path, size] of await this.target.list(folder)) files.set(path, size)
    return `${await this.names()}` === `${listing.names}` ? files : this.files()
  }

  /** The backup must be of format 2. */
  async indexOf({ name }: NamedBackup): Promise<BackupIndex> {
    const path = PATHS.index(name)
    const reader = new ByteReader(await this.read(path))
    const [state, blobs] = [0, 1].map(() => orNull(() => decodeIndex(reader.bytes())))
    if (!state || !blobs || reader.remaining > 0) throw newerFile(path)
    return { cutting: state.cutting, state: state.segments, blobs: blobs.segments }
  }

  async segmentsOf(backup: NamedBackup): Promise<Segment[]> {
    if (!backup.isSegmented) return []
    const { state, blobs } = await this.indexOf(backup)
    return [...state, ...blobs]
  }

  /**
   * Successive backups share most of their list. `known` has the segments that the last call has
   * read, and gets those of this one.
   */
  async blobsOf(backup: NamedBackup, known = new Map<string, Uint8Array>()): Promise<Extent[]> {
    if (!backup.isSegmented) return decodeExtents(await this.read(PATHS.blobs(backup.name)))
    const { blobs } = await this.indexOf(backup)
    const ids = new Set(blobs.map(({ id }) => id))
    for (const id of known.keys()) if (!ids.has(id)) known.delete(id)
    await inParallel(ids, PARALLEL_SEGMENTS, async (id) => {
      if (!known.has(id)) known.set(id, await this.#readPart(PATHS.segment(id)))
    })
    const parts = blobs.map((one) => framed(one, known.get(one.id) as Uint8Array))
    return decodeExtents(Buffer.concat(parts))
  }

  async *snapshotOf(backup: StoredBackup): AsyncGenerator<Uint8Array> {
    if (backup.isSegmented) return yield* this.#assembled((await this.indexOf(backup)).state)
    for (let at = 0; at * CHUNK_BYTES < backup.stateBytes; at++)
      yield await this.#readPart(PATHS.state(backup.name, at))
  }

  #readPart(path: string): Promise<Buffer> {
    return this.read(path).catch((error: CommandError) => {
      throw error.code === 'bad-file' ? new DamagedStateError(error.message) : error
    })
  }

  async *#assembled(segments: readonly Segment[]): AsyncGenerator<Uint8Array> {
    const ahead: Promise<Uint8Array>[] = []
    for (const segment of segments) {
      const bytes = this.#readPart(PATHS.segment(segment.id)).then((content) =>
        framed(segment, content),
      )
      // A failure counts only when its turn comes, because the reader may stop before.
      bytes.catch(() => {})
      if (ahead.push(bytes) === PARALLEL_SEGMENTS) yield await (ahead.shift() as typeof bytes)
    }
    for (const bytes of ahead) yield await bytes
  }

  stateOf(backup: StoredBackup): StateReader {
    return new StateReader(backup.stateBytes, () => this.snapshotOf(backup))
  }
}

export async function requireUnused(
  location: string,
  target: Target,
  mayCreate: boolean,
): Promise<void> {
  if (!mayCreate)
    throw new CommandError(
      'not-found',
      `${location} has no ${CONFIG_FILE}, so it is not mounted, or is no target of backups yet`,
      'Mount its disk, or correct the path. Only a target that never had backups needs `backup init`',
    )
  for (const folder of ['backups/', 'states/', 'segments/', 'chunks/']) {
    if ((await target.list(folder)).size > 0)
      throw new CommandError(
        'not-empty',
        `a new target must have no ${folder}, but ${location} has`,
        'Choose an empty folder or prefix',
      )
  }
}
