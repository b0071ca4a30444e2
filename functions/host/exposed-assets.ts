/**
 * Finds the assets that a version publishes although `deploy` would leave them out. Only a version
 * that an earlier release has deployed can have them: in any other, its owner has asked for them.
 */
import type { Client } from '../../client/client.ts'
import { manifestIn } from '../bindings/asset-manifest.ts'
import { type BlobId, loadBlob } from '../store/blobs.ts'
import type { FunctionRecord } from '../store/record.ts'

/** Every host reads these files after each start, so it reads only some, and judges all by name. */
const READ_FILES_MAX = 1000
const READ_BYTES_MAX = 16 * 1024
const NEVER_READ = /^(image|font|video|audio)\/|html|css|javascript/
const NAMES_SHOWN_MAX = 5
const RETRY_MS = 60_000

export class ExposedAssets {
  readonly #admin: () => Client
  /** The files of each version. The list is empty until its search has ended. */
  readonly #found = new WeakMap<FunctionRecord, readonly string[]>()

  constructor(admin: () => Client) {
    this.#admin = admin
  }

  /**
   * Returns the text of the alarm `assets-exposed`, or null. It starts a search in each version
   * that it has not seen yet.
   */
  textOf(records: readonly FunctionRecord[]): string | null {
    const sentences = records.flatMap((record) => {
      const files = this.#filesOf(record)
      if (files.length === 0) return []
      const more =
        files.length > NAMES_SHOWN_MAX ? ` and ${files.length - NAMES_SHOWN_MAX} more` : ''
      return `The app ${record.name} serves ${files.slice(0, NAMES_SHOWN_MAX).join(', ')}${more}.`
    })
    return sentences.join(' ') || null
  }

  #filesOf(record: FunctionRecord): readonly string[] {
    const { assets } = record.bindings
    if (assets === null || assets.isScreened || record.stopped) return []
    return this.#found.getOrInsertComputed(record, () => {
      this.#search(record.name, assets.manifest).then(
        (files) => this.#found.set(record, files),
        () => setTimeout(() => this.#found.delete(record), RETRY_MS).unref(),
      )
      return []
    })
  }

  async #search(name: string, manifest: BlobId): Promise<string[]> {
    const { reasonAgainstAsset } = await import('../build/project/withheld-files.ts')
    const load = (id: BlobId): Promise<Uint8Array> => loadBlob(this.#admin(), name, id)
    const found: string[] = []
    let readCount = 0
    for (const [path, file] of Object.entries(manifestIn(await load(manifest)).files)) {
      const isCandidate =
        file.sizeBytes <= READ_BYTES_MAX && !NEVER_READ.test(`${file.contentType}`)
      const isRead = isCandidate && readCount++ < READ_FILES_MAX
      // A file that cannot be read is not served either.
      const bytes = isRead ? await load(file).catch(() => null) : null
      const reason = reasonAgainstAsset(path.slice(1), bytes)
      if (reason !== null) found.push(`${path} (${reason.what})`)
    }
    return found
  }
}
