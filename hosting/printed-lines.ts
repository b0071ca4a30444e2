/**
 * Reads what a function's process prints. A huge line is cut before it is decoded, because the host
 * serves all functions on one thread.
 */
import type { Readable } from 'node:stream'
import { redactorOf, type Secrets } from './redaction.ts'

const LINE_BYTES_MAX = 256 * 1024
/** Of a line that was cut, this much is logged. In workerd's JSON it may hold many short lines. */
const CUT_CHARS_MAX = 4000
const NEWLINE = 0x0a

export function readLines(input: Readable, take: (line: string, isCut: boolean) => void): void {
  let parts = [] as Buffer[]
  let bytes = 0
  const add = (part: Buffer): void => {
    if (bytes < LINE_BYTES_MAX) parts.push(part.subarray(0, LINE_BYTES_MAX - bytes))
    bytes += part.length
  }
  const end = (): void => {
    take(`${Buffer.concat(parts)}`.replace(/\r$/, ''), bytes > LINE_BYTES_MAX)
    ;[parts, bytes] = [[], 0]
  }
  input.on('data', (chunk: Buffer) => {
    let from = 0
    for (let at = chunk.indexOf(NEWLINE); at !== -1; at = chunk.indexOf(NEWLINE, from)) {
      add(chunk.subarray(from, at))
      end()
      from = at + 1
    }
    add(chunk.subarray(from))
  })
  input.on('end', () => bytes > 0 && end())
}

/**
 * Returns what to log of a line that was cut. Its end is dropped, because that may be the first
 * part of a secret, which redaction would miss.
 */
export function startOfCut(line: string, secrets: Secrets): string {
  const longest = Math.max(1, ...Object.values(secrets).map(({ length }) => length))
  const start = redactorOf(secrets)(line).slice(0, -longest).slice(0, CUT_CHARS_MAX)
  return `[cut: a message may have ${LINE_BYTES_MAX / 1024} KiB] ${start}`
}
