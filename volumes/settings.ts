/**
 * The flags of `run` that belong to the volume. If machines differed in them, a takeover could lose
 * files, ports or the meaning of `fsync`.
 */
import ignore from 'ignore'
import { CommandError } from '../base/command-error.ts'
import { advice, onCluster } from '../base/pure/advice.ts'
import { pastable } from '../options/data-flag.ts'
import type { BaseRecord, VolumeSettings } from '../protocol/volume-records.ts'
import type { Tree } from './copy/tree.ts'
import type { Term } from './term.ts'

/** The result takes a path whose bytes the string holds as Latin-1. */
export function matcherOf({ local }: VolumeSettings): (path: string) => boolean {
  if (local.length === 0) return () => false
  const matcher = ignore({ ignorecase: false, allowRelativePaths: true }).add(local)
  return (path) => matcher.ignores(`${Buffer.from(path, 'latin1')}`)
}

/** Returns the settings as the flags of `volumes set`. */
function flagsOf({ local, ports, fsync }: VolumeSettings): string[] {
  return [
    ...local.map((pattern) => `--local ${pastable(pattern)}`),
    ...(ports.length === 0 ? [] : [`--port ${ports.join(',')}`]),
    ...(fsync === 'cluster' ? [] : [`--fsync ${fsync}`]),
  ]
}

export function settingsText(settings: VolumeSettings): string {
  return flagsOf(settings).join(' ') || 'no --local, --port or --fsync'
}

/** The order of patterns matters only if one is an exception. The first port is the default. */
function identityOf({ local, ports, fsync }: VolumeSettings): string {
  const patterns = local.some((one) => one.startsWith('!')) ? local : [...new Set(local)].sort()
  return JSON.stringify([patterns, ports[0], ports.toSorted(), fsync])
}

export function requireSettings(name: string, { settings }: BaseRecord, own: VolumeSettings): void {
  if (Boolean(settings?.isProject) !== Boolean(own.isProject))
    throw new CommandError(
      'not-empty',
      `the volume ${name} belongs to ${own.isProject ? 'a program of `run`' : 'a project'}`,
      'Choose another name',
    )
  if (settings === undefined || identityOf(settings) === identityOf(own)) return
  throw refusal(
    name,
    own,
    `the volume ${name} has ${settingsText(settings)}, but this line has ${settingsText(own)}`,
  )
}

/** Gives a volume of 0.7.0 the settings of its first new primary, and returns the new base. */
export async function adoptSettings(
  term: Term,
  base: BaseRecord,
  own: VolumeSettings,
  tree: Tree,
): Promise<BaseRecord> {
  if (base.settings !== undefined) return base
  const { name } = term.store
  const isLocal = matcherOf(own)
  const [path] =
    tree.walk().find(([one, { entries }]) => entries === undefined && isLocal(one)) ?? []
  if (path !== undefined)
    throw refusal(
      name,
      own,
      `the volume ${name} replicates ${Buffer.from(path, 'latin1')}, but --local of this line matches it`,
    )
  return storeSettings(term, base, own)
}

export async function storeSettings(
  term: Term,
  base: BaseRecord,
  settings: VolumeSettings,
): Promise<BaseRecord> {
  const changed = { ...base, settings }
  await term.commit([['put', term.store.keys.base, JSON.stringify(changed)]])
  return changed
}

function refusal(name: string, own: VolumeSettings, message: string): CommandError {
  const command = onCluster(['volumes set', name, ...flagsOf(own)].join(' '))
  return new CommandError(
    'unsafe',
    message,
    advice`Start \`run\` with the flags of the volume, as on every machine. Or, to change them to those of this line: ${command}`,
  )
}
