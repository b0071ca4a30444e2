/**
 * Recognises a folder that has no wrangler file, as a site or as a server. If it has the signs of
 * both, a flag decides, then the kind of the deployed app, and only then a guess.
 */

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { hintIn, UsageError } from '../../../base/command-error.ts'
import { advice, messageIn, onCluster } from '../../../base/pure/advice.ts'
import {
  otherModulesIn,
  programsIn,
  serverInFolder,
  serverOfPackage,
} from '../servers/recognise.ts'
import { unrunProcesses, unrunStarts } from '../servers/starts.ts'
import type { Job } from './compile.ts'
import { pagesOutputAt, pagesProjectAt, staticSiteAt } from './site/find-site.ts'
import { nameOfFolder, type Translation } from './translation.ts'
import type { Touch } from './wrangler-file.ts'

/**
 * A Pages project counts as a site too. It is a site's files with code in front of them, which may
 * restrict who gets those files.
 */
export type Kind = 'site' | 'server'

export interface FolderRequest {
  readonly path: string
  /** The function's name. Null uses the name in the wrangler file, or derives one. */
  readonly name: string | null
  readonly mode: Job['mode']
  readonly touch: Touch
  /** The value of `--kind`. */
  readonly kind?: Kind | null
  /** Returns the kind of the deployed app. It is called only if the folder has signs of both. */
  readonly deployedKind?: (name: string) => Promise<Kind | null>
}

/**
 * The result of reading the folder as a site or as a server. An error means that it looks like that
 * kind, but cannot be deployed as it.
 */
type Reading = Translation | Error | null

const OTHER = { site: 'server', server: 'site' } as const
const NEEDS = {
  site: 'an index.html, or the functions of a Pages project',
  server: 'a module that starts a server',
}

/** Returns null for a folder of neither kind. Throws CommandError. */
export async function recogniseFolder(request: FolderRequest): Promise<Translation | null> {
  const { path, touch, mode, kind = null } = request
  const pages = await attempt(() => pagesProjectAt(path, touch))
  const site =
    pages ??
    (await attempt(async () => (await pagesOutputAt(path, touch)) ?? staticSiteAt(path, touch)))
  const own = await attempt(() => serverInFolder(path, touch, mode))
  const server = own ?? (await attempt(() => serverOfPackage(path, touch, mode)))
  if (kind !== null && { site, server }[kind] === null)
    throw new UsageError(`--kind ${kind} needs ${NEEDS[kind]}, but ${path} has none`)
  if (site === null) return taken(server ?? unfollowed(path, touch))
  const programs = await programsIn(path, touch, mode).catch((error) => {
    // A broken deno.json must not stop a Pages project, which does not use it.
    if (pages === null) throw error
    return []
  })
  const serverCode = programs.flatMap(({ modules }) => modules)
  if (serverCode.length > 0) serverCode.push(...(await otherModulesIn(path, touch)))
  const unrun = mode === 'production' ? unrunProcesses(path, touch) : []
  const readings = {
    site: isUsable(site)
      ? { ...site, serverCode, warnings: [...(site.warnings ?? []), ...unrun] }
      : site,
    server: server ?? (programs.length > 0 ? noServer(path) : null),
  }
  if (kind !== null || readings.server === null) return taken(readings[kind ?? 'site'])
  // A static site may have a server only for other purposes: a Procfile starts one on platforms
  // that run only servers, and many sites have a script that runs a package's command as a preview.
  // Neither makes the folder a server.
  const isServer = existsSync(join(path, 'index.html'))
    ? programs.some(({ isUsual }) => isUsual)
    : own !== null
  return chosen(request, readings, pages === null && isServer ? 'server' : 'site')
}

async function chosen(
  { path, name, touch, deployedKind }: FolderRequest,
  readings: Readonly<Record<Kind, Reading>>,
  guess: Kind,
): Promise<Translation | null> {
  const alternative = readings[OTHER[guess]]
  if (!isUsable(readings[guess]) && !isUsable(alternative)) return taken(readings[guess])
  const app = name ?? nameOfFolder(isUsable(alternative) ? alternative.root : path, touch)
  const deployed = (app === null ? null : await deployedKind?.(app)) ?? null
  const kind = deployed ?? guess
  const reading = readings[kind]
  const howToChange = `For a ${OTHER[kind]}, pass --kind ${OTHER[kind]}`
  if (reading instanceof Error && kind !== guess) {
    const hint = hintIn(reading)
    throw new UsageError(
      advice`${`${app}`} is deployed as a ${kind}, but ${messageIn(reading)}`,
      hint === null ? howToChange : advice`${hint}\n${howToChange}`,
    )
  }
  const translation = taken(reading)
  if (translation === null || !isUsable(readings[OTHER[kind]])) return translation
  // If a server was added to an app that is deployed as a site, warn that it does not run.
  const hasNewServer = translation.site?.functions === null && translation.serverCode?.length
  if (deployed !== null && !hasNewServer) return translation
  const what = deployed === null ? `is taken for a ${kind}` : `${app} stays a ${kind}`
  const warning = `the folder could be a site or a server, and ${what}. ${howToChange}`
  return { ...translation, warnings: [warning, ...(translation.warnings ?? [])] }
}

function unfollowed(path: string, touch: Touch): Error | null {
  const unrun = unrunStarts(path, touch)
  if (unrun.length === 0) return null
  return new UsageError(
    `${path} has no wrangler file, no index.html and no known main module, and ${unrun.join(', and ')}`,
    advice`Give a name and the main module: ${onCluster('deploy <name> <file>')}`,
  )
}

function noServer(path: string): Error {
  return new UsageError(`the scripts of ${path} start no module that is a server`)
}

async function attempt(read: () => Reading | Promise<Reading>): Promise<Reading> {
  try {
    return await read()
  } catch (error) {
    return error as Error
  }
}

function isUsable(reading: Reading): reading is Translation {
  return reading !== null && !(reading instanceof Error)
}

function taken(reading: Reading): Translation | null {
  if (reading instanceof Error) throw reading
  return reading
}
