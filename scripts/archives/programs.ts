/** Runs the programs that the build of an archive needs. */
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'

/** Returns the program's output, and throws if it fails. */
export function run(cwd: string, program: string, ...args: readonly string[]): string {
  return execFileSync(program, args, { cwd, encoding: 'utf8', stdio: 'pipe' }).trim()
}

/** No install script runs, because the packages may be those of another architecture. */
export function npm(cwd: string, ...args: readonly string[]): string {
  return run(
    cwd,
    'npm',
    ...args,
    '--ignore-scripts',
    '--prefer-offline',
    '--no-audit',
    '--loglevel=error',
  )
}

/** Packs a folder or a package of the registry into `cwd`, and returns the path of the file. */
export function pack(cwd: string, what: string): string {
  return join(cwd, npm(cwd, 'pack', what).split('\n').at(-1) ?? '')
}

export function sha256Of(path: string): string {
  return createHash('sha256').update(readFileSync(path)).digest('hex')
}
