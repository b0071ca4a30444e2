/**
 * Keeps a name that was only derived from a package or a folder from replacing another kind of
 * function. For example, `deploy public` in the project of a Worker gets that Worker's name.
 */

import { UsageError } from '../../base/command-error.ts'
import { advice, onCluster } from '../../base/pure/advice.ts'
import { pastable } from '../../options/data-flag.ts'
import { namesModule } from '../build/project/entry.ts'
import type { Plan } from '../build/project/plan.ts'
import type { Project } from '../build/project/project.ts'
import type { Kind } from '../build/project/recognise.ts'
import type { Bindings, FunctionRecord } from '../store/record.ts'
import { isServer } from '../store/workerd-bindings.ts'

export function withOrigin(project: Project, { isNameDerived, job }: Plan): Project {
  if (!isNameDerived) return project
  const { stored } = project
  const bindings: Bindings = { ...stored.bindings, recognised: job === null ? 'files' : 'code' }
  return { ...project, stored: { ...stored, bindings } }
}

/**
 * Returns null for a Worker, a module or a new app. It also works on the records that earlier
 * versions of raft-p2p have stored, because it reads only fields that those versions wrote too:
 * `workerd`, `recognised` and `assets`.
 */
export function kindOf({ version, bindings }: FunctionRecord): Kind | null {
  if (version === 0) return null
  if (isServer(bindings.workerd)) return 'server'
  return bindings.recognised !== undefined && bindings.assets !== null ? 'site' : null
}

/** Returns a warning if the plan changes the app's kind without `--kind`. Throws UsageError. */
export function checkReplacement(
  plan: Plan,
  present: FunctionRecord,
  given: { readonly name: string | null; readonly kind: Kind | null },
): string[] {
  const { name, path } = plan
  const { recognised } = present.bindings
  if (present.bindings.project && given.kind === null)
    throw new UsageError(
      `${name} is deployed as a Compose project, but ${path} is none`,
      'To replace it by a site or a server, pass --kind. For a Worker, remove it first',
    )
  const before = kindOf(present)
  const after = plan.server ? 'server' : plan.site ? 'site' : 'Worker'
  const isChange = before !== null && before !== after
  if (given.name === null && plan.isNameDerived && present.version > 0) {
    if (isChange && recognised !== undefined && !namesModule(path)) {
      if (given.kind !== null) return []
      throw new UsageError(
        `${name} is deployed as a ${before}, but ${path} holds only a ${after}`,
        `To replace it, pass --kind ${after}`,
      )
    }
    if (recognised === undefined || (recognised === 'code' && plan.job === null)) {
      throw new UsageError(
        `${path} needs a name, because ${name} is deployed from another kind of project`,
        advice`Give ${name} to replace that, or a new name: ${onCluster(`deploy <name> ${pastable(path)}`)}`,
      )
    }
  }
  const wasWorker = present.version > 0 && recognised === undefined && before === null
  const isNews = isChange || (wasWorker && plan.isNameDerived === true)
  return isNews && given.kind === null
    ? [`${name} was a ${before ?? 'Worker'}, and becomes a ${after}`]
    : []
}
