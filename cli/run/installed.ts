/** Checks that the program is installed. A replica would notice its absence only at a takeover. */
import { type SpawnSyncOptions, spawnSync } from 'node:child_process'
import { resolve } from 'node:path'
import type { RunArguments } from './arguments.ts'

/** A command that lies in the volume cannot be seen from here, and counts as present. */
export function isMissing(
  { command: [file = ''], folder }: RunArguments,
  options: Pick<SpawnSyncOptions, 'env' | 'uid' | 'gid'>,
): boolean {
  if (file.includes('/') && resolve(file).startsWith(`${resolve(folder)}/`)) return false
  const { status, error } = spawnSync('/bin/sh', ['-c', 'command -v -- "$0"', file], options)
  return status !== 0 && error === undefined
}
