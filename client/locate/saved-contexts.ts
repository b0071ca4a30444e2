/**
 * A context is a name for the flags that lead to one cluster. All contexts lie in one file that
 * only the user can read, because it holds topics and tokens.
 */

import { dirname, join } from 'node:path'
import { CommandError, UsageError } from '../../base/command-error.ts'
import { decodeJson } from '../../base/json.ts'
import { advice, locally } from '../../base/pure/advice.ts'
import { type Checked, listOf, objectOf, optional, orNull, text } from '../../base/pure/shapes.ts'
import { APPLICATION_FOLDER, dataRoot } from '../../directory/directory.ts'
import { acquireLock } from '../../directory/lock.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { clusterOfSettings } from './named-cluster.ts'
import type { Wanted } from './wanted.ts'
import { type Env, textFlag } from './wanted.ts'

/** The built-in context for the nodes of this machine. It is never saved. */
export const LOCAL = 'local'
export const CONTEXTS_MAX = 1000
/** Each of these flags names a cluster. */
export const CLUSTER_FLAGS = ['connect', 'topic', 'topic-file', 'data'] as const
const LOCK_ATTEMPTS = 500
const LOCK_PAUSE_MS = 20

const isText = text(Number.MAX_SAFE_INTEGER)
const isFlags = objectOf({
  connect: optional(isText),
  topic: optional(isText),
  bootstrap: optional(isText),
  data: optional(isText),
  token: optional(isText),
  'tls-ca': optional(isText),
})
const isContext = objectOf({ name: isText, flags: isFlags })
const isSaved = objectOf({ current: orNull(isText), contexts: listOf(isContext, CONTEXTS_MAX) })

export type Context = Checked<typeof isContext>
export type SavedContexts = Checked<typeof isSaved>

function pathIn(env: Env): string {
  return join(dataRoot(env), APPLICATION_FOLDER, 'contexts.json')
}

/**
 * Reads the saved contexts. It throws for a damaged file, because ignoring the file could send a
 * command to the wrong cluster.
 */
export function loadContexts(env: Env): SavedContexts {
  const path = pathIn(env)
  const bytes = nodeDisk.read(path)
  if (bytes === null) return { current: null, contexts: [] }
  const saved = decodeJson(bytes)
  if (isSaved(saved)) return saved
  throw new CommandError(
    'io',
    `${path} is damaged`,
    advice`Remove it, then: ${locally('context add <name>')}`,
  )
}

/**
 * Runs `change` on the saved contexts under a lock, so that commands that run at once do not undo
 * each other's changes.
 */
export async function changeContexts<T>(
  env: Env,
  change: (saved: SavedContexts) => T | Promise<T>,
): Promise<T> {
  const folder = dirname(pathIn(env))
  nodeDisk.makeDirectory(folder)
  for (let attempt = 1; attempt <= LOCK_ATTEMPTS; attempt++) {
    const lock = await acquireLock(nodeDisk, folder).catch((error) => {
      if (error.code !== 'locked') throw error
      return new Promise<null>((resolve) => setTimeout(resolve, LOCK_PAUSE_MS, null))
    })
    if (lock === null) continue
    try {
      return await change(loadContexts(env))
    } finally {
      await lock.release()
    }
  }
  throw new CommandError('locked', `another command is changing ${pathIn(env)}`, 'Try again')
}

export function saveContexts(env: Env, saved: SavedContexts): void {
  const path = pathIn(env)
  nodeDisk.makeDirectory(dirname(path))
  nodeDisk.replace(path, Buffer.from(`${JSON.stringify(saved, null, 2)}\n`))
}

export function contextCalled(name: string, { contexts }: SavedContexts): Context {
  const context = contexts.find((one) => one.name === name)
  if (context !== undefined) return context
  throw new UsageError(
    `there is no context ${name}`,
    advice`See which there are with: ${locally('context')}`,
  )
}

/**
 * Adds the flags of the applicable context, and its name as `context`. A context is never combined
 * with another source of addresses, so that its token cannot be sent to another cluster.
 */
export function withContext<Given extends Wanted>(given: Given): Given {
  const name = nameFor(given)
  if (name === null || name === LOCAL) return given
  const saved = isFlags.pick(contextCalled(name, loadContexts(given.io.env)).flags)
  const own = Object.entries(given.flags).filter(([, value]) => value !== undefined)
  return { ...given, flags: { ...saved, ...Object.fromEntries(own), context: name } }
}

/**
 * Returns the applicable context's name, or null. Flags take precedence, then the environment and
 * the config file, then the current context.
 */
function nameFor(given: Wanted): string | null {
  const { env } = given.io
  const named = textFlag(given, 'context')
  const other = CLUSTER_FLAGS.find((flag) => textFlag(given, flag) !== null)
  if (named !== null && other !== undefined) {
    throw new UsageError(`--context and --${other} exclude each other`)
  }
  if (named !== null || other !== undefined) return named
  const { data, connect, topic } = clusterOfSettings(given)
  if ((data ?? connect) !== null || (topic !== null && topic.kind !== 'default-file')) return null
  return env.RAFT_P2P_CONTEXT || loadContexts(env).current
}
