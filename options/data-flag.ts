/** Formats `--data DIR`, quoted if needed, for a command that the user pastes into a shell. */
export function dataFlag(path: string): string {
  return `--data ${/^[\w./@:+-]+$/.test(path) ? path : `'${path.replaceAll("'", "'\\''")}'`}`
}
