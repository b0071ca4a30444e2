/** Cuts the files and images of a version into encrypted pieces, which wait in a scratch folder. */
import fs from 'node:fs'
import { join } from 'node:path'
import { UsageError } from '../../base/command-error.ts'
import { encodeJson } from '../../base/json.ts'
import type { Upload } from '../../functions/store/blob-files.ts'
import { type BlobId, idOfBlob } from '../../functions/store/blobs.ts'
import { type StoredEntry, sealPiece } from '../../functions/store/project.ts'
import type { Assets } from '../../functions/store/record.ts'
import { type Model, unescaped } from '../description.ts'
import { relativeSourcesOf, writtenPathOf } from '../places.ts'

const PIECE_BYTES = 4 * 2 ** 20

export class Pieces {
  readonly uploads: Upload[] = []
  readonly scratch: string
  readonly #projectKey: string

  constructor(scratch: string, projectKey: string) {
    this.scratch = scratch
    this.#projectKey = projectKey
  }

  async add(bytes: Uint8Array, isAsset?: true): Promise<BlobId> {
    const piece = await sealPiece(bytes, this.#projectKey)
    const id = idOfBlob(piece)
    const path = join(this.scratch, id.hash)
    fs.writeFileSync(path, piece)
    this.uploads.push({ ...id, bytes: () => fs.readFileSync(path), ...(isAsset && { isAsset }) })
    return id
  }

  async addFile(path: string): Promise<BlobId[]> {
    const ids: BlobId[] = []
    for await (const bytes of fs.createReadStream(path, { highWaterMark: PIECE_BYTES }))
      ids.push(await this.add(bytes, true))
    return ids
  }

  /** Adds what the read-only relative mounts, the secrets and the configs of the project show. */
  async addMounts(root: string, model: Model): Promise<Record<string, StoredEntry>> {
    const sources = Map.groupBy(
      relativeSourcesOf(model),
      (one) => writtenPathOf(model, one) === null,
    )
    const [own = [], written = []] = [true, false].map((is) =>
      sources.get(is)?.map((one) => join(unescaped(one), '.')),
    )
    const entries = new Map<string, StoredEntry>()
    const add = async (path: string): Promise<void> => {
      const file = join(root, path)
      // Docker follows a link that is the source of a mount.
      const found = (own.includes(path) ? fs.statSync : fs.lstatSync)(file)
      const { mode, uid, gid } = found
      if (found.isSymbolicLink()) entries.set(path, { link: fs.readlinkSync(file) })
      else if (found.isFile())
        entries.set(path, {
          mode,
          uid,
          gid,
          pieces: written.includes(path) ? [] : await this.addFile(file),
        })
      else if (found.isDirectory()) {
        entries.set(path, { mode, uid, gid })
        for (const name of written.includes(path) ? [] : fs.readdirSync(file))
          await add(join(path, name))
      }
    }
    for (const path of own) {
      if (!fs.existsSync(join(root, path)))
        throw new UsageError(`the project reads ./${path}, but there is no such file or folder`)
      if (!entries.has(path)) await add(path)
    }
    return Object.fromEntries(entries)
  }

  /** Adds the list of the pieces, by which the cluster knows that the version needs them. */
  assets(): Assets {
    const files = this.uploads
      .filter(({ isAsset }) => isAsset)
      .map(({ hash, sizeBytes }) => [`/${hash}`, { hash, sizeBytes, contentType: null }])
    const bytes = encodeJson({ files: Object.fromEntries(files), redirects: [], headers: [] })
    const manifest = idOfBlob(bytes)
    this.uploads.push({ ...manifest, bytes: () => bytes })
    return {
      manifest,
      binding: null,
      htmlHandling: 'none',
      notFoundHandling: 'none',
      runWorkerFirst: false,
      navigationPrefersAssets: false,
    }
  }
}
