/** Finds the output of a project's own build, and tells whether it is older than the source. */
import { statSync } from 'node:fs'
import { dirname, join, relative, resolve } from 'node:path'
import { pastable } from '../../../options/data-flag.ts'
import { packageIn } from '../project/translation.ts'
import { isFolder, TEXT, type Touch } from '../project/wrangler-file.ts'
import { cluesIn, dependenciesOf, filesBelow, isFile, packageAt, upwardsFrom } from './manifests.ts'

interface CompilerOptions {
  /** It is absolute. */
  readonly outDir?: string
  readonly emitDecoratorMetadata?: unknown
}

/** The starters of these packages have no script that starts their output. */
const OUTPUTS: Readonly<Record<string, string>> = {
  '@sveltejs/adapter-node': 'build/index.js',
  nitropack: '.output/server/index.mjs',
  nitro: '.output/server/index.mjs',
  nuxt: '.output/server/index.mjs',
}
const USUAL_FOLDERS = ['dist', 'build', 'out', '.output']
const TYPED = /(?<!\.d|\.config)\.([cm]?ts|tsx|svelte|vue)$/
/** A checkout or a copy writes both source and output within about this time. */
const SLACK_MS = 2000

export function frameworkOutputIn(root: string): string | undefined {
  const name = dependenciesOf(root).find((one) => Object.hasOwn(OUTPUTS, one))
  return name && join(root, OUTPUTS[name] as string)
}

/** Returns the module whose build `nest start` runs. */
export function nestSourceIn(root: string): string {
  const { sourceRoot = 'src', entryFile = 'main' } = cluesIn(join(root, 'nest-cli.json'))
  return resolve(root, `${sourceRoot}`, `${entryFile}.ts`)
}

export function compilerOptionsIn(root: string): CompilerOptions {
  const { tsConfigPath } = Object(cluesIn(join(root, 'nest-cli.json')).compilerOptions)
  const names = [tsConfigPath, 'tsconfig.build.json', 'tsconfig.json', 'deno.json', 'deno.jsonc']
  const files = names.filter(TEXT.has).map((name) => resolve(root, name))
  return optionsOf(files.find(isFile), [])
}

function optionsOf(file: string | undefined, seen: readonly string[]): CompilerOptions {
  if (file === undefined || seen.includes(file)) return {}
  const { extends: bases, compilerOptions } = cluesIn(file)
  const inherited = [bases]
    .flat()
    .filter(TEXT.has)
    .map((name) => {
      const files = ['', '.json', '/tsconfig.json'].flatMap((end) =>
        /^[./]/.test(name)
          ? resolve(dirname(file), name + end)
          : (packageAt(dirname(file), name + end) ?? []),
      )
      return optionsOf(files.find(isFile), [...seen, file])
    })
  const { outDir, ...own } = Object(compilerOptions)
  return Object.assign(
    {},
    ...inherited,
    own,
    TEXT.has(outDir) && { outDir: resolve(dirname(file), outDir) },
  )
}

/**
 * Returns the file that TypeScript has made from `source`. It drops the folders that all sources
 * share, so src/main.ts becomes dist/main.js or dist/src/main.js.
 */
export function builtFrom(root: string, source: string, touch: Touch): string | undefined {
  const { outDir } = compilerOptionsIn(root)
  const name = source.replace(/\.([cm]?)tsx?$/, '.$1js')
  const folders = upwardsFrom(dirname(source)).filter((one) => upwardsFrom(one).includes(root))
  const paths = folders.reverse().map((one) => join(outDir ?? one, relative(one, name)))
  for (const path of paths) touch(path)
  return name === source ? undefined : paths.find(isFile)
}

export function buildCommandIn(root: string): string {
  const { scripts } = packageIn(root, () => {}).values
  return `(cd ${pastable(root)} && ${'build' in Object(scripts) ? 'npm run build' : 'npx tsc'})`
}

/**
 * Returns a warning if `main` is the output of a build, and a source has changed since. With
 * `isWary`, every other module of the project counts as a source, also outside src/.
 */
export function staleWarning(
  root: string,
  main: string,
  touch: Touch,
  isWary = false,
): string | undefined {
  const outputs = [
    compilerOptionsIn(root).outDir ?? [],
    USUAL_FOLDERS.map((one) => join(root, one)),
  ].flat()
  const isBeside = /js$/.test(main) && isFile(main.replace(/js$/, 'ts'))
  const output = isBeside ? dirname(main) : outputs.find((one) => upwardsFrom(main).includes(one))
  if (output === undefined) return undefined
  // An incremental build leaves most files as they are, so the newest output gives its time.
  const builtMs = filesBelow(output)
    .filter((path) => /\.([cm]?js|tsbuildinfo)$/.test(path))
    .reduce((newest, path) => Math.max(newest, statSync(path).mtimeMs), 0)
  const hasFolder = isFolder(join(root, 'src'))
  const sources = filesBelow(hasFolder && !isWary ? join(root, 'src') : root).filter(
    (path) => TYPED.test(path) || ((hasFolder || isWary) && /\.[cm]?jsx?$/.test(path)),
  )
  for (const path of sources) touch(path)
  const newer = sources.find((path) => statSync(path).mtimeMs > builtMs + SLACK_MS)
  if (newer === undefined) return undefined
  return `${relative(root, main)} was built before the last change of ${relative(root, newer)}. Build it again: ${buildCommandIn(root)}`
}
