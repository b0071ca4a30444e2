/** The baseline's log: a preallocated file that is overwritten in a ring and never read. */
import { fdatasync, fsyncSync, openSync, write, writeFileSync } from 'node:fs'

const LOG_BYTES = 64 * 1024 ** 2

export class Log {
  readonly #file: number
  #position = 0
  #isSaving = false
  readonly #unsaved: { readonly bytes: Buffer; readonly saved: () => void }[] = []

  constructor(path: string) {
    this.#file = openSync(path, 'w')
    writeFileSync(this.#file, Buffer.alloc(LOG_BYTES))
    fsyncSync(this.#file)
  }

  /** One write and one fdatasync at a time; what arrives meanwhile shares the next. */
  save(bytes: Buffer, saved: () => void): void {
    this.#unsaved.push({ bytes, saved })
    if (!this.#isSaving) this.#saveNext()
  }

  #saveNext(): void {
    const batch = this.#unsaved.splice(0)
    const [first] = batch
    this.#isSaving = first !== undefined
    if (first === undefined) return
    const bytes = batch.length === 1 ? first.bytes : Buffer.concat(batch.map((one) => one.bytes))
    if (this.#position + bytes.length > LOG_BYTES) this.#position = 0
    write(this.#file, bytes, 0, bytes.length, this.#position, (writeError) => {
      if (writeError !== null) throw writeError
      fdatasync(this.#file, (syncError) => {
        if (syncError !== null) throw syncError
        for (const { saved } of batch) saved()
        this.#saveNext()
      })
    })
    this.#position += bytes.length
  }
}
