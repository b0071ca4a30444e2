/**
 * Decides whether a folder with a Compose file or a Dockerfile is deployed as a project. Many apps
 * have such files too, so `--kind` decides, then the kind of what is deployed, and then whether the
 * folder builds as an app.
 */
import { addHint, UsageError } from '../../base/command-error.ts'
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

/** Returns null if the folder is to be deployed as an app. */
export async function recogniseProject(access: Access, given: Given): Promise<Recognised | null> {
  const folder = new ProjectFolder(given.path)
  const nameOf = async (): Promise<string> => given.name ?? folder.name()
  if (given.isChosen) return { folder, name: await nameOf() }
  const asApp = given.name ?? nameOfFolder(given.path, () => {})
  // An app's folder may have a Compose file that this machine cannot read.
  const names = [await nameOf().catch(() => null), asApp].filter(
    (one): one is string => one !== null && isFunctionName(one),
  )
  const deployed = (await Promise.all(names.map((one) => presentOf(access, one)))).filter(
    ({ version }) => version > 0,
  )
  const project = deployed.find(({ bindings }) => bindings.project !== undefined)
  if (project !== undefined) return { folder, name: project.name }
  if (hasWranglerFile(given.path, () => {})) return null
  const failure = await given.buildApp().then(
    () => null,
    (error: Error) => error,
  )
  if (failure === null) return null
  const [app] = deployed
  if (app !== undefined)
    throw new UsageError(
      `${app.name} is deployed as an app, but ${failure.message}`,
      'To replace it by the containers of this folder, pass --kind project',
    )
  if (folder.file === undefined && (await supervisorsOf(access)).length === 0)
    throw addHint(
      failure,
      'Its Dockerfile can be deployed once members run containers (docs/guide/projects.md)',
    )
  return { folder, name: await nameOf() }
}
