/** The one reader of a project's text files (rule 68). It takes every encoding of decode.ts. */

import { lstatSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import type { Plugin } from 'esbuild'
import { failureOf, UsageError } from '../../../base/command-error.ts'
import { decodeSource, decodeText, encodingOf } from '../../../base/text/decode.ts'
import { withLineFeeds } from '../../../base/text/line-ends.ts'
import { INPUT_BYTES_MAX, readFileBytes } from '../../../base/text/read.ts'

/** Unlike `existsSync`, it counts a link that leads nowhere, so that reading it fails. */
export function isPresent(path: string): boolean {
  try {
    return lstatSync(path) !== undefined
  } catch {
    return false
  }
}

/** Returns the text of a configuration file, with LF as line end. Throws CommandError. */
export function projectText(path: string, bytesMax: number = INPUT_BYTES_MAX.config): string {
  const bytes = readFileBytes(path, bytesMax)
  try {
    return withLineFeeds(decodeText(bytes, path))
  } catch (error) {
    const { message, hint } = failureOf(error)
    throw new UsageError(`${path}:${firstBadLine(bytes)}${message.slice(path.length)}`, hint)
  }
}

function firstBadLine(bytes: Buffer): number {
  const text = new TextDecoder(encodingOf(bytes) ?? 'utf-8').decode(bytes)
  const lines = withLineFeeds(text).split('\n')
  const at = lines.findIndex((line) => /[\0\ufffd]/.test(line))
  return Math.max(at, 0) + 1
}

/**
 * Returns the text of a file that decides what is public, or '' if the folder has none. Throws
 * CommandError if the folder has it only under a mistaken name.
 */
export function decidingText(path: string): string {
  if (isPresent(path)) return projectText(path)
  refuseMisnamed(path)
  return ''
}

/**
 * Throws if the folder has this file under a mistyped name: with the `.txt` that Notepad adds, in
 * another letter case, with or without a plural s, or without its leading dot.
 */
export function refuseMisnamed(path: string): void {
  const folder = dirname(path)
  const name = basename(path)
  const stemOf = (one: string): string =>
    one
      .toLowerCase()
      .trimEnd()
      .replace(/\.txt$/, '')
      .replace(/^[._]?assets?[-_.]?ignore$/, '.assetsignore')
      .replace(/^_header$/, '_headers')
  const isMeant = (one: string): boolean => {
    const path = join(folder, one)
    if (statSync(path, { throwIfNoEntry: false })?.isFile() !== true) return false
    // A site may have an HTML fragment named `_header`. Unlike `_headers`, that has no line with a
    // path.
    return !/^_header\b/i.test(one) || /^[ \t]*(\/|https?:)/m.test(sourceText(path))
  }
  const near = readdirSync(folder).find(
    (one) => one !== name && stemOf(one) === name && isMeant(one),
  )
  if (near === undefined) return
  throw new UsageError(
    `${join(folder, near)} has no effect, because its name must be ${name}`,
    'Rename it',
  )
}

/** Returns the text of a page or script. Bytes that fit no encoding are read as UTF-8 anyway. */
export function sourceText(path: string): string {
  const bytes = readFileSync(path)
  try {
    return decodeSource(bytes, path)
  } catch {
    return bytes.toString()
  }
}

/** esbuild itself reads only UTF-8. This plugin comes after those that load files their own way. */
export const UTF16_SOURCES: Plugin = {
  name: 'UTF-16 sources',
  setup({ onLoad }) {
    onLoad({ filter: /\.[cm]?[jt]sx?$/, namespace: 'file' }, ({ path }) => {
      const isWide =
        !path.includes('node_modules') && encodingOf(readFileSync(path))?.startsWith('utf-16')
      return isWide ? { contents: sourceText(path), loader: 'default' } : null
    })
  },
}

export interface Line {
  /** The file and the line's number, as `PATH:3`. */
  readonly place: string
  /** It has no white space at either end. */
  readonly text: string
  readonly raw: string
}

/** Leaves out empty lines and comments. */
export function linesOf(text: string, file: string): Line[] {
  return text
    .split(/\r*\n/)
    .map((raw, at) => ({ place: `${file}:${at + 1}`, text: raw.trim(), raw }))
    .filter((line) => line.text !== '' && line.text[0] !== '#')
}
