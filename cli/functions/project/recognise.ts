/** Recognises a folder or a module that has no wrangler file. */

import { serverInFolder, serverInModule } from '../servers/recognise.ts'
import { pagesOutputAt, pagesProjectAt, staticSiteAt } from './site/find-site.ts'
import type { Translation } from './translation.ts'
import type { Touch } from './wrangler-file.ts'

/** It returns null for an input of another kind, and may throw UsageError. */
type Recogniser = (path: string, touch: Touch) => Translation | null | Promise<Translation | null>

/** The first that applies decides. A site comes last, because it publishes the whole folder. */
const OF_FOLDERS: readonly Recogniser[] = [
  pagesProjectAt,
  serverInFolder,
  pagesOutputAt,
  staticSiteAt,
]

const OF_MODULES: readonly Recogniser[] = [serverInModule]

export async function recognise(
  path: string,
  kind: 'folder' | 'module',
  touch: Touch,
): Promise<Translation | null> {
  for (const recogniser of kind === 'folder' ? OF_FOLDERS : OF_MODULES) {
    const translation = await recogniser(path, touch)
    if (translation !== null) return translation
  }
  return null
}
