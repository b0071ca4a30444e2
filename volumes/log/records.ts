/** Gathers the changes of one batch. */
import { type Change, encodeHead } from '../copy/changes.ts'

export class Records {
  bytes = 0
  /** How many of these bytes are the contents of files. */
  dataBytes = 0
  readonly #parts: Buffer[] = []
  /** The last record, and the index of its head among the parts. */
  #last: { readonly edit: Change['edit']; readonly index: number; byteCount: number } | null = null

  /** Copies the change's bytes, and returns their offset among the records. */
  add(change: Change): number {
    const { edit, bytes } = change
    if (!this.#extendLast(change)) {
      const head = encodeHead(change, bytes.length)
      this.#last = { edit, index: this.#parts.push(head) - 1, byteCount: bytes.length }
      this.bytes += head.length
    }
    this.#parts.push(Buffer.from(bytes))
    this.bytes += bytes.length
    this.dataBytes += bytes.length
    return this.bytes - bytes.length
  }

  joined(): Buffer {
    return Buffer.concat(this.#parts, this.bytes)
  }

  /** Makes one write of two that continue each other, so that a base needs one span for them. */
  #extendLast({ edit, atUs, bytes }: Change): boolean {
    const last = this.#last
    if (edit.type !== 'write' || last?.edit.type !== 'write') return false
    if (edit.id !== last.edit.id || edit.offset !== last.edit.offset + last.byteCount) return false
    const head = encodeHead({ edit: last.edit, atUs }, last.byteCount + bytes.length)
    if (head.length !== this.#parts[last.index]?.length) return false
    this.#parts[last.index] = head
    last.byteCount += bytes.length
    return true
  }
}
