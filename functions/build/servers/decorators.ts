/**
 * Finds source that needs TypeScript's `emitDecoratorMetadata`. esbuild knows no types, so only the
 * project's own build can emit that.
 */
import { relative } from 'node:path'
import { UsageError } from '../../../base/command-error.ts'
import { needsTranspiling } from '../project/compile.ts'
import { buildCommandIn, compilerOptionsIn } from './builds.ts'
import type { Outline } from './outline.ts'
import { withoutComments } from './sources.ts'

const DECORATOR = /^[ \t]*(export )?@[\w.]+(\(|\s+(export|class)\b)/m
/** Nest knows what to pass for such a parameter only from its type. */
const INJECTED_BY_TYPE =
  /@Controller\([^)]*\)[^{]*\{(?:(?!\bclass\b)[\s\S])*?\bconstructor\(\s*[\w ]+:\s*\w+\s*[,)]/

export function needsMetadata(root: string, main: string, { code, imports }: Outline): boolean {
  // The outline (the program's own code, see outline.ts) may lack modules that are imported through
  // a path alias, so an import of Nest counts too.
  const isDecorated = code.includes('__decorateClass(') || imports.includes('@nestjs/core')
  return (
    needsTranspiling(main) && isDecorated && compilerOptionsIn(root).emitDecoratorMetadata === true
  )
}

/**
 * Many decorators never read the metadata, so this returns a warning. It throws UsageError only
 * where requests are sure to fail.
 */
export function metadataWarnings(root: string, own: ReadonlyMap<string, string>): string[] {
  const decorated = [...own]
    .filter(([path]) => needsTranspiling(path))
    .map(([path, text]) => [path, withoutComments(text)] as const)
    .filter(([, code]) => DECORATOR.test(code))
    .sort()
  const failing = decorated.find(
    ([, code]) =>
      code.includes('@nestjs/') && !code.includes('@Dependencies(') && INJECTED_BY_TYPE.test(code),
  )
  const [path] = failing ?? decorated[0] ?? []
  if (path === undefined || compilerOptionsIn(root).emitDecoratorMetadata !== true) return []
  const text = `${relative('', path)} needs "emitDecoratorMetadata", but is not built`
  const hint = `Build the project first: ${buildCommandIn(root)}`
  if (failing !== undefined) throw new UsageError(text, hint)
  return [`${text}, so its decorators see no types. ${hint}`]
}
