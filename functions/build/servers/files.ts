/** Chooses the files that a deployed server can read, such as its views and static files. */

import { existsSync, readdirSync, realpathSync, statSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { UsageError } from '../../../base/command-error.ts'
import type { Text } from '../../../base/pure/advice.ts'
import { IGNORE_FILE, IgnoreList } from '../project/ignore-list.ts'
import { lookalikeWarning, type Secret, secretAt } from '../project/secret-files.ts'
import type { Touch } from '../project/wrangler-file.ts'
import { upwardsFrom } from './manifests.ts'
import type { Server } from './server.ts'
import { packageOf, type Sources } from './sources.ts'

interface Search {
  readonly root: string
  readonly server: Server
  readonly sources: Sources
  readonly roomBytes: number
  readonly touch: Touch
}

/**
 * A search may visit a file once for each package. `secrets` remembers which secret each file
 * holds, so that it is read only the first time.
 */
interface Reading extends Search {
  readonly secrets: Map<string, Secret | null>
}

interface Found {
  readonly files: Set<string>
  readonly notes: string[]
}

const FILES_MAX = 5000
const UNNEEDED = `.* !.well-known node_modules package-lock.json pnpm-lock.yaml *.lock bun.lockb
  *.log *.node *.env /wrangler.*`.split(/\s+/)
/** Matches a part of a path in a string. */
const NAME = /(?<=['"`/])[^'"`/\n$]+(?=['"`/$])/g
const IN_PACKAGE = /\bnode_modules\/[\w@][\w@./-]*/g

/** Adds to `warnings`, and throws UsageError. */
export function projectFiles(given: Search, warnings: Set<Text>): string[] {
  const search: Reading = { ...given, secrets: new Map() }
  const { root, server, sources, roomBytes } = search
  const code = [...sources.own.values()].join('\n')
  const ofPackages = [
    ...sources.readByPackages,
    ...(code.match(IN_PACKAGE) ?? []).map((one) => join(root, one)),
  ]
  const beside = (own: readonly string[]): Found | null =>
    collect(search, [...own, ...ofPackages, ...sources.mayBeRead]) ??
    collectWhatFits(search, [...own, ...ofPackages])
  const whole = server.ownsFolder ? beside([root]) : null
  const found = whole ?? beside(namedIn(code, search))
  const limit = `${FILES_MAX} files and ${roomBytes} bytes beside its code`
  if (found === null) {
    throw new UsageError(
      `this server may have ${limit}, but the folders that it names hold more`,
      `Leave files out with ${join(root, IGNORE_FILE)}, or serve them as the "assets" of a wrangler file`,
    )
  }
  if (server.ownsFolder && whole === null) {
    warnings.add(
      `this server may have ${limit}, but ${root} holds more: it gets only the files and folders that its code names`,
    )
  }
  for (const note of found.notes) warnings.add(note)
  return [...found.files].sort()
}

/**
 * Adds the files that packages may read, one package at a time, and warns of the packages whose
 * files exceed the limit.
 */
function collectWhatFits(search: Reading, needed: readonly string[]): Found | null {
  const starts = [...needed]
  let found = collect(search, starts)
  if (found === null) return null
  const optional = [...search.sources.mayBeRead].sort()
  const notes: string[] = []
  for (const name of new Set(optional.map(packageOf))) {
    const paths = optional.filter((path) => packageOf(path) === name)
    const more = collect(search, [...starts, ...paths])
    found = more ?? found
    if (more !== null) starts.push(...paths)
    else if (name !== '')
      notes.push(
        `the package ${name} may read its own files, but they exceed the server's limit and are not deployed. Make room with ${IGNORE_FILE}`,
      )
  }
  return { files: found.files, notes: [...found.notes, ...notes] }
}

/** Returns the entries that the code names, in the folders from its modules up to the root. */
function namedIn(code: string, { root, sources }: Search): string[] {
  const names = new Set([...(code.match(NAME) ?? []), code.includes('.render(') && 'views'])
  const folders = new Set([...sources.own.keys()].flatMap((path) => upwardsFrom(dirname(path))))
  return [...folders]
    .filter((folder) => upwardsFrom(folder).includes(root))
    .flatMap((folder) =>
      readdirSync(folder).flatMap((one) => (names.has(one) ? join(folder, one) : [])),
    )
}

/** Returns null if the files below `starts` exceed a limit. */
function collect(
  { root, server, sources, roomBytes, touch, secrets }: Reading,
  starts: string[],
): Found | null {
  // Nitro builds the program and its public files into a hidden folder.
  const isOfNitro = [...sources.own.keys()].some((path) => path.startsWith(join(root, '.output/')))
  const ignored = new IgnoreList(root, touch, [
    ...UNNEEDED,
    ...(isOfNitro ? ['!/.output'] : []),
    ...(server.runtime === 'Deno' ? ['/vendor'] : []),
  ])
  const nameOf = (path: string): string => relative(root, path).replace(/^.*node_modules\//, '')
  const found: Found = { files: new Set(), notes: [] }
  let bytes = 0
  const visit = (path: string, above: readonly string[]): boolean => {
    if (!existsSync(path) || found.files.has(path)) return true
    const stat = statSync(path)
    const real = realpathSync(path)
    const name = nameOf(path)
    const asRule = stat.isDirectory() ? `${name}/` : name
    if (name.startsWith('..') || (name !== '' && ignored.ignores(asRule))) return true
    touch(path)
    if (!secrets.has(real)) secrets.set(real, secretAt(real))
    const secret = secrets.get(real) ?? null
    const isLookalike = secret?.certainty === 'unlikely'
    if (isLookalike && !ignored.names(asRule)) found.notes.push(lookalikeWarning(name, secret))
    if (secret !== null && !isLookalike && !ignored.asksFor(asRule, secret))
      found.notes.push(
        `${name} is not deployed, because it holds ${secret.what}${secret.certainty === 'certain' ? '' : `. To deploy it, add the line !${name.replace(/[*?\\]/g, '\\$&')} to ${IGNORE_FILE}`}`,
      )
    else if (stat.isFile()) {
      found.files.add(path)
      bytes += stat.size
    } else if (stat.isDirectory() && !above.includes(real)) {
      return readdirSync(path).every((one) => visit(join(path, one), [...above, real]))
    }
    return bytes <= roomBytes && found.files.size <= FILES_MAX
  }
  if (!starts.every((path) => visit(path, []))) return null
  ignored.refuseSlips([...found.files].map(nameOf))
  return found
}
