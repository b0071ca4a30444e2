/**
 * The files of all backups on one target (docs/internals/backups.md). A backup exists once its
 * manifest does, which is written last and removed first. Every file except a chunk has a second
 * copy, which is read if the first is damaged (rule 67).
 *
 * In *format 1* a backup has a whole snapshot of its own. In *format 2* the snapshot is cut into
 * segments, which backups share.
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

/**
 * A segment's file is padded to a multiple of this, so that its size reveals little of its content.
 */
const PADDING_BYTES = 4096
/** A listing may be reused for this long, which is about what listing a large target takes. */
const LISTING_MS_MAX = 600_000
export const MISSING_LISTED_MAX = 1000
/**
 * The `reason` of the cluster configuration that salvage/salvage.ts makes up if a backup's own is
 * lost.
 */
export const SALVAGED = 'salvaged'
const isManifest = objectOf({
  atMs: integer(0),
  clusterId: hex(32),
  index: integer(0),
  stateBytes: integer(1),
  /** The size of the chunks that the state names. */
  chunkBytes: integer(0),
  /** The chunks of which the cluster had no copy, up to MISSING_LISTED_MAX. */
  missing: listOf(text(64), MISSING_LISTED_MAX),
  /** The total number of such chunks. A stored manifest that lacks it lists them all. */
  missingCount: optional(integer(0)),
  /** The admin tokens that decrypt the secrets of apps, so that a restore works under any topic. */
  tokens: listOf(text(200), 1000),
  /** The scheduled time of the run that made this backup. Absent for a manual backup. */
  tickMs: optional(integer(0)),
  /**
   * Whether the run wrote a second copy of each file. Absent in a backup that was made without
   * second copies. False if the target was full, in which case the run may also have removed second
   * copies of earlier backups.
   */
  hasTwins: optional(flag),
})
export type Manifest = Checked<typeof isManifest> & { readonly isSegmented: boolean }
/** `name` is the backup's id in eight digits, a hyphen, and random hex digits. */
export type StoredBackup = Manifest & { readonly name: string; readonly id: number }

/** What a run has found on the target just before it wrote its manifest, with the lock held. */
export interface Listing {
  readonly files: ReadonlyMap<string, number>
  /** The names of all backups, including the run's own. */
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
 * Maps the path of a file to that of its second copy, and back. Both paths have the same
 * `ownerOf`, so a prune keeps or removes a second copy together with its backup or segment.
 */
const COPY_PATHS: readonly (readonly [RegExp, string])[] = [
  [/^backups\/(\d{8}-[0-9a-f]+)$/, 'states/$1.manifest'],
  [/^states\/(\d{8}-[0-9a-f]+)\.manifest$/, 'backups/$1'],
  [/^(states\/\d{8}-[0-9a-f]+\.index)$/, '$1-copy'],
  [/^(states\/\d{8}-[0-9a-f]+\.index)-copy$/, '$1'],
  [/^(settings|segments\/..\/[0-9a-f]{24}|states\/\d{8}-[0-9a-f]+\.(?:\d+|blobs))$/, '$1.copy'],
  [/^(settings|segments\/..\/[0-9a-f]{24}|states\/\d{8}-[0-9a-f]+\.(?:\d+|blobs))\.copy$/, '$1'],
]

/**
 * Returns the path of the other copy of a file. Returns null for a chunk, and for a file that is
 * not part of the format.
 */
export function otherCopyOf(path: string): string | null {
  const row = COPY_PATHS.find(([pattern]) => pattern.test(path))
  return row ? path.replace(...row) : null
}

/**
 * Whether the path is a second copy that may be dropped to free space. The copy of a backup's index
 * of segments may not, because format 2 has always had it.
 */
export function isOptionalCopy(path: string): boolean {
  return /\.(copy|manifest)$/.test(path) && otherCopyOf(path) !== null
}

/** Returns the paths of a file's copies, in the order in which they are written and removed. */
export function copiesOf(path: string): string[] {
  const otherCopy = otherCopyOf(path)
  return otherCopy === null ? [path] : [otherCopy, path]
}

/**
 * A manifest of format 2 has `snapshotBytes` in place of `stateBytes`, which marks its format.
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

/**
 * Whether a listing has at least one copy of each file of a backup's state. `segments` are the
 * backup's segments.
 */
export function hasState(
  files: ReadonlyMap<string, number>,
  { name, stateBytes, isSegmented }: NamedBackup & Pick<StoredBackup, 'stateBytes'>,
  segments: readonly Segment[],
): boolean {
  const has = (path: string, size?: number): boolean =>
    copiesOf(path).some((one) =>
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

/**
 * Returns the error for a file that passes its integrity check but cannot be parsed. Such a file is
 * not damaged, but was written by a newer version.
 */
function newerFile(path: string): CommandError {
  return new CommandError(
    'version',
    `${path} is whole, but has a format that this version of raft-p2p does not read`,
    'Use the version that wrote it, or a later one',
  )
}

/** Both copies of a part of a backup's snapshot are damaged. The other parts can be salvaged. */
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

  /** Identifies the repository, regardless of the path or URL by which it is reached. */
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

  /**
   * Repairs a missing or damaged copy of the configuration. It reads the configuration again first,
   * so that it cannot undo a take-over by another cluster.
   */
  async repairConfig(): Promise<void> {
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
   * Raises the format to 2. Returns false if the target does not let its configuration be replaced.
   */
  async allowSegments(): Promise<boolean> {
    if (!this.allowsSegments) await this.#raiseFormat().catch(nullIfRefused)
    return this.allowsSegments
  }

  get allowsSegments(): boolean {
    return this.#config.format >= FORMAT.segmented
  }

  async #raiseFormat(): Promise<void> {
    const config = { ...this.#config, format: FORMAT.segmented }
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
   * Returns a view of the repository in which an unreadable file is an I/O error, and not damage.
   * The file may be intact, so a prune must not delete anything because of it.
   */
  forPrune(): Repository {
    const opened = { master: this.#master, config: this.#config }
    const view = new Repository(this.location, this.target, this.#masterOf, opened)
    view.#isForPrune = true
    return view
  }

  /** Like `readOne`, but falls back to the file's other copy if the first is damaged. */
  async read(path: string): Promise<Buffer> {
    let worst: DamagedFileError | undefined
    for (const one of copiesOf(path).reverse()) {
      const found = await this.readOne(one).catch(damageIn)
      if (!(found instanceof DamagedFileError)) return found as Buffer
      if (!worst || FAULTS.indexOf(found.fault) > FAULTS.indexOf(worst.fault)) worst = found
    }
    if (this.#isForPrune && worst?.fault === 'unreadable')
      throw new CommandError('io', worst.message)
    throw worst
  }

  /**
   * Reads one copy. Throws DamagedFileError if the file is at fault, and the target's error
   * otherwise.
   */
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
   * Returns the names of the backups, the oldest first. The second copy of a manifest counts only
   * if the backup has a state too, because a delayed write may have recreated it after a prune.
   */
  async names(): Promise<string[]> {
    const first = await this.target.list('backups/')
    const states = await this.target.list('states/')
    const names = [...first.keys()].flatMap((path) => (otherCopyOf(path) && ownerOf(path)) || [])
    const others = [...namesWithState(states.keys())].filter((name) =>
      states.has(`${otherCopyOf(PATHS.manifest(name))}`),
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

  /** Lists the files of all backups, with the size of each by its path. */
  async files(): Promise<Map<string, number>> {
    const files = await this.target.list('chunks/')
    for (const folder of ['segments/', 'states/', 'backups/'])
      for (const [path, size] of await this.target.list(folder)) files.set(path, size)
    return files
  }

  /**
   * Like `files`, but it reuses the chunks and segments in a run's listing, if that is recent and
   * no backup was added or removed since. The result may still list unused files that a prune has
   * removed meanwhile.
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
   * Returns the blobs that a backup needs. Successive backups share most segments of that list, so
   * `known` caches the segments from one call to the next.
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
      // Avoid an unhandled rejection. The error is thrown only if the reader gets to this segment.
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
