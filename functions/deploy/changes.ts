/** The changes of a deployed function that need no project: rollback, start and removal. */

import { CommandError, UsageError } from '../../base/command-error.ts'
import type { Text } from '../../base/pure/advice.ts'
import { keysOfSchedule } from '../../client/coordination/schedule-keys.ts'
import type { Access } from '../../hosting/access.ts'
import type { Loss } from '../../protocol/status.ts'
import { haveSameClasses } from '../build/project/classes.ts'
import { deleteFilesExcept } from '../store/blob-files.ts'
import { blobsPrefix } from '../store/blobs.ts'
import {
  type FunctionRecord,
  isPaused,
  keyOf,
  keyOfPending,
  keyOfVersion,
  NO_BINDINGS,
  replacedBy,
  stoppedText,
  withSettingsOf,
} from '../store/record.ts'
import { whileHeld } from '../store/uploads.ts'
import { addVersion, exclusively, keptRecords, presentOf, previousCode } from '../store/versions.ts'
import { keepClasses } from './kept-classes.ts'
import { requireAsPlanned } from './losses.ts'
import { checkConsumers, checkStillKept, counterpartIn, othersOf, withEnv } from './shared-data.ts'
import { setStopped } from './stopping.ts'

/**
 * Whether the function exists, even if it has only secrets so far, or only the files of an
 * interrupted deploy or removal.
 */
async function exists({ client }: Access, name: string): Promise<boolean> {
  const prefixes = [keyOfPending(name), blobsPrefix(name), keyOfVersion(name, 0).slice(0, -1)]
  const pages = await Promise.all(
    prefixes.map((one) => client.list(one, { keysOnly: true, limit: 1 })),
  )
  return pages.some(({ items }) => items.length > 0) || (await client.get(keyOf(name))) !== null
}

export async function requireApp(access: Access, name: string): Promise<void> {
  if (!(await exists(access, name)))
    throw new CommandError('not-found', `there is no function ${name}`)
}

/**
 * Returns the version that a rollback of `present` would store. Its `codeOf` names the code: that
 * of version `to`, or else the previous one.
 */
export async function rolledBack(
  access: Access,
  present: FunctionRecord,
  to?: number,
): Promise<FunctionRecord> {
  const { name } = present
  const kept = await keptRecords(access, name)
  // A version that a rollback or a setting has made has no kept record of its own. It can be found
  // only if it is current, or if a kept version has replaced it.
  const known = [...kept, present, ...kept.map(replacedBy)].find((one) => one?.version === to)
  const earlier =
    to === undefined
      ? previousCode(kept, present)
      : kept.find((one) => one.codeOf === known?.codeOf)
  if (to !== undefined && earlier === undefined)
    throw new CommandError(
      'not-found',
      `a rollback must name a kept version of ${name}, but version ${to} is none`,
      kept.map((one) => `Version ${one.version} is of ${one.deployedAt}`).join('\n') || null,
    )
  if (earlier === undefined)
    throw new CommandError('not-found', `there is no earlier version of ${name} to roll back to`)
  if (present.codeOf !== 0 && !haveSameClasses(present.bindings, earlier.bindings)) {
    throw new UsageError(
      `a rollback must keep the Durable Object classes, but a migration has changed them since version ${earlier.version}`,
      'Deploy the earlier code with the present migrations and classes',
    )
  }
  // A rollback does not change data, so each binding keeps pointing to the same owning app.
  const bindings = withEnv(earlier.bindings, (one) => counterpartIn(present.bindings, one) ?? one)
  checkStillKept(present, bindings, await othersOf(access, name))
  return { ...withSettingsOf(present, earlier), bindings, stopped: present.stopped }
}

/** Whether a rollback to version `to` has nothing to do. */
export function hasCodeOf({ codeOf, version }: FunctionRecord, to: number | undefined): boolean {
  return codeOf > 0 && (codeOf === to || version === to)
}

/** Whether the present code came from a rollback, so that the next rollback goes further back. */
export async function isRolledBack(
  access: Access,
  { name, codeOf }: FunctionRecord,
): Promise<boolean> {
  const [newest] = await keptRecords(access, name)
  return codeOf > 0 && (newest?.codeOf ?? 0) > codeOf
}

/**
 * Deploys the previous code again, or that of version `to`. Each further rollback goes one more
 * version back, so only one with `to` or `ifVersion` is safe to repeat.
 */
export function rollBackApp(
  access: Access,
  name: string,
  { to, ifVersion }: Readonly<Partial<Record<'to' | 'ifVersion', number | undefined>>>,
): Promise<FunctionRecord> {
  return addVersion(access, name, (present) => {
    requireVersion(present, ifVersion ?? present.version)
    return rolledBack(access, present, to)
  })
}

export function requireVersion({ name, version }: FunctionRecord, wanted: number): void {
  if (version === wanted) return
  throw new CommandError(
    'compare-failed',
    `${name} must be at version ${wanted}, but is at ${version}, so nothing was changed`,
  )
}

/** Starts a copy that `undo` has made, or ends a pause. */
export async function startApp(access: Access, before: FunctionRecord): Promise<FunctionRecord> {
  const { name } = before
  checkConsumers(before, await othersOf(access, name))
  return setStopped(access, name, ({ stopped }) => {
    if (stopped?.is !== 'restoring' || isPaused(stopped)) return undefined
    throw new CommandError('unsafe', stoppedText(name, stopped))
  })
}

/** Returns what a removal would destroy. Throws if another function uses this one's data. */
export async function planRemoval(
  access: Access,
  name: string,
): Promise<{ readonly present: FunctionRecord; readonly losses: readonly Loss[] }> {
  const present = await presentOf(access, name)
  checkStillKept(present, NO_BINDINGS, await othersOf(access, name))
  const text = `This removes ${name} with all its versions, settings and secrets. Its stored data stays.`
  return { present, losses: [{ kind: 'app', text }] }
}

interface Removal {
  /** The version that the user has seen, or null to remove any. */
  readonly planned: FunctionRecord | null
  readonly warn: (text: Text) => void
  /** Called once the function has stopped. A failure of a later step does not undo that. */
  readonly onStopped?: () => void
}

export async function removeApp(
  access: Access,
  name: string,
  { planned, warn, onStopped }: Removal,
): Promise<void> {
  const { client } = access
  await exclusively(access, name, async (held) => {
    const present = await presentOf(access, name)
    if (planned) requireAsPlanned(planned, present)
    checkStillKept(present, NO_BINDINGS, await othersOf(access, name))
    if (present.stopped?.is === 'restoring' && !isPaused(present.stopped))
      warn(
        `half of a restore stays in the bucket of ${name}: empty that before you deploy under this name`,
      )
    await keepClasses(client, present).catch((error) => {
      // The removal must also work when the cluster's state is full.
      if (error?.code !== 'quota') throw error
      warn(`the list of the classes of ${name} could not be kept: ${error.message}`)
    })
    await whileHeld(access, held, [['delete', keyOf(name)]])
    onStopped?.()
    for (const key of Object.values(keysOfSchedule(keyOf(name))))
      await whileHeld(access, held, [['delete', key]])
    await deleteFilesExcept(client, name, [], () => whileHeld(access, held, []))
    // The versions are deleted last, so that a repeated removal still finds the function.
    for (const prefix of [keysOfSchedule(`${keyOf(name)}/`).newest, `${keyOf(name)}/`])
      await whileHeld(access, held, [['deleteRange', { prefix }]])
    const secrets = Object.keys(present.secrets).join(', ')
    if (secrets !== '') warn(`the secrets of ${name} are removed with it: ${secrets}`)
  })
}
