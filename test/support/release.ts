/**
 * The last release, built from its commit with its own lock file and its own build script. The
 * result is kept among the caches of this checkout, so only the first run pays for it.
 */
import { execFileSync, spawnSync } from 'node:child_process'
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { ROOT } from './process/harness.ts'
import { REGISTRY_TRUST } from './process/installed.ts'

export const LAST_RELEASE = '0.7.0'
export type Release = typeof LAST_RELEASE
/** The feature level of that release. It and all below it are frozen. */
export const RELEASED_LEVEL: number = 7
const COMMITS: Record<Release, string> = { [LAST_RELEASE]: 'b098d4d6' }

function folderOf(release: Release): string {
  return join(ROOT, 'node_modules/.cache', `raft-p2p-${COMMITS[release]}`)
}

export function releaseCli(release: Release): string {
  return join(folderOf(release), 'dist/node/raft-p2p.cjs')
}

/**
 * Builds it if need be. Where the history lacks the commit, as in a shallow clone, it prints the
 * reason to skip and returns false.
 */
export function haveRelease(release: Release): boolean {
  const folder = folderOf(release)
  const commit = COMMITS[release]
  if (existsSync(folder)) return true
  if (spawnSync('git', ['cat-file', '-e', `${commit}^{commit}`], { cwd: ROOT }).status !== 0) {
    console.log(`SKIP version ${release}: its commit is not in the history here`)
    return false
  }
  const work = mkdtempSync(join(tmpdir(), 'rp2p-release-'))
  const staged = `${folder}.${process.pid}`
  try {
    build(commit, work)
    mkdirSync(dirname(folder), { recursive: true })
    for (const name of ['package.json', 'dist', 'node_modules']) {
      cpSync(join(work, name), join(staged, name), { recursive: true, verbatimSymlinks: true })
    }
    // Another run may have been quicker.
    if (!existsSync(folder)) renameSync(staged, folder)
  } finally {
    for (const path of [work, staged]) rmSync(path, { recursive: true, force: true })
  }
  return true
}

function build(commit: string, work: string): void {
  const source = execFileSync('git', ['archive', commit], { cwd: ROOT, maxBuffer: 1 << 28 })
  execFileSync('tar', ['-x', '-C', work], { input: source })
  const env = { ...process.env, ...REGISTRY_TRUST }
  const npm = (...args: string[]) => execFileSync('npm', args, { cwd: work, env, stdio: 'pipe' })
  const quietly = ['--ignore-scripts', '--prefer-offline', '--no-audit', '--no-fund']
  npm('ci', ...quietly)
  npm('run', 'build')
  npm('prune', '--omit=dev', ...quietly)
}

/** A module of the release, by its path below dist/. */
export function importRelease<Module>(release: Release, path: string): Promise<Module> {
  return import(pathToFileURL(join(folderOf(release), 'dist', path)).href)
}

/**
 * Unpacks a folder of the release's examples/ into `place`, where it imports the release, and
 * returns its path.
 */
export function releaseExample(release: Release, name: string, place: string): string {
  const commit = COMMITS[release]
  const source = execFileSync('git', ['archive', commit, `examples/${name}`], { cwd: ROOT })
  execFileSync('tar', ['-x', '-C', place], { input: source })
  writeFileSync(join(place, 'package.json'), '{ "type": "module" }')
  mkdirSync(join(place, 'node_modules'))
  symlinkSync(folderOf(release), join(place, 'node_modules/raft-p2p'))
  return join(place, 'examples', name)
}
