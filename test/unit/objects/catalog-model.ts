/**
 * What each change of the catalog means, once more and as simply as possible. It has no counters
 * and no reference counts: it searches instead.
 */
import type { BlobFields, Change, Outcome } from '../../../node/state/catalog/changes.ts'
import type { Condition } from '../../../node/state/catalog/conditions.ts'
import type { ListRequest } from '../../../node/state/catalog/listing.ts'
import {
  type Attributes,
  type BucketSettings,
  CHUNK_BYTES,
  type Chunk,
  type Content,
  chunkName,
  type Extent,
  type Mark,
} from '../../../node/state/catalog/records.ts'

export interface ModelObject extends Content {
  readonly bucket: string
  readonly key: string
  readonly version: number
  readonly attributes: Attributes
  readonly isInline: boolean
  readonly inline: Uint8Array
  readonly extents: readonly Extent[]
}

export interface ModelUpload {
  readonly bucket: string
  readonly key: string
  readonly id: string
  readonly attributes: Attributes
  readonly parts: Map<number, Extent>
  activeMs: number
}

const NOTHING = new Uint8Array(0)

export class CatalogModel {
  readonly buckets = new Map<string, object>()
  objects: ModelObject[] = []
  uploads: ModelUpload[] = []
  readonly pending = new Set<string>()
  /** The chunks of each blob that is committed and not freed. */
  readonly blobs = new Map<string, Chunk[]>()
  readonly marks: Record<Mark, Set<number>> = {
    away: new Set(),
    full: new Set(),
    leaving: new Set(),
  }
  readonly members = new Map<number, object>()
  #hasStore = false
  #versions = 0

  get chunks(): Chunk[] {
    return [...this.blobs.values()].flat()
  }

  get garbage(): string[] {
    return [...this.blobs.keys()].filter((blob) => this.referencesTo(blob) === 0)
  }

  get inlineBytes(): number {
    return bytesOf(this.objects.filter(({ isInline }) => isInline))
  }

  referencesTo(blob: string): number {
    const parts = this.uploads.flatMap((upload) => [...upload.parts.values()])
    const extents = this.objects.flatMap((object) => object.extents)
    return [...parts, ...extents].filter((one) => one.blob === blob).length
  }

  find({ bucket, key }: { bucket: string; key: string }): ModelObject | undefined {
    return this.objects.find((one) => one.bucket === bucket && one.key === key)
  }

  apply(change: Change, inline: Uint8Array): Outcome[] {
    const exists = 'bucket' in change ? this.buckets.has(change.bucket) : this.#hasStore
    if (change.type === 'createBucket') {
      this.#hasStore = true
      if (!exists)
        this.buckets.set(change.bucket, { ...change.settings, createdMs: change.createdMs })
      return [exists ? 'BucketAlreadyOwnedByYou' : 'done']
    }
    if (change.type === 'describeMembers') {
      for (const id of change.members) {
        const old = this.members.get(id)
        this.members.set(id, { ...old, ...change.fields, ...(change.isInitial && old) })
      }
      return ['done']
    }
    if (!exists) return ['NoSuchBucket']
    if (change.type !== 'delete') return [this.#run(change, inline) ?? 'done']
    return change.objects.map(({ key, condition }) => {
      const before = this.find({ bucket: change.bucket, key })
      if (before !== undefined && refusalOf(condition, before)) return 'PreconditionFailed'
      this.objects = this.objects.filter((one) => one !== before)
      return 'done'
    })
  }

  /** Returns the refusal, if there is one. */
  #run(change: Change, inline: Uint8Array): Outcome | undefined {
    switch (change.type) {
      case 'configureBucket': {
        const kept = Object.entries(this.buckets.get(change.bucket) ?? {}).filter(
          ([name]) => !change.remove?.some((one) => one === name),
        )
        return void this.buckets.set(change.bucket, {
          ...Object.fromEntries(kept),
          ...change.settings,
        })
      }
      case 'setPublicPrefix': {
        const { policy: _, ...before }: BucketSettings = this.buckets.get(change.bucket) ?? {}
        if (before.listablePrefixes && !change.isPublic)
          before.listablePrefixes = before.listablePrefixes.filter(
            (one) => one.indexOf(change.prefix) !== 0,
          )
        const kept = (before.publicPrefixes ?? []).filter((one) => one.indexOf(change.prefix) !== 0)
        const publicPrefixes = change.isPublic ? [...kept, change.prefix] : kept
        return void this.buckets.set(change.bucket, { ...before, publicPrefixes })
      }
      case 'deleteBucket':
        if (this.objects.some(({ bucket }) => bucket === change.bucket)) return 'BucketNotEmpty'
        this.buckets.delete(change.bucket)
        this.uploads = this.uploads.filter(({ bucket }) => bucket !== change.bucket)
        return
      case 'putInline':
      case 'putBlob':
      case 'copy':
        return this.#put(change, inline)
      case 'setAcl':
      case 'tag': {
        const before = this.find(change)
        if (before === undefined) return 'NoSuchKey'
        return this.#store({
          ...before,
          attributes: {
            ...before.attributes,
            ...('tags' in change ? { tags: change.tags } : { isPublic: change.isPublic }),
          },
        })
      }
      case 'createUpload': {
        const { bucket, key, upload: id, attributes, summary } = change
        this.uploads.push({
          bucket,
          key,
          id,
          attributes,
          parts: new Map(),
          activeMs: summary.activeMs,
        })
        return
      }
      case 'putPart':
      case 'completeUpload':
      case 'abortUpload':
        return this.#changeUpload(change)
      case 'beginBlob':
        if (this.blobs.has(change.blob)) return 'malformed'
        return void this.pending.add(change.blob)
      case 'abandonBlobs':
        for (const blob of change.blobs) this.pending.delete(blob)
        return
      case 'freeBlobs':
        for (const blob of this.garbage) if (change.blobs.includes(blob)) this.blobs.delete(blob)
        return
      case 'setHolders': {
        const chunk = this.chunks.find(({ name }) => name === change.chunk)
        if (chunk?.version !== change.version) return 'outdated'
        return void Object.assign(chunk, {
          version: chunk.version + 1,
          holders: ascending(change.holders),
        })
      }
      case 'mark':
        return void this.marks[change.mark][change.isSet ? 'add' : 'delete'](change.member)
      case 'leave': {
        const stays = (one: number): boolean =>
          one !== change.member && change.confirmed.includes(one) && !this.marks.leaving.has(one)
        if (
          this.chunks.some(({ holders }) => holders.includes(change.member) && !holders.some(stays))
        )
          return 'last-copy'
        return void this.marks.leaving.add(change.member)
      }
      default:
        return
    }
  }

  #put(change: Change<'putInline' | 'putBlob' | 'copy'>, inline: Uint8Array): Outcome | undefined {
    const { bucket, key, content, attributes, source } = change
    if (source !== undefined && this.find(source)?.version !== source.version) return 'outdated'
    const before = this.find(change)
    const refusal = refusalOf(change.condition, before)
    if (refusal !== undefined) return refusal
    const object = { bucket, key, ...content, attributes, isInline: false, inline: NOTHING }
    if (change.type === 'copy') return this.#store({ ...object, extents: change.extents })
    if (change.type === 'putBlob') {
      const extents = [{ blob: change.blob.id, size: content.size }]
      return this.#commit(change, content.size) ?? this.#store({ ...object, extents })
    }
    const growth = content.size - (before?.isInline ? before.size : 0)
    if (growth > 0 && this.inlineBytes + growth > change.shareBytes) return 'share-full'
    return this.#store({ ...object, isInline: true, inline, extents: [] })
  }

  #changeUpload(change: Change<'putPart' | 'completeUpload' | 'abortUpload'>): Outcome | undefined {
    const { bucket, key } = change
    const upload = this.uploads.find(
      (one) => one.id === change.upload && one.bucket === bucket && one.key === key,
    )
    if (upload === undefined) return 'NoSuchUpload'
    if (change.type === 'putPart') {
      const { blob, content, number } = change
      const refusal = this.#commit(change, content.size)
      if (refusal !== undefined) return refusal
      upload.activeMs = Math.max(upload.activeMs, content.modifiedMs)
      return void upload.parts.set(number, { blob: blob.id, size: content.size })
    }
    if (change.type === 'completeUpload') {
      const { content, extents } = change
      const left = new Set([...upload.parts.values()].map(({ blob }) => blob))
      if (!extents.every(({ blob }) => left.delete(blob))) return 'InvalidPart'
      const refusal = refusalOf(change.condition, this.find(change))
      if (refusal !== undefined) return refusal
      this.#store({
        bucket,
        key,
        ...content,
        attributes: upload.attributes,
        isInline: false,
        inline: NOTHING,
        extents,
      })
    } else if (change.activeMs !== undefined && change.activeMs !== upload.activeMs)
      return 'outdated'
    this.uploads = this.uploads.filter((one) => one !== upload)
    return undefined
  }

  #commit({ blob: { id, chunks }, isOfApp }: BlobFields, size: number): Outcome | undefined {
    const stays = (member: number): boolean => !this.marks.leaving.has(member)
    if (!chunks.every(({ holders }) => holders.some(stays)) || !this.pending.delete(id))
      return 'outdated'
    const rows = chunks.map(({ crc, holders }, index) => ({
      ...{ name: chunkName(id, index), crc, version: 0, holders: ascending(holders) },
      ...(isOfApp && { isOfApp }),
      size: index < chunks.length - 1 ? CHUNK_BYTES : size - index * CHUNK_BYTES,
    }))
    return void this.blobs.set(id, rows)
  }

  #store(object: Omit<ModelObject, 'version'>): undefined {
    const before = this.find(object)
    this.objects = [
      ...this.objects.filter((one) => one !== before),
      { ...object, version: ++this.#versions },
    ]
  }
}

export function bytesOf(sized: readonly { readonly size: number }[]): number {
  return sized.reduce((sum, { size }) => sum + size, 0)
}

export function byUtf8(a: string, b: string): number {
  return Buffer.compare(Buffer.from(a), Buffer.from(b))
}

/** Returns a whole listing in its order. An object has the id '', and a common prefix has none. */
export function listingOf(
  rows: readonly { readonly bucket: string; readonly key: string; readonly id?: string }[],
  { bucket, prefix, delimiter, after }: Omit<ListRequest, 'limit'>,
): { key: string; id?: string }[] {
  const found = new Map<string, { key: string; id?: string }>()
  for (const { key, id = '' } of rows.filter(
    (one) => one.bucket === bucket && one.key.startsWith(prefix),
  )) {
    const [first, ...rest] = delimiter === '' ? [] : key.slice(prefix.length).split(delimiter)
    const item = rest.length === 0 ? { key, id } : { key: prefix + first + delimiter }
    if (byUtf8(item.key, after) > 0) found.set(JSON.stringify(item), item)
  }
  return [...found.values()].sort((a, b) => byUtf8(a.key, b.key) || byUtf8(a.id ?? '', b.id ?? ''))
}

function ascending(members: readonly number[]): number[] {
  return [...new Set(members)].sort((a, b) => a - b)
}

function refusalOf(condition: Condition, object: ModelObject | undefined): Outcome | undefined {
  const { match, noneMatch, size, modifiedMs, version } = condition
  if (object === undefined) return match === undefined ? undefined : 'NoSuchKey'
  const isNamed = (etag: string): boolean => etag === '*' || etag === object.etag
  const fails =
    (match !== undefined && !match.some(isNamed)) ||
    noneMatch?.some(isNamed) ||
    (size !== undefined && size !== object.size) ||
    (modifiedMs !== undefined && modifiedMs !== object.modifiedMs) ||
    (version !== undefined && version !== object.version)
  return fails ? 'PreconditionFailed' : undefined
}
