/** Aligns text in columns. */

/** Columns of text without colour or borders: the same on a terminal and in a pipe. */
export function alignedLines(
  head: readonly string[],
  rows: readonly (readonly string[])[],
): string[] {
  const widths = widthsOf(head, rows)
  return [head, ...rows].map((row) =>
    row
      .map((cell, column) => cell.padEnd(widths[column] ?? 0))
      .join('  ')
      .trimEnd(),
  )
}

export function widthsOf(head: readonly string[], rows: readonly (readonly string[])[]): number[] {
  return head.map((name, column) =>
    rows.reduce((most, row) => Math.max(most, row[column]?.length ?? 0), name.length),
  )
}
