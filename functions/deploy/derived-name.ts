/**
 * Keeps a name that was only derived from a package or a folder from replacing another kind of
 * function. For example, `deploy public` in the project of a Worker gets that Worker's name.
 */

import { UsageError } from '../../base/command-error.ts'
import { advice, onCluster } from '../../base/pure/advice.ts'
import { pastable } from '../../options/data-flag.ts'
import type { Plan } from '../build/project/plan.ts'
import type { Project } from '../build/project/project.ts'
import type { Bindings, FunctionRecord } from '../store/record.ts'

export function withOrigin(project: Project, { isNameDerived, job }: Plan): Project {
  if (!isNameDerived) return project
  const { stored } = project
  const bindings: Bindings = { ...stored.bindings, recognised: job === null ? 'files' : 'code' }
  return { ...project, stored: { ...stored, bindings } }
}

export function checkDerivedName(plan: Plan, { version, bindings }: FunctionRecord): void {
  if (!plan.isNameDerived || version === 0 || bindings.recognised === 'files') return
  if (bindings.recognised === 'code' && plan.job !== null) return
  const { name, path } = plan
  throw new UsageError(
    `${path} needs a name, because ${name} is deployed from another kind of project`,
    advice`Give ${name} to replace that, or a new name: ${onCluster(`deploy <name> ${pastable(path)}`)}`,
  )
}
