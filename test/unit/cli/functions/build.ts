/** Builds projects in temporary folders, as `deploy` does but without a cluster. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { planOf } from '../../../../functions/build/project/plan.ts'
import { codeFor, type Project, projectOf } from '../../../../functions/build/project/project.ts'
import type { Engine } from '../../../../functions/store/workerd-bindings.ts'
import { type ProjectFiles, writeFiles } from '../../../support/project-files.ts'

export const APP = { name: 'app', main: 'index.ts' }

interface Options {
  /** The file to deploy in place of the folder. */
  readonly file?: string
  readonly environment?: string
  readonly engine?: Engine
  readonly deployed?: Project | undefined
}

export async function build(files: ProjectFiles, options: Options = {}): Promise<Project> {
  const { file = '', environment = null, engine = 'built-in', deployed } = options
  const folder = mkdtempSync(join(tmpdir(), 'rp2p-'))
  try {
    writeFiles(folder, { 'wrangler.jsonc': APP, 'index.ts': 'export default {}', ...files })
    const request = { path: join(folder, file), name: file ? 'app' : null, touch() {} }
    const plan = await planOf({ ...request, environment, mode: 'production' })
    return projectOf(plan, await codeFor(plan, engine), deployed?.stored.bindings)
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}

export function refusalOf(files: ProjectFiles, options: Options = {}): Promise<string> {
  return build(files, options).then(() => 'accepted', String)
}
