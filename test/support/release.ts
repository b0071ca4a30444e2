/**
 * The real releases: each is its commit, built with its own lock file and its own build script. The
 * result is kept among the caches of this checkout, so only the first run pays for it.
 */
import { execFileSync, spawnSync } from 'node:child_process'
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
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

export const RELEASES = {
  '0.1.0': { commit: '531e752', featureLevel: 1 },
  '0.2.0': { commit: '3c3beb36', featureLevel: 2 },
  // This commit calls itself 0.2.0, so only its feature level tells it from that release.
  '0.3.0': { commit: 'fda743b0', featureLevel: 3 },
  '0.4.0': { commit: 'f320f972', featureLevel: 4 },
  '0.5.0': { commit: '34272f8a', featureLevel: 5 },
  '0.6.0': { commit: 'e9900c31', featureLevel: 6 },
  '0.7.0': { commit: 'b098d4d6', featureLevel: 7 },
} as const
export type Release = keyof typeof RELEASES
/** The highest feature level that a release has. It and all below it are frozen. */
export const RELEASED_LEVEL = Math.max(...Object.values(RELEASES).map((one) => one.featureLevel))

const ALL = Object.keys(RELEASES) as Release[]
export const LAST_RELEASE = ALL.at(-1) as Release
export const EARLIER_RELEASES = ALL.slice(0, -1)
/** The gate runs mixed clusters only with these. */
export const FIRST_AND_LAST = ALL.filter((_, at) => at === 0 || at === ALL.length - 1)
export const BETWEEN = ALL.slice(1, -1)

function folderOf(release: Release): string {
  return join(ROOT, 'node_modules/.cache', `raft-p2p-${RELEASES[release].commit}`)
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
  const { commit } = RELEASES[release]
  if (existsSync(folder)) return true
  if (spawnSync('git', ['cat-file', '-e', `${commit}^{commit}`], { cwd: ROOT }).status !== 0) {
    console.log(`SKIP version ${release}: its commit is not in the history here`)
    return false
  }
  const work = mkdtempSync(join(tmpdir(), 'rp2p-release-'))
  const staged = `${folder}.${process.pid}`
  try {
    build(commit, work)
    if (release === '0.1.0') allowNetwork(work)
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

/**
 * The functions of 0.1.0 have no network from Node 25 on, which requires a permission for it. This
 * adds the flag, so that the release behaves as on the versions of Node that it was made for.
 */
function allowNetwork(work: string): void {
  for (const file of ['cli.cjs', 'functions/function-process.js']) {
    const path = join(work, 'dist/node', file)
    const code = readFileSync(path, 'utf8')
    const allowed = code.replace(/['"]--experimental-permission['"],/, '$& "--allow-net",')
    if (allowed === code) throw new Error(`${path} must name the flags of a function, but does not`)
    writeFileSync(path, allowed)
  }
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
  const { commit } = RELEASES[release]
  const source = execFileSync('git', ['archive', commit, `examples/${name}`], { cwd: ROOT })
  execFileSync('tar', ['-x', '-C', place], { input: source })
  writeFileSync(join(place, 'package.json'), '{ "type": "module" }')
  mkdirSync(join(place, 'node_modules'))
  symlinkSync(folderOf(release), join(place, 'node_modules/raft-p2p'))
  return join(place, 'examples', name)
}
