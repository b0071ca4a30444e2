/** A wall clock and a disk for one machine of a test. */
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ROOT, temporaryDirectory } from '../../../support/process/harness.ts'

const SOURCES = join(ROOT, 'test/fixtures/wall-clock')

/** Returns the wall clock of a node with `env`, its host and its instances, or null without cc. */
export function fakeClock() {
  const folder = temporaryDirectory()
  const file = join(folder, 'offset')
  const library = join(folder, 'offset.so')
  if (process.platform !== 'linux' || spawnSync('cc', ['--version']).status !== 0) {
    console.log('SKIP a C compiler for Linux is not installed here')
    return null
  }
  execFileSync('cc', ['-shared', '-fPIC', '-o', library, join(SOURCES, 'offset.c')])
  writeFileSync(file, Int32Array.of(0))
  return {
    env: {
      LD_PRELOAD: library,
      CLOCK_OFFSET_FILE: file,
      NODE_OPTIONS: `--require "${SOURCES}/inherit.cjs"`,
    },
    setOffset: (seconds: number) => writeFileSync(file, Int32Array.of(seconds), { flag: 'r+' }),
  }
}

/**
 * Makes a data directory whose working files have a disk of their own. Returns null without root.
 */
export function smallDisk(megabytes: number) {
  const data = temporaryDirectory()
  const path = join(data, 'functions.d')
  mkdirSync(path)
  if (spawnSync('mount', ['-t', 'tmpfs', '-o', `size=${megabytes}m`, 'tmpfs', path]).status !== 0) {
    console.log('SKIP tmpfs mount: not permitted here')
    return null
  }
  const ballast = join(path, 'ballast')
  return {
    data,
    path,
    fill: () => void spawnSync('dd', ['if=/dev/zero', `of=${ballast}`, 'bs=64k']),
    free: () => rmSync(ballast, { force: true }),
    unmount: () => void execFileSync('umount', ['-l', path]),
  }
}

/** Lists what is no folder below this path. A folder that vanishes meanwhile counts as empty. */
export function filesBelow(path: string): string[] {
  try {
    return readdirSync(path, { withFileTypes: true }).flatMap((one) =>
      one.isDirectory() ? filesBelow(join(path, one.name)) : join(path, one.name),
    )
  } catch {
    return []
  }
}

export function removeAll(paths: readonly string[]): void {
  for (const path of paths) rmSync(path, { recursive: true, force: true, maxRetries: 3 })
}
