/**
 * Maps a function's stack traces from its bundle to the project's source files and lines, in its
 * log and in `error.stack`.
 */

import { Console } from 'node:console'
import { inspect } from 'node:util'
import { causesText } from '../error-causes.ts'
import { SourceLookup } from './source-lookup.ts'

/** The name of the module in a frame that has no mapping. */
export const MODULE_NAME = 'function.js'

/** Matches a position in the function's module. Bun names the module `[source:N]`. */
const LOCATION = /(?:function\.js|\[source:\d+\]):(\d+):(\d+)/
const PROGRAM = import.meta.url.replace(/^.*\//, '')

/**
 * Installs source mapping for stack traces, and omits this program's own frames. The map is parsed
 * when the first stack is read.
 */
export function mapStacks(sourceMap: string | null): void {
  let lookup: SourceLookup | undefined
  const mapped = (_: string, line: string, column: string): string => {
    if (sourceMap !== null) lookup ??= new SourceLookup(sourceMap)
    return lookup?.find(Number(line), Number(column)) ?? `${MODULE_NAME}:${line}:${column}`
  }
  // Replace Bun's console, which ignores `error.stack` and prints lines of the bundle.
  if ('Bun' in globalThis) Object.assign(console, new Console(process.stdout, process.stderr))
  Error.prepareStackTrace = (error, sites) => {
    const frames = sites.map(String).filter((frame) => !frame.includes(PROGRAM))
    const lines = frames.map((frame) => `\n    at ${frame.replace(LOCATION, mapped)}`)
    return Error.prototype.toString.call(error) + lines.join('')
  }
}

/**
 * Formats the error from loading a module: its message and stack, without the runtime's internal
 * frames.
 */
export function reasonOf(error: unknown): string {
  const text = error instanceof Error ? (error.stack ?? `${error}`) : `it threw ${inspect(error)}`
  return (text + causesText(error)).replace(/\n {4}at (.* \()?(async )?(node:|ext:|native).*/g, '')
}
