/** Reads the Range header of a request for a file. */
import type { IncomingMessage } from 'node:http'

export type Range = readonly [start: number, end: number]

/** A malformed Range, or one with several ranges, gets the whole file. */
export function rangeOf(
  { method, headers }: Pick<IncomingMessage, 'method' | 'headers'>,
  etag: string,
  size: number,
): Range | null {
  if (method !== 'GET' || size === 0 || (headers['if-range'] ?? etag) !== etag) return null
  return rangeIn((headers.range ?? '').replace(/= +/, '='), size)
}

/** Returns null unless the header names one range. Its start may lie beyond the end of the file. */
export function rangeIn(header: string, size: number): Range | null {
  const [, first = '', last = ''] = /^bytes=(\d*)-(\d*)$/i.exec(header) ?? []
  if (first === '') return last === '' ? null : [Math.max(0, size - Number(last)), size]
  if (last === '') return [Number(first), size]
  return Number(first) > Number(last) ? null : [Number(first), Math.min(size, Number(last) + 1)]
}
