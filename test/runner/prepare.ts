/** Makes what several test files need, once and before any of them starts. */
import { execFile, spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { filesUnder, ROOT } from './options.ts'
import { TYPESCRIPT } from './run-file.ts'

const BUILT = join(ROOT, 'dist/node/cli.cjs')

function newestMs(path: string): number {
  const files = statSync(path).isDirectory() ? filesUnder(path) : [path]
  return Math.max(0, ...files.map((file) => statSync(file).mtimeMs))
}

export function buildIfStale(): void {
  const { include } = JSON.parse(readFileSync(join(ROOT, 'tsconfig.build.json'), 'utf8'))
  const sources: string[] = [
    ...include,
    'web',
    'scripts',
    'tsconfig.build.json',
    'tsconfig.base.json',
  ]
  const sourceMs = Math.max(...sources.map((path) => newestMs(join(ROOT, path))))
  if (existsSync(BUILT) && statSync(BUILT).mtimeMs > sourceMs) return
  console.log('building dist')
  const build = spawnSync('npm', ['run', '--silent', 'build'], { cwd: ROOT, stdio: 'inherit' })
  if (build.status !== 0) throw new Error('the build failed')
}

/** Installs the package for the `// packed` files, and returns the folder and the packed file. */
export async function installPackage(scratch: string): Promise<{ folder: string; file: string }> {
  console.log('packing and installing')
  const folder = join(scratch, 'installed')
  mkdirSync(folder)
  const { install } = await import('../support/process/installed.ts')
  return { folder, file: await install(folder) }
}

/**
 * A test file cannot build the release itself, because its network has no route to the registry.
 */
export async function buildRelease(): Promise<void> {
  const build = 'import(process.argv[1]).then((module) => module.haveRelease(module.LAST_RELEASE))'
  const module = new URL('../support/release.ts', import.meta.url).href
  await promisify(execFile)(process.execPath, ['--import', TYPESCRIPT, '--eval', build, module])
}
