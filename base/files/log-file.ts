/**
 * A log of bounded size on this machine's disk. It consists of two files of JSON lines: the current
 * one, and the previous one, which is full. Nothing is synced. While writes fail, the newest lines
 * stay in memory.
 */
import { appendFile, readFile, rename, rm, stat } from 'node:fs/promises'
import { dirname } from 'node:path'
import { decodeJson } from '../json.ts'
import { type Checked, objectOf, text } from '../pure/shapes.ts'
import { makeOwnedDirectory } from './owner.ts'

export const LINE_CHARS_MAX = 1000
const FILE_BYTES_MAX = 2 ** 20
const WAITING_LINES_MAX = 10_000
const WRITE_MS = 200
const LAST_LINES = 100

/** `at` is the wall-clock time of the machine that logged the line, in ISO 8601 form. */
const isLine = objectOf({ at: text(32), text: text(LINE_CHARS_MAX) })
export type LogLine = Checked<typeof isLine>

/** Dates a line. A long one is cut between two characters, and says so within the limit. */
export function lineOf(text: string): LogLine {
  const at = new Date().toISOString()
  if (text.length <= LINE_CHARS_MAX) return { at, text }
  const mark = `… [cut: the line has ${text.length} characters]`
  return { at, text: text.slice(0, LINE_CHARS_MAX - mark.length).replace(/\p{Cs}$/u, '') + mark }
}

/** Returns the lines from the given time on, or the last hundred if no time is given. */
export function linesSince(lines: readonly LogLine[], sinceMs: number | undefined): LogLine[] {
  return sinceMs === undefined
    ? lines.slice(-LAST_LINES)
    : lines.filter(({ at }) => Date.parse(at) >= sinceMs)
}

export class LogFile {
  readonly #paths: readonly [older: string, newer: string]
  readonly #waiting: LogLine[] = []
  #timer: NodeJS.Timeout | null = null
  #last: Promise<unknown> = Promise.resolve()

  constructor(path: string) {
    this.#paths = [`${path}.1`, path]
  }

  add(line: LogLine): void {
    if (this.#waiting.push(line) > 2 * WAITING_LINES_MAX) this.#waiting.splice(0, WAITING_LINES_MAX)
    this.#timer ??= setTimeout(() => this.flush(), WRITE_MS).unref()
  }

  /**
   * Writes the buffered lines, and keeps the newest for the next attempt if that fails. It never
   * rejects.
   */
  flush(): Promise<void> {
    return this.#inTurn(async () => {
      const lines = this.#waiting.splice(0)
      this.#timer = null
      if (lines.length > 0)
        await this.#write(lines).catch(() =>
          this.#waiting.unshift(...lines.slice(-WAITING_LINES_MAX)),
        )
    })
  }

  /** Calls `take` with all lines so far. No line can be added until it has returned. */
  read<T>(take: (lines: LogLine[]) => T): Promise<T> {
    return this.#inTurn(async () => {
      const texts = await Promise.all(
        this.#paths.map((path) => readFile(path, 'utf8').catch(() => '')),
      )
      const stored = texts
        .join('')
        .split('\n')
        .map((line) => line && decodeJson(Buffer.from(line)))
      return take([...stored.filter(isLine), ...this.#waiting])
    })
  }

  remove(): Promise<unknown> {
    this.#waiting.length = 0
    return this.#inTurn(() => Promise.allSettled(this.#paths.map((path) => rm(path))))
  }

  /**
   * Each line is written with its line break in front, so that a partly written line does not
   * corrupt the next one.
   */
  async #write(lines: readonly LogLine[]): Promise<void> {
    const [older, newer] = this.#paths
    const bytes = Buffer.from(lines.map((line) => `\n${JSON.stringify(line)}`).join(''))
    const { size } = await stat(newer).catch(() => ({ size: 0 }))
    if (size === 0) makeOwnedDirectory(dirname(newer))
    else if (size + bytes.length > FILE_BYTES_MAX) await rename(newer, older)
    await appendFile(
      newer,
      bytes.subarray(bytes.indexOf('\n', Math.max(0, bytes.length - FILE_BYTES_MAX))),
      { mode: 0o600 },
    )
  }

  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#last.then(work)
    this.#last = result.catch(() => {})
    return result
  }
}
