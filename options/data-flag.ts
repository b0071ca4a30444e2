/** Formats `--data DIR`, quoted if needed, for a command that the user pastes into a shell. */
export function dataFlag(path: string): string {
  return `--data ${pastable(path)}`
}

/** Quotes one word of such a command, if needed. */
export function pastable(word: string): string {
  return /^[\w./@:+=,-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`
}
