/** Checks whether a unit would start, before its running node is stopped. */
import { spawnSync } from 'node:child_process'
import { statSync } from 'node:fs'
import { isAbsolute } from 'node:path'
import type { Owner } from '../../base/files/owner.ts'
import { JOIN_FLAGS } from '../../options/config.ts'
import { joinFlagsOf, programOf, type Unit } from './unit.ts'

const FILE_FLAGS = [
  'config',
  ...JOIN_FLAGS.filter(({ takes }) => takes === 'FILE').map(({ flag }) => flag),
]
const TRIAL_MS_MAX = 60_000

/** Names a file that the unit needs and that is gone, or returns null. It runs nothing. */
export function missingFile(unit: Unit, except = ''): string | null {
  const [runtime, ...args] = programOf(unit)
  const flags = unit.volume === undefined ? joinFlagsOf(unit) : {}
  const needed = [
    ['runtime', runtime],
    ['script', args.at(-1)],
    ['working directory', unit.workingDirectory],
    ...FILE_FLAGS.map((flag) => [`--${flag}`, flags[flag]]),
  ]
  const [what, path] = needed.find(([, one]) => one && one !== except && isGone(one)) ?? []
  return path ? `its ${what} ${path} does not exist` : null
}

/**
 * Runs the unit's command with `--print-config`, which checks its flags, topic and config file.
 * Returns why that fails, or null.
 */
export function failedTrial(unit: Unit, { uid, gid }: Owner): string | null {
  // Skip the trial if the command has specifiers or variables that an operator has added, because
  // only systemd can expand them.
  if (
    !unit.command.includes('join') ||
    unit.command.some((one) => /^[-@+!:]\/|%[a-z]|\$/i.test(one))
  )
    return null
  const [runtime = '', ...args] = unit.command
  const { status, stderr, error } = spawnSync(runtime, [...args, '--print-config'], {
    ...(unit.isSystem && { uid, gid }),
    cwd: unit.workingDirectory ?? '/',
    env: { PATH: process.env.PATH, ...unit.env },
    encoding: 'utf8',
    timeout: TRIAL_MS_MAX,
  })
  // Ignore permission errors. The trial runs without the supplementary groups of the service's
  // user, which may give access to a file.
  if (status === 0 || /EACCES|permission|may not/i.test(stderr ?? '')) return null
  return `a trial of its command has failed: ${error?.message ?? (stderr.trim() || `exit code ${status}`)}`
}

/**
 * Whether the file is known to be missing. A path that this user may not see, or that contains a
 * systemd specifier, is assumed to exist.
 */
function isGone(path: string): boolean {
  try {
    return isAbsolute(path) && !/%[a-z]/i.test(path) && !statSync(path, { throwIfNoEntry: false })
  } catch {
    return false
  }
}
