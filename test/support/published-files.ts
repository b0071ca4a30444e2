/** Builds a project without a cluster, and lists the files that the build publishes. */
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { Plan, planOf } from '../../functions/build/project/plan.ts'
import type { Code, codeFor } from '../../functions/build/project/project.ts'
import { PROJECT_MODULES } from '../../functions/workerd/server-program.ts'
import { ROOT } from './process/harness.ts'

export interface Compiler {
  readonly planOf: typeof planOf
  readonly codeFor: typeof codeFor
}

/** It comes from dist/, because a server's code includes an adapter that only the build makes. */
export async function builtCompiler(): Promise<Compiler> {
  const load = (name: string): Promise<Compiler> =>
    import(pathToFileURL(join(ROOT, 'dist/functions/build/project', name)).href)
  return { ...(await load('plan.js')), ...(await load('project.js')) }
}

/** Returns the sorted names of the assets, and of the files that a server can read. */
export function publishedBy({ assetFiles }: Plan, code: Code | null): string[] {
  const assets = Object.keys(assetFiles?.manifest.files ?? {}).map((path) => path.slice(1))
  const ofServer = (code?.source.workerd?.modules ?? [])
    .filter(({ type, name }) => type === 'data' && name.startsWith(`${PROJECT_MODULES}/`))
    .map(({ name }) => name.slice(PROJECT_MODULES.length + 1))
  return [...assets, ...ofServer].sort()
}
