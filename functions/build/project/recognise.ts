/** Recognises a folder or a module that has no wrangler file. */

import { serverInFolder, serverInModule, serverOfPackage } from '../servers/recognise.ts'
import type { Job } from './compile.ts'
import { pagesOutputAt, pagesProjectAt, staticSiteAt } from './site/find-site.ts'
import type { Translation } from './translation.ts'
import type { Touch } from './wrangler-file.ts'

/** It returns null for an input of another kind, and may throw UsageError. */
type Recogniser = (
  path: string,
  touch: Touch,
  mode: Job['mode'],
) => Translation | null | Promise<Translation | null>

/**
 * The first that applies decides. A site follows a server, because it publishes the whole folder.
 */
const OF_FOLDERS: readonly Recogniser[] = [
  pagesProjectAt,
  serverInFolder,
  pagesOutputAt,
  staticSiteAt,
  serverOfPackage,
]

const OF_MODULES: readonly Recogniser[] = [serverInModule]

export async function recognise(
  path: string,
  kind: 'folder' | 'module',
  touch: Touch,
  mode: Job['mode'],
): Promise<Translation | null> {
  for (const recogniser of kind === 'folder' ? OF_FOLDERS : OF_MODULES) {
    const translation = await recogniser(path, touch, mode)
    if (translation !== null) return translation
  }
  return null
}
