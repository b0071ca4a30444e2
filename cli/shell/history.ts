/**
 * The lines that the user typed, in a file that only the user may read. Errors in reading or
 * writing the file are ignored. A line that may hold a secret is not kept.
 */
import { readFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { writeWhole } from '../../base/files/atomic-file.ts'
import { makeOwnedDirectory } from '../../base/files/owner.ts'

export const HISTORY_LINES_MAX = 1000
const LINE_CHARS_MAX = 4096

const UNKEPT = [
  /^\s/,
  // The URL of a webhook is its secret, and any URL may have a password.
  /\bhttps?:\/\/|:\/\/\S*@/i,
  /secret|token|topic|passw|passphrase|credential|api.?key|private.?key|\benv\b/i,
  // Topics, tokens, invitations and keys are long runs of letters with digits.
  /(?<![\w+=])(?=[a-z_+=]*\d)[\w+=]{24}|[\w-]{43}/i,
]

const isKept = (line: string): boolean =>
  line !== '' && !UNKEPT.some((pattern) => pattern.test(line))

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
    if (line.length > LINE_CHARS_MAX || !isKept(line) || line === this.#lines.at(-1)) return
    // Reads the file again, to keep the lines of another shell.
    const before = this.#path === null ? this.#lines : readLines(this.#path)
    this.#lines = [...before, line].slice(-HISTORY_LINES_MAX)
    if (this.#path !== null) writeLines(this.#path, this.#lines)
  }
}

function readLines(path: string): string[] {
  try {
    const lines = readFileSync(path, 'utf8').split('\n')
    return lines.filter(isKept).slice(-HISTORY_LINES_MAX)
  } catch {
    return []
  }
}

/** Replaces the whole file, so that a crash leaves the old one or the new one. */
function writeLines(path: string, lines: readonly string[]): void {
  try {
    makeOwnedDirectory(dirname(path))
    writeWhole(path, `${lines.join('\n')}\n`)
  } catch {
    // The home folder may be read-only. Readline still keeps this shell's lines in memory.
  }
}
