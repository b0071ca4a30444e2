/**
 * Hands out the pieces of a cloned state at the pace of a slow reader. As long as the clone exists,
 * it keeps all overwritten data in memory. So `spill` can move the remaining pieces to a file,
 * which releases the clone.
 */
import { randomUUID } from 'node:crypto'
import { type FileHandle, open, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { openWriter } from '../../base/files/file-writer.ts'
import { Semaphore } from '../../base/semaphore.ts'
import { ByteWriter } from '../../protocol/bytes.ts'
import { writeAll } from '../chunks/file-parts.ts'

/** The file is synced in steps, because one large writeback would delay the log's syncs. */
const WRITE_BYTES = 2 * 1024 * 1024

export class SpillingPieces {
  readonly #pieces: Iterator<Uint8Array>
  readonly #order = new Semaphore(1)
  /** The reader gets a copy, because a spill reuses the source's buffer at any time. */
  #buffer = new Uint8Array(0)
  #spilled: { readonly file: NamelessFile; readonly sizes: number[]; offset: number } | null = null
  #failure: Error | null = null

  constructor(pieces: Iterator<Uint8Array>) {
    this.#pieces = pieces
  }

  /** Returns a piece that is valid until the next call, or null after the last. */
  next(): Promise<Uint8Array | null> {
    return this.#order.run(async () => {
      if (this.#failure) throw this.#failure
      if (this.#spilled === null) {
        const { value, done } = this.#pieces.next()
        if (done) return null
        const piece = this.#room(value.length)
        piece.set(value)
        return piece
      }
      const { file, sizes, offset } = this.#spilled
      const size = sizes.shift()
      if (size === undefined) return null
      const { buffer, bytesRead } = await file.read(this.#room(size), 0, size, offset)
      if (bytesRead < size) throw new Error('its temporary file is cut off')
      this.#spilled.offset += size
      return buffer
    })
  }

  /** Call it at most once. It never rejects: `next` reports a failure. */
  spill(directory: string): Promise<void> {
    return this.#order.run(() => this.#writeRest(directory).catch((error) => this.close(error)))
  }

  close(failure = new Error('its stream was closed')): void {
    this.#failure ??= failure
    this.#pieces.return?.()
    this.#order.run(async () => this.#spilled?.file.close()).catch(() => {})
  }

  async #writeRest(directory: string): Promise<void> {
    const file = await openNameless(directory)
    const sizes = [] as number[]
    this.#spilled = { file, sizes, offset: 0 }
    let batch = new ByteWriter()
    for (let next = this.#pieces.next(); !next.done; next = this.#pieces.next()) {
      sizes.push(next.value.length)
      if (batch.raw(next.value).length < WRITE_BYTES) continue
      await file.append(batch.since(0))
      await file.datasync()
      batch = new ByteWriter(batch.room)
    }
    await file.append(batch.since(0))
  }

  #room(size: number): Uint8Array {
    if (this.#buffer.length < size) this.#buffer = new Uint8Array(size)
    return this.#buffer.subarray(0, size)
  }
}

interface NamelessFile extends Pick<FileHandle, 'read' | 'datasync' | 'close'> {
  append(bytes: Uint8Array): Promise<void>
}

/**
 * Opens a temporary file and unlinks it before it gets data, so that a crash leaves no data behind.
 */
async function openNameless(directory: string): Promise<NamelessFile> {
  const path = join(directory, `state-${randomUUID()}.tmp`)
  const file = await open(path, 'wx+', 0o600)
  const writer = await openWriter(file.fd, path)
  let size = 0
  let appended = Promise.resolve()
  let closed: Promise<void> | undefined
  // The system may reuse the descriptor's number for another file. So closing waits for the pending
  // write, and no write may follow it.
  const close = (): Promise<void> => {
    closed ??= appended.catch(() => {}).then(() => file.close().finally(writer.release))
    return closed
  }
  await rm(path).catch((error) => close().then(() => Promise.reject(error)))
  return {
    read: file.read.bind(file),
    datasync: () => file.datasync(),
    close,
    async append(bytes) {
      if (closed) throw new Error('the file is closed')
      appended = writeAll(writer, [bytes], size)
      size += bytes.length
      await appended
    },
  }
}
