/** What a command takes away from the present version of a function. */

import { CommandError } from '../../base/command-error.ts'
import { withData } from '../build/project/classes.ts'
import type { Project } from '../build/project/project.ts'
import type { FunctionRecord } from '../store/record.ts'

/** Throws if another command has stored a version since the plan that the user has confirmed. */
export function requireAsPlanned(
  planned: FunctionRecord | null,
  present: FunctionRecord | null,
): void {
  if (planned?.version === present?.version && planned?.deployedAt === present?.deployedAt) return
  throw new CommandError(
    'compare-failed',
    `another command has changed ${(present ?? planned)?.name} since the plan, so nothing was changed`,
    'Run the command again, to see the present plan',
  )
}

export function deletedClasses({ bindings }: FunctionRecord, { stored }: Project): string[] {
  const remaining = stored.bindings.workerd?.classes.map(({ storageKey }) => storageKey) ?? []
  return withData(bindings.workerd)
    .classes.filter(({ storageKey }) => !remaining.includes(storageKey))
    .map(({ className }) => className)
}

/**
 * Warns of the hosts and crons that a deploy drops, because a list in a flag or in the wrangler
 * file replaces the present one. An explicit `none` needs no warning.
 */
export function droppedSettings(
  present: FunctionRecord,
  { config }: Project,
  flags: Partial<Pick<FunctionRecord, 'hosts' | 'crons'>>,
): string[] {
  const texts = (crons: FunctionRecord['crons']): string[] => crons.map(({ text }) => text)
  const lists = [
    ['host', flags.hosts, present.hosts, flags.hosts ?? config?.hosts ?? present.hosts],
    [
      'cron',
      flags.crons,
      texts(present.crons),
      texts(flags.crons ?? config?.crons ?? present.crons),
    ],
  ] as const
  return lists.flatMap(([flag, given, before, after]) => {
    const dropped = before.filter((one) => !after.includes(one))
    if (dropped.length === 0 || given?.length === 0) return []
    return `${given ? `--${flag}` : 'the wrangler file'} replaces the ${flag}s of ${present.name}, which drops ${dropped.join(', ')}`
  })
}
