/**
 * Formats tables: with borders and colour in the shell on a terminal, and as plain aligned columns
 * elsewhere.
 */

import Table from 'cli-table3'
import { alignedLines, widthsOf } from '../../base/text/columns.ts'
import type { View } from './types.ts'

/** Larger tables get no borders, because cli-table3 takes seconds for many thousand rows. */
const DRAWN_ROWS_MAX = 1000

/**
 * Formats a table, ending in a newline. The caller must have escaped control characters in the
 * cells.
 */
export function tableText(
  view: View,
  head: readonly string[],
  rows: readonly (readonly string[])[],
): string {
  const isDrawn = view.isShell && view.isTerminal && rows.length <= DRAWN_ROWS_MAX
  if (!isDrawn) return `${alignedLines(head, rows).join('\n')}\n`
  const table = new Table({
    head: [...head],
    // No line between rows: more of them fit on a screen.
    chars: { mid: '', 'left-mid': '', 'mid-mid': '', 'right-mid': '' },
    style: { head: view.color ? ['cyan'] : [], border: view.color ? ['grey'] : [] },
  })
  const columnWidth = Math.max(12, Math.floor((view.width() - 3 * head.length - 1) / head.length))
  const spare = unusedWidth(view, head, rows, columnWidth)
  for (const row of rows) table.push(row.map((cell) => cut(cell, columnWidth + spare)))
  return `${table.toString()}\n`
}

/**
 * Returns how much of the terminal's width stays unused if each column is cut to `columnWidth`
 * characters. The caller adds that to the cells' limit.
 */
function unusedWidth(
  view: View,
  head: readonly string[],
  rows: readonly (readonly string[])[],
  columnWidth: number,
): number {
  const narrow = widthsOf(head, rows).reduce((sum, width) => sum + Math.min(width, columnWidth), 0)
  return Math.max(0, view.width() - 3 * head.length - 1 - narrow)
}

function cut(text: string, lengthMax: number): string {
  const symbols = [...text]
  return symbols.length <= lengthMax ? text : `${symbols.slice(0, lengthMax - 1).join('')}…`
}

export { alignedLines }
