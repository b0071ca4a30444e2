/**
 * Writes the small files beside the log, such as `endpoint.json`. A write that fails with a
 * StorageError is retried every second and does not end the node. So a file may still be unwritten
 * when `write` returns, and a step that needs it must run inside the write's callback.
 */
import { StorageError } from '../../directory/storage-error.ts'

const RETRY_MS = 1000

export interface SideFilesParts {
  readonly nowMs: () => number
  readonly log: (level: 'info' | 'warn', event: string, fields: object) => void
}

interface Unwritten {
  readonly write: () => void
  readonly isElsewhere: boolean
  readonly isDiskFull: boolean
}

export class SideFiles {
  readonly #parts: SideFilesParts
  readonly #unwritten = new Map<string, Unwritten>()
  #dueMs = 0

  constructor(parts: SideFilesParts) {
    this.#parts = parts
  }

  /** The text of the alarm `disk-full`, or null. */
  get alarm(): string | null {
    for (const [name, { isDiskFull, isElsewhere }] of this.#unwritten) {
      if (isDiskFull && !isElsewhere)
        return `the disk has no room for ${name}; it is written when there is`
    }
    return null
  }

  /**
   * Runs `write`, which throws StorageError when it fails. It replaces an earlier write of this
   * name that still awaits a retry. `isElsewhere` means that the file may be on another disk than
   * the log, so a failure raises no alarm.
   */
  write(name: string, write: () => void, { isElsewhere = false } = {}): void {
    const hasFailed = this.#unwritten.has(name)
    try {
      write()
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      this.#unwritten.set(name, { write, isElsewhere, isDiskFull: error.code === 'disk-full' })
      if (!hasFailed) this.#parts.log('warn', 'file.not-written', { name, reason: error.message })
      return
    }
    this.#unwritten.delete(name)
    if (hasFailed) this.#parts.log('info', 'file.written', { name })
  }

  tick(): void {
    if (this.#unwritten.size === 0 || this.#parts.nowMs() < this.#dueMs) return
    this.#dueMs = this.#parts.nowMs() + RETRY_MS
    for (const [name, one] of [...this.#unwritten]) this.write(name, one.write, one)
  }
}
