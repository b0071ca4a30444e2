/** Logs an error that a function has not caught. */
import { causesText } from '../error-causes.ts'

/** `console.error` shows an error's properties, and its causes only to this depth. */
const INSPECTED_DEPTH = 2

export function logError(error: unknown, label?: string): void {
  console.error(...(label === undefined ? [] : [label]), error)
  const deeper = causesText(error, INSPECTED_DEPTH)
  if (deeper !== '') console.error(deeper.slice(1))
}
