/** Line ends in users' text files. */

/**
 * Turns CR-only line ends into LF, for a parser that would read the whole text as one line. Line
 * ends that have an LF stay as they are. Do not use it where a CR can be data, as in SQL.
 */
export function withLineFeeds(text: string): string {
  return text.replace(/\r+\n?/g, (ends) => (ends.endsWith('\n') ? ends : '\n'.repeat(ends.length)))
}

/** Removes one LF, CRLF or CR from the end. */
export function withoutLastLineEnd(text: string): string {
  return text.replace(/(\r\n?|\n)$/, '')
}
