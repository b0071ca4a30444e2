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
/** From version 2 on, Yarn makes a temporary folder instead. */
const LENT_FOLDER = /\/(node_modules\/\.bin|xfs-[\da-f]+)$/
const CACHE = /\/(_npx|dlx|dlx-\d+|\.?bunx-[^/]*)\//

/** Whether a runner has installed this file for itself, and may delete it at any time. */
export function liesInCache(path: string): boolean {
  return CACHE.test(path)
}

/**
 * Returns the words that repeat the runner's command, or null if none has started this program.
 * `found` is the first `raft-p2p` on the PATH.
 */
export function runnerCommand(found: string, script: string, env: Io['env']): string | null {
  if (!LENT_FOLDER.test(dirname(found))) return null
  const manager = env.npm_config_user_agent?.split('/')[0]
  if (manager === 'yarn' && liesInCache(script))
    return `yarn dlx ${fetchedAs(script.replace(/(\/dlx-\d+)\/.*/, '$1'), env, `${NAME}@`)}`
  const fetched = liesInCache(found) ? fetchedAs(resolve(found, '../../..'), env) : null
  switch (manager) {
    case 'npm':
      return `npx ${fetched ?? NAME}`
    case 'pnpm':
      return fetched === null ? `pnpm exec ${NAME}` : `pnpm dlx ${fetched}`
    case 'yarn':
      return `yarn ${NAME}`
    case 'bun': {
      const from = fetched === null || fetched === NAME ? '' : `--package ${fetched} `
      return `bunx ${'Bun' in globalThis ? '--bun ' : ''}${from}${NAME}`
    }
    default:
      return null
  }
}

/**
 * Returns what the runner was told to fetch into its project in the cache. After `npx git+URL` the
 * bare name would fetch whatever the registry has under it.
 */
function fetchedAs(project: string, env: Io['env'], prefix = ''): string {
  const source = dependencyOf(project)
  if (!/[:/]/.test(source) || source.startsWith('npm:')) return NAME
  if (!/^(file:|[./])/.test(source)) return pastable(prefix + source)
  const path = resolve(project, source.replace(/^file:/, ''))
  // In a checkout, npx links the checkout itself into its cache.
  return path === env.npm_config_local_prefix ? NAME : pastable(`${prefix}file:${path}`)
}

function dependencyOf(project: string): string {
  try {
    const manifest = decodeJsonObject(readFileSync(join(project, 'package.json')))
    return `${Object(manifest?.dependencies)[NAME] ?? ''}`
  } catch {
    return ''
  }
}
