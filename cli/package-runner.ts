/**
 * Recognises a start by `npx`, `bunx`, pnpm or Yarn. Each puts a folder with the program on the
 * PATH of that one command, so `raft-p2p` is not found in the user's shell.
 */
import { readFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { decodeJsonObject } from '../base/json.ts'
import { pastable } from '../options/data-flag.ts'
import type { Io } from './command.ts'

const NAME = 'raft-p2p'
/**
 * Matches the folder that a runner adds to the PATH: node_modules/.bin, or the temporary folder of
 * Yarn 2 and later.
 */
const LENT_FOLDER = /\/(node_modules\/\.bin|xfs-[\da-f]+)$/
/**
 * Keeps a hint that is pasted in another folder from running the registry's package of that name.
 */
const INSTALLED_ONLY = '--no-install'
const CACHE = /\/(_npx|dlx|dlx-\d+|\.?bunx-[^/]*)\//

/** Whether a runner has installed this file for itself, and may delete it at any time. */
export function liesInCache(path: string): boolean {
  return CACHE.test(path)
}

/**
 * Returns the runner's command that starts this program again, such as `yarn raft-p2p`, or null if
 * no runner has started it. `found` is the first `raft-p2p` on the PATH.
 */
export function runnerCommand(found: string, script: string, env: Io['env']): string | null {
  if (!LENT_FOLDER.test(dirname(found))) return null
  const manager = env.npm_config_user_agent?.split('/')[0]
  if (manager === 'yarn' && liesInCache(script))
    return `yarn dlx ${fetchedAs(script.replace(/(\/dlx-\d+)\/.*/, '$1'), env, `${NAME}@`) ?? NAME}`
  const fetched = liesInCache(found) ? fetchedAs(resolve(found, '../../..'), env) : null
  switch (manager) {
    case 'npm':
      return `npx ${fetched ?? `${INSTALLED_ONLY} ${NAME}`}`
    case 'pnpm':
      return fetched === null ? `pnpm exec ${NAME}` : `pnpm dlx ${fetched}`
    case 'yarn':
      return `yarn ${NAME}`
    case 'bun': {
      const from =
        fetched === null ? `${INSTALLED_ONLY} ` : fetched === NAME ? '' : `--package ${fetched} `
      return `bunx ${'Bun' in globalThis ? '--bun ' : ''}${from}${NAME}`
    }
    default:
      return null
  }
}

/**
 * Returns the package specifier that the runner has fetched, by reading the package.json in its
 * cache. After `npx git+URL`, a hint with the bare name would fetch whatever package has that name
 * in the registry.
 */
function fetchedAs(project: string, env: Io['env'], prefix = ''): string | null {
  const source = dependencyOf(project)
  if (!/[:/]/.test(source) || source.startsWith('npm:')) return NAME
  if (!/^(file:|[./])/.test(source)) return pastable(prefix + source)
  const path = resolve(project, source.replace(/^file:/, ''))
  // In a clone of raft-p2p itself, npx links that clone into its cache, and fetches nothing.
  return path === env.npm_config_local_prefix ? null : pastable(`${prefix}file:${path}`)
}

function dependencyOf(project: string): string {
  try {
    const manifest = decodeJsonObject(readFileSync(join(project, 'package.json')))
    return `${Object(manifest?.dependencies)[NAME] ?? ''}`
  } catch {
    return ''
  }
}
