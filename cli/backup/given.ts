/**
 * Reads the target, the key and `--at` of a `backup` command. Without a target, the command uses
 * the target and key of the cluster's backup schedule.
 */

import { backupAt } from '../../backup/calls/list.ts'
import { checkedKey, type NamedTarget, openTarget } from '../../backup/calls/opening.ts'
import type { Repository, StoredBackup } from '../../backup/repository.ts'
import type { Stage } from '../../backup/state-copy.ts'
import { expandHome, INPUT_BYTES_MAX, readTextFile } from '../../base/text/read.ts'
import type { Client } from '../../client/client.ts'
import { wordsElsewhere } from '../advice.ts'
import { type Invocation, switchFlag, textFlag, UsageError } from '../command.ts'
import { withFiles } from '../objects/requests.ts'
import { withProgress } from '../output/progress.ts'
import { showWaits } from '../output/waits.ts'
import { whenOf } from '../undo/when.ts'

export function namesKey(invocation: Invocation): boolean {
  return textFlag(invocation, 'key-file') !== null || switchFlag(invocation, 'no-encryption')
}

/** Returns null with `--no-encryption`. */
export function keyFileOf(invocation: Invocation): string | null {
  const file = textFlag(invocation, 'key-file')
  if ((file === null) === switchFlag(invocation, 'no-encryption')) return file && expandHome(file)
  throw new UsageError(
    `either --key-file FILE or --no-encryption is required, but ${file === null ? 'neither was' : 'both were'} given`,
  )
}

/**
 * Collects what the command line says about the target. As a side effect, the command from now on
 * prints a notice while it waits for the target or the cluster.
 */
export function namedTarget(invocation: Invocation, target: string | undefined): NamedTarget {
  showWaits(invocation.io)
  return {
    target,
    env: invocation.io.env,
    words: invocation.argv && wordsElsewhere(invocation.argv),
    namesKey: namesKey(invocation),
    key() {
      const file = keyFileOf(invocation)
      return file === null
        ? null
        : checkedKey(readTextFile(file, INPUT_BYTES_MAX.secret), `the key in ${file}`)
    },
  }
}

/**
 * Opens the given target, or else the scheduled one. Without a `client`, it connects to the cluster
 * only if no target is given.
 */
export async function openRepository(
  invocation: Invocation,
  given: string | undefined,
  client?: Client,
): Promise<Repository> {
  if (client === undefined && given === undefined)
    return withFiles(invocation, 'admin', (opened) => openRepository(invocation, given, opened))
  return openTarget(client ?? null, namedTarget(invocation, given))
}

export function stageOf(invocation: Invocation): Stage {
  return (label, total, work) => withProgress(invocation, { label, unit: 'bytes', total }, work)
}

export async function openBackup(
  invocation: Invocation,
  [given]: readonly (string | undefined)[] = invocation.args,
): Promise<[Repository, StoredBackup]> {
  const when = whenOf(invocation)
  const repository = await openRepository(invocation, given)
  return [repository, await backupAt(repository, when)]
}
