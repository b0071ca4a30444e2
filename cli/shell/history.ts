/** The lines that the user typed, in a file that only the user may read. Errors of the file are ignored. */
import { chmodSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'

export const HISTORY_LINES_MAX = 1000
const LINE_CHARS_MAX = 4096

export class History {
  readonly #path: string | null
  /** Oldest first. */
  #lines: string[]

  constructor(path: string | null) {
    this.#path = path
    this.#lines = path === null ? [] : readLines(path)
  }

  /** Newest first, as readline wants them. */
  get newestFirst(): string[] {
    return [...this.#lines].reverse()
  }

  add(line: string): void {
    if (line.trim() === '' || line.length > LINE_CHARS_MAX || line === this.#lines.at(-1)) return
    // Reads the file again, to keep the lines of another shell.
    const before = this.#path === null ? this.#lines : readLines(this.#path)
    this.#lines = [...before, line].slice(-HISTORY_LINES_MAX)
    if (this.#path !== null) writeLines(this.#path, this.#lines)
  }
}

function readLines(path: string): string[] {
  try {
    const lines = readFileSync(path, 'utf8').split('\n')
    return lines.filter((line) => line !== '').slice(-HISTORY_LINES_MAX)
  } catch {
    return []
  }
}

/** Replaces the whole file, so that a crash leaves the old one or the new one. */
function writeLines(path: string, lines: readonly string[]): void {
  const draft = `${path}.${process.pid}`
  try {
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 })
    writeFileSync(draft, `${lines.join('\n')}\n`, { mode: 0o600 })
    chmodSync(draft, 0o600)
    renameSync(draft, path)
  } catch {
    // The home folder may be read-only. The history stays in memory.
  }
}
