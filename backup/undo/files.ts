/**
 * Restores objects. The chunks of a restore point are still on the cluster's disks, so data is sent
 * only when restoring from a backup.
 *
 * The *plan* is the list of differences that the undo has found before it writes (planned.ts).
 */

import { failureOf } from '../../base/command-error.ts'
import { inParallel } from '../../base/in-parallel.ts'
import { persistently, SLOW } from '../../client/admin/cluster-calls.ts'
import { askFiles } from '../../client/file-requests.ts'
import { listPages, versionOf } from '../../client/files/requests.ts'
import { decodeObject } from '../../node/state/catalog/catalog.ts'
import { INLINE_BYTES_MAX, KEYS } from '../../node/state/catalog/records.ts'
import type { ObjectPath } from '../../options/object-paths.ts'
import { ByteWriter } from '../../protocol/bytes.ts'
import { encodeMessage, type FileInfo } from '../../protocol/objects.ts'
import type { Revival } from '../../protocol/points.ts'
import { below, type Entry, merged, type Pass } from './differences.ts'
import { ABSENT } from './planned.ts'
import { insist } from './requests.ts'
import { chunksOf, type OldFile, uploadAll } from './uploads.ts'

const BATCH = { keys: 200, bytes: 200_000 }
/** The minimum size of an object's row in the state, without its key and data. */
const ROW_BYTES = 100
const PARALLEL_RENEWALS = 16

type Kind = Revival | 'removed'

/** How the files in an app's bucket are treated and counted. */
export interface AppFiles {
  /**
   * Whether the key is an asset, or one of the files that workerd keeps. Such files are consistent
   * only as a set, and nothing writes them while the app is stopped. So they are restored even if
   * they have changed since the plan.
   */
  isInternal(key: string): boolean
  note(kind: Kind, key: string, version: number): void
  /** If given, only these keys are restored. */
  readonly only?: ReadonlySet<string>
}

/**
 * Makes the objects at `to` equal to those at `from` in the *source*, a restore point or a backup.
 * A bucket that was removed is recreated with its settings.
 */
export async function restoreFiles(
  pass: Pass,
  from: ObjectPath,
  to: ObjectPath,
  app?: AppFiles,
): Promise<void> {
  const { client, source, planned, isMissingOnly, signal } = pass
  const { bucket } = to
  const { state } = source
  const exists = (await insist(client, 'buckets', {}, { signal })).some(
    ({ name }) => name === bucket,
  )
  const row = exists || !planned ? null : await state.value('catalog', KEYS.bucket(from.bucket))
  if (row !== null) {
    // A copy gets default settings, so that it does not become public because its original was.
    const body = from.bucket === bucket ? row : encodeMessage({})
    await persistently(() => askFiles(client, 'reviveBucket', { bucket }, { body }))
  }
  let batch = new Batch(pass, bucket, app)
  const prefix = KEYS.object(from.bucket, from.key)
  for await (const [rest, old, now] of merged(
    below(prefix, state.items('catalog', prefix)),
    present(pass, to, exists && !isMissingOnly),
  )) {
    if (pass.isExact && rest.length > 0) break
    const key = to.key + Buffer.from(rest).toString()
    if (app?.only?.has(key) === false) continue
    batch.add(key, old?.value ?? null, now)
    if (!batch.isFull) continue
    await batch.run()
    batch = new Batch(pass, bucket, app)
  }
  await batch.run()
}

/**
 * Gives the files new versions, so that a delete which names the old ones fails. If a full cluster
 * refuses this, the undo goes on anyway.
 */
export function renewVersions(
  { client, signal }: Pass,
  bucket: string,
  keys: Iterable<string>,
): Promise<unknown> {
  return inParallel(keys, PARALLEL_RENEWALS, async (key) => {
    await insist(client, 'closeObject', { bucket, key }, { signal }).catch((error) => {
      if (!['not-found', 'quota', 'disk-full'].includes(failureOf(error).code)) throw error
    })
  })
}

/** The files of one bucket that are compared and written together. */
class Batch {
  readonly #pass: Pass
  readonly #bucket: string
  readonly #app: AppFiles | undefined
  readonly #olds: OldFile[] = []
  /** The files that the source lacks. */
  readonly #extras: Pick<OldFile, 'key' | 'version'>[] = []
  /** For each key, a lower bound on how much the state grows if it is restored. */
  readonly #growths = new Map<string, number>()
  /** The keys that become public if they differ. */
  readonly #published = new Set<string>()
  #bytes = 0

  constructor(pass: Pass, bucket: string, app: AppFiles | undefined) {
    this.#pass = pass
    this.#bucket = bucket
    this.#app = app
  }

  get isFull(): boolean {
    return this.#growths.size >= BATCH.keys || this.#bytes >= BATCH.bytes
  }

  add(key: string, row: Uint8Array | null, now: FileInfo | null): void {
    const version = now === null ? ABSENT : versionOf(now)
    if (row === null) this.#extras.push({ key, version })
    else this.#olds.push({ key, row, version })
    this.#bytes += row?.length ?? 0
    if (row && !now?.isPublic && decodeObject(row).attributes.isPublic) this.#published.add(key)
    // A small file may be stored inline in the state now, and as a chunk after the undo. So assume
    // that replacing it frees its size in the state.
    const freedBytes = now && now.size <= INLINE_BYTES_MAX ? now.size : 0
    const rows = Number(row !== null) - Number(now !== null)
    this.#growths.set(key, rows * (ROW_BYTES + key.length) - freedBytes)
  }

  async run(): Promise<void> {
    const extras = this.#extras.filter((one) => this.#isPlanned(one))
    const stayed = await this.#remove(extras)
    for (const one of extras) this.#note(stayed.includes(one.key) ? 'kept' : 'removed', one)
    const kinds = await this.#revive(this.#olds, true)
    const differing = this.#olds.filter((one, at) => kinds[at] !== 'same' && this.#isPlanned(one))
    const outcomes = await this.#write(differing)
    for (const [at, one] of this.#olds.entries()) {
      const kind = kinds[at] ?? 'same'
      if (kind === 'same') this.#note(kind, one)
      else if (differing.includes(one)) this.#note(outcomes.kept.has(one) ? 'kept' : kind, one)
    }
    // Take the written files out of the plan, so that a later pass does not bring back what a user
    // has deleted since.
    for (const { key } of outcomes.written) this.#pass.planned?.set(`${this.#bucket}/${key}`, null)
  }

  #isPlanned({ key, version }: Pick<OldFile, 'key' | 'version'>): boolean {
    if (this.#app?.isInternal(key)) return true
    return this.#pass.planned?.admits(`${this.#bucket}/${key}`, version) ?? true
  }

  #note(kind: Kind | 'kept', { key, version }: Pick<OldFile, 'key' | 'version'>): void {
    const { tally, planned } = this.#pass
    const name = `${this.#bucket}/${key}`
    const isInternal = this.#app?.isInternal(key) === true
    // `kept` means that the file has changed since the plan. For an internal file, a node has then
    // merged a database's log files late, and the next pass restores it (app.ts).
    if (kind === 'kept' && !isInternal) return planned?.keep(name)
    const found = kind === 'kept' ? 'changed' : kind
    if (this.#app) this.#app.note(found, key, version)
    else tally.note(found, name)
    if (planned !== null || found === 'same') return
    if (this.#published.has(key)) tally.publicCount++
    tally.growthBytes += this.#growths.get(key) ?? 0
    if (!isInternal) tally.versions.set(name, version)
  }

  /** Removes the files, and returns the keys that were kept because their version has changed. */
  async #remove(files: readonly Pick<OldFile, 'key' | 'version'>[]): Promise<readonly string[]> {
    const { client, planned, signal } = this.#pass
    if (planned === null || files.length === 0) return []
    const request = { bucket: this.#bucket, ...columnsOf(files) }
    return (await persistently(() => askFiles(client, 'remove', request), { signal })).head ?? []
  }

  /**
   * Writes the files. `kept` are those that have changed since the plan. A file that is in neither
   * `kept` nor `written` did not fit, or is damaged.
   */
  async #write(
    files: readonly OldFile[],
  ): Promise<{ readonly kept: ReadonlySet<OldFile>; readonly written: readonly OldFile[] }> {
    const { source, planned, readsData, tally } = this.#pass
    const { readChunk } = source
    const large = files.filter(({ row }) => readChunk && chunksOf(row).length > 0)
    const rest = files.filter((one) => !large.includes(one))
    const kinds = planned ? await this.#revive(rest, false).catch(tally.defer) : undefined
    const refused =
      readChunk && (planned || readsData)
        ? await uploadAll(this.#pass, this.#bucket, large, readChunk)
        : []
    // Compare the refused files again. An earlier attempt may have succeeded, and lost its answer.
    const again = await this.#revive(refused, true)
    const kept = new Set([
      ...rest.filter((_, at) => kinds?.[at] === 'kept'),
      ...refused.filter((_, at) => again[at] !== 'same'),
    ])
    const isWhole = tally.refusal === null && tally.damaged.length === 0
    return { kept, written: isWhole ? files : kinds ? rest : [] }
  }

  async #revive(
    files: readonly OldFile[],
    isDryRun: boolean,
  ): Promise<readonly (Revival | 'kept')[]> {
    if (files.length === 0) return []
    const { client, isMissingOnly, signal } = this.#pass
    const request = { bucket: this.#bucket, ...columnsOf(files), isDryRun, isMissingOnly }
    const body = files.reduce((rows, { row }) => rows.bytes(row), new ByteWriter()).finish()
    const send = () => askFiles(client, 'reviveFiles', request, { ...SLOW, body })
    return (await persistently(send, { signal })).head
  }
}

function columnsOf(files: readonly Pick<OldFile, 'key' | 'version'>[]): {
  readonly keys: string[]
  readonly versions: number[]
} {
  return { keys: files.map(({ key }) => key), versions: files.map(({ version }) => version) }
}

async function* present(
  { client, signal }: Pass,
  { bucket, key: prefix }: ObjectPath,
  isNeeded: boolean,
): AsyncGenerator<Entry<FileInfo>> {
  if (!isNeeded) return
  const query = { bucket, prefix, listsVersions: true }
  for await (const { files } of listPages(
    (page) => insist(client, 'list', page, { signal }),
    query,
  ))
    for (const file of files) yield [Buffer.from(file.key.slice(prefix.length)), file]
}
