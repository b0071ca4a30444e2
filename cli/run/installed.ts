/** Checks that the program is installed. A replica would notice its absence only at a takeover. */
import { type SpawnSyncOptions, spawnSync } from 'node:child_process'
import { existsSync, lstatSync, realpathSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import type { RunArguments } from './arguments.ts'

/** Resolves the symbolic links of the part of the path that exists. */
function realPathOf(path: string): string {
  return existsSync(path) ? realpathSync(path) : join(realPathOf(dirname(path)), basename(path))
}

/** Whether the path or a folder in it is a symbolic link to something that does not exist. */
function leadsNowhere(path: string): boolean {
  if (existsSync(path)) return false
  try {
    return lstatSync(path).isSymbolicLink()
  } catch {
    return leadsNowhere(dirname(path))
  }
}

/**
 * A command that may lie in the volume cannot be seen from here, and counts as present. So does a
 * broken link, which may lead there.
 */
export function isMissing(
  { command: [file = ''], folder }: RunArguments,
  options: Pick<SpawnSyncOptions, 'env' | 'uid' | 'gid'>,
): boolean {
  const volume = join(realPathOf(resolve(folder)), '/')
  const folders = file.includes('/') ? ['.'] : (options.env?.PATH?.split(':') ?? [])
  const paths = folders.map((one) => realPathOf(resolve(one, file)))
  if (paths.some((path) => path.startsWith(volume) || leadsNowhere(path))) return false
  const { status, error } = spawnSync('/bin/sh', ['-c', 'command -v -- "$0"', file], options)
  return status !== 0 && error === undefined
}
