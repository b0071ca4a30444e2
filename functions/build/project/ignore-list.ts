/** The file `.assetsignore`, which has the syntax of `.gitignore`. */

import { basename, dirname, join, relative, resolve } from 'node:path'
import ignore, { type Ignore } from 'ignore'
import { UsageError } from '../../../base/command-error.ts'
import { decidingText, isPresent, type Line, linesOf } from './project-text.ts'
import type { Secret } from './secret-files.ts'
import { type Touch, WRANGLER_NAMES } from './wrangler-file.ts'

export const IGNORE_FILE = '.assetsignore'
const PROJECT_FILES = ['package.json', ...WRANGLER_NAMES]
const ANY_NAME = /[!/](\*+|\*\.\*)\/?\s*$/
/** Such a line says at most which type of file it means, as `!*.js` does. */
const ANY_STEM = /[!/][*?]+(\.[^/]*)?\/?\s*$/

/** These characters appear where a file in the code page of cmd.exe is read as Windows-1252. */
const MISREAD = /[\u00a1-\u00bf\u0152-\u02dc\u2010-\u2122\ufffd]/g

/** All names are relative to the folder, and that of a folder ends in a slash. */
export class IgnoreList {
  readonly #folder: string
  readonly #lines: readonly Line[]
  readonly #all: Ignore
  /** The `!` lines that say something about a file's own name, unlike `!site/**`. */
  readonly #asking: Ignore
  readonly #named: readonly string[]

  /**
   * Reads the folder's file. Its lines come after the patterns `usual`, and so can override them.
   * Throws CommandError.
   */
  constructor(folder: string, touch: Touch, usual: readonly string[] = []) {
    const file = join(folder, IGNORE_FILE)
    touch(file)
    this.#folder = folder
    // macOS may store a name with its accents decomposed, but editors write them composed.
    this.#lines = linesOf(decidingText(file).normalize(), file)
    const patterns = this.#lines.map(({ raw }) => raw)
    this.#all = ignore().add([...usual, ...patterns])
    this.#asking = ignore().add(patterns.filter((one) => one[0] === '!' && !ANY_NAME.test(one)))
    this.#named = this.#lines
      .flatMap(({ text }) => /^!((?:[^*?\\]|\\.)+?)\/?$/.exec(text)?.[1] ?? [])
      .map((one) => one.replaceAll(/\\(.)/g, '$1').toLowerCase())
  }

  ignores(name: string): boolean {
    return this.#all.ignores(name.normalize())
  }

  /** Whether a `!` line without wildcards has this very name, and not just a folder above it. */
  names(name: string): boolean {
    const path = `/${name.normalize().replace(/\/$/, '').toLowerCase()}`
    return this.#named.some((one) =>
      one.includes('/') ? path === join('/', one) : basename(path) === one,
    )
  }

  /** Whether a `!` line has a part of this file's own name, as `!index-*.js` does. */
  singlesOut(name: string): boolean {
    const lines = this.#lines.map(({ raw }) => raw)
    const asking = ignore().add(lines.filter((one) => one[0] === '!' && !ANY_STEM.test(one)))
    return this.names(name) || asking.test(name.normalize()).unignored
  }

  /** Whether a `!` line asks for a file although it may hold this secret. */
  asksFor(name: string, { certainty }: Secret): boolean {
    const isWeak = certainty === 'possible' || certainty === 'unlikely'
    const lists = [this.#all, this.#asking]
    if (isWeak && lists.every((one) => one.test(name.normalize()).unignored)) return true
    // As a pattern, the line `![id].json` does not match the file of that name.
    return certainty !== 'certain' && this.names(name)
  }

  /**
   * Throws UsageError for a line that was evidently meant to exclude one of these files, but does
   * not match it. A line that merely matches nothing is no mistake, because its file may not exist
   * in every build.
   */
  refuseSlips(published: readonly string[]): void {
    this.#refuseMisplaced(published)
    for (const { place, raw, text } of this.#lines) {
      for (const meant of text[0] === '!' ? [] : this.#readingsOf(raw)) {
        const names = meant.map((pattern) => {
          const rule = ignore().add(pattern)
          const isMeant = (one: string): boolean =>
            rule.ignores(one) && !this.#all.test(one).unignored
          return published.find((one) => isMeant(one.normalize()))
        })
        if (names.includes(undefined)) continue
        throw new UsageError(
          `${place}: ${JSON.stringify(raw)} does not match ${names[0]}, which would be published`,
          `Write ${meant.length === 1 ? 'this line' : 'one line for each of'}: ${meant.join(' ')}\nTo publish it, add the line: !/${literal(`${names[0]}`)}`,
        )
      }
    }
  }

  /**
   * Throws UsageError if a `.assetsignore` in another folder lists a published file. Unlike Git,
   * wrangler reads that file only at the top of the folder that it publishes.
   */
  #refuseMisplaced(published: readonly string[]): void {
    const top = resolve(this.#folder)
    const isProject = (folder: string): boolean =>
      PROJECT_FILES.some((one) => isPresent(join(folder, one)))
    const folders = new Set(!isProject(top) && isProject(dirname(top)) ? [dirname(top)] : [])
    for (const name of published)
      for (let one = dirname(name); one !== '.'; one = dirname(one)) folders.add(join(top, one))
    for (const folder of folders) {
      if (!isPresent(join(folder, IGNORE_FILE))) continue
      const other = new IgnoreList(folder, () => {})
      const isAbove = folder === dirname(top)
      // A list above that excludes this whole folder is meant for a deploy of the folder above.
      if (isAbove && other.ignores(`${basename(top)}/`)) continue
      for (const name of published.filter((one) => !this.names(one))) {
        const inner = relative(folder, join(top, name)).normalize()
        if (inner.startsWith('../') || !other.ignores(inner)) continue
        const line = other.#lines.findLast(({ raw }) => ignore().add(raw).ignores(inner))
        throw new UsageError(
          `${line?.place} lists ${name}, but has no effect in that folder`,
          `Add this line to ${join(this.#folder, IGNORE_FILE)}, or with a ! before it to publish the file: /${literal(name)}`,
        )
      }
    }
  }

  /**
   * Returns what the author of a mistyped line may have meant. Each reading is a list of patterns.
   */
  #readingsOf(raw: string): string[][] {
    const bare = raw
      .replaceAll(/\p{Cf}/gu, '')
      .replace(/\s(#|\/\/).*/, '')
      .replaceAll(/[^\S ]/g, ' ')
      .replaceAll(
        /^(\s*- )?[\s"'`\u2018\u2019\u201c\u201d]*|(?<![\s"'`\u2018\u2019\u201c\u201d,;])[\s"'`\u2018\u2019\u201c\u201d,;]+$/g,
        '',
      )
    const path = bare
      .replaceAll(/[\\/]+/g, '/')
      .replace(/^\.\//, '/')
      .replace(`${resolve(this.#folder)}/`, '/')
    const [first, ...rest] = path.replace(/^\//, '').split('/')
    const inner = first === basename(resolve(this.#folder)) ? `/${rest.join('/')}` : path
    const [, before = '', choices, after = ''] = /^(.*)\{([^{},]*,[^{}]*)\}(.*)$/.exec(path) ?? []
    const readings = [
      ...[bare, path, inner, path.replace(/\/$/, ''), path.replaceAll(MISREAD, '?')].map((one) => [
        one,
      ]),
      [path.replaceAll(/[[\]]/g, '\\$&')],
      path.split(/[\s,;]+/),
      ...(choices?.split(',').map((one) => [before + one.trim() + after]) ?? []),
    ]
    const isPattern = (one: string): boolean => /[^/]/.test(one) && one !== raw
    return readings.filter((patterns) => patterns.every(isPattern))
  }
}

function literal(name: string): string {
  return name.replaceAll(/[\\*?[\]]/g, '\\$&')
}
