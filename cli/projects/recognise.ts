/**
 * Decides whether a folder with a Compose file or a Dockerfile is deployed as a project. Many apps
 * have such files too, so `--kind` decides, then the kind of what is deployed, and then whether the
 * folder builds as an app.
 */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { addHint, hintIn } from '../../base/command-error.ts'
import { joined } from '../../base/pure/advice.ts'
import { nameOfFolder } from '../../functions/build/project/translation.ts'
import { hasWranglerFile } from '../../functions/build/project/wrangler-file.ts'
import { isFunctionName } from '../../functions/store/record.ts'
import { supervisorsOf } from '../../functions/store/supervisors.ts'
import { presentOf } from '../../functions/store/versions.ts'
import type { Access } from '../../hosting/access.ts'
import { ProjectFolder } from '../../projects/deploy/folder.ts'

export interface Recognised {
  readonly folder: ProjectFolder
  readonly name: string
}

interface Given {
  readonly path: string
  readonly name: string | null
  readonly isChosen: boolean
  /** Rejects if the folder is no app. */
  readonly buildApp: () => Promise<unknown>
}

const APP_FILES = ['package.json', 'deno.json', 'deno.jsonc', 'index.html']

/** Returns null if the folder is to be deployed as an app. */
export async function recogniseProject(access: Access, given: Given): Promise<Recognised | null> {
  const folder = new ProjectFolder(given.path)
  const nameOf = async (): Promise<string> => given.name ?? folder.name()
  if (given.isChosen) return { folder, name: await nameOf() }
  const isWorker = hasWranglerFile(given.path, () => {})
  if (isWorker && given.name === null) return null
  // An app's folder may have a Compose file that this machine cannot read.
  const name = await nameOf().catch(() => nameOfFolder(given.path, () => {}))
  const present = name !== null && isFunctionName(name) ? await presentOf(access, name) : null
  if (present?.version && present.bindings.project) return { folder, name: await nameOf() }
  if (isWorker) return null
  const failure = await given.buildApp().then(
    () => null,
    (error: Error) => error,
  )
  if (failure === null) return null
  // The containers beside an app with a mistake may be meant only for its development.
  if (present?.version || APP_FILES.some((one) => existsSync(join(given.path, one)))) {
    const hints = [
      hintIn(failure) ?? [],
      'To deploy the containers of this folder instead, pass --kind project',
    ]
    throw addHint(failure, joined(hints.flat(), '\n'))
  }
  if (folder.file === undefined && (await supervisorsOf(access)).length === 0)
    throw addHint(
      failure,
      'Its Dockerfile can be deployed once members run containers (docs/guide/projects.md)',
    )
  return { folder, name: await nameOf() }
}
