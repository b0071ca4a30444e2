/** Finds a project's manifests, packages and modules. */
import { existsSync, readdirSync, statSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { Runtime } from '../../workerd/server-program.ts'
import { packageIn } from '../project/translation.ts'
import { Table, type Touch, tableOf } from '../project/wrangler-file.ts'

export const MODULE = /\.[cm]?[jt]sx?$/
const DENO_NAMES = ['deno.json', 'deno.jsonc']
const EXTENSIONS = ['ts', 'js', 'mjs', 'cjs', 'mts', 'tsx', 'jsx']
const NOT_OF_THE_PROGRAM = /^(\.|node_modules$|tests?$|__tests__$)|[.-](spec|test)\.\w+$/

export function isFile(path: string): boolean {
  return existsSync(path) && statSync(path).isFile()
}

/** Returns the folder and those above it. */
export function upwardsFrom(folder: string): string[] {
  return folder === dirname(folder) ? [folder] : [folder, ...upwardsFrom(dirname(folder))]
}

export function rootOf(main: string): string {
  const isRoot = (folder: string): boolean =>
    ['package.json', ...DENO_NAMES].some((name) => isFile(join(folder, name)))
  return upwardsFrom(dirname(main)).find(isRoot) ?? dirname(main)
}

export function denoFileIn(root: string, touch: Touch): string | undefined {
  const paths = DENO_NAMES.map((name) => join(root, name))
  for (const path of paths) touch(path)
  return paths.find(isFile)
}

/** Throws UsageError for a broken file. */
export function denoConfigIn(root: string, touch: Touch): Table {
  const file = denoFileIn(root, touch)
  return file === undefined ? new Table('deno.json', '', {}) : tableOf(file)
}

/** Returns the runtime that has left its files in the project. */
export function runtimeIn(root: string, touch: Touch): Runtime | null {
  if (denoFileIn(root, touch) !== undefined) return 'Deno'
  const isBun = ['bun.lock', 'bun.lockb', 'bunfig.toml'].some((name) => isFile(join(root, name)))
  return isBun ? 'Bun' : null
}

/**
 * Returns the keys of a JSON file that is only a clue, so that a missing or broken one is empty.
 */
export function cluesIn(file: string): Table['values'] {
  try {
    return tableOf(file).values
  } catch {
    return {}
  }
}

export function dependenciesOf(root: string): string[] {
  const { dependencies, devDependencies } = packageIn(root, () => {}).values
  return Object.keys({ ...Object(dependencies), ...Object(devDependencies) })
}

/** Returns where a package is installed for the modules in `folder`. */
export function packageAt(folder: string, name: string): string | undefined {
  return upwardsFrom(folder)
    .map((one) => join(one, 'node_modules', name))
    .find((one) => existsSync(one))
}

/** Leaves out packages, tests, links, hidden files, and folders that cannot be read. */
export function filesBelow(folder: string): string[] {
  try {
    return readdirSync(folder, { withFileTypes: true }).flatMap((entry) => {
      if (NOT_OF_THE_PROGRAM.test(entry.name)) return []
      const path = join(folder, entry.name)
      return entry.isDirectory() ? filesBelow(path) : entry.isFile() ? path : []
    })
  } catch {
    return []
  }
}

export function moduleAt(path: string): string | undefined {
  const stems = [path, join(path, 'index')]
  return [path, ...stems.flatMap((stem) => EXTENSIONS.map((one) => `${stem}.${one}`))].find(isFile)
}
