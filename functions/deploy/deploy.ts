/**
 * A deploy in three steps, between which the caller can connect to the cluster and ask the user for
 * confirmation: `buildApp` needs no cluster, `planDeploy` changes nothing, and the plan's `apply`
 * stores the version.
 */

import type { Text } from '../../base/pure/advice.ts'
import type { Access } from '../../hosting/access.ts'
import type { Loss } from '../../protocol/status.ts'
import { type Plan, planOf } from '../build/project/plan.ts'
import { type Code, codeFor, projectOf } from '../build/project/project.ts'
import type { Kind } from '../build/project/recognise.ts'
import type { FunctionRecord } from '../store/record.ts'
import { presentOf, unsignedWarning } from '../store/versions.ts'
import type { Engine } from '../store/workerd-bindings.ts'
import { pauseWarning } from './deploy-pause.ts'
import { checkReplacement, kindOf, withOrigin } from './derived-name.ts'
import { chooseEngine, destinationOf, localDestination } from './engine.ts'
import { keepClasses, keptClasses } from './kept-classes.ts'
import { deletedClasses, droppedSettings } from './losses.ts'
import { withoutOwnSecrets } from './own-secrets.ts'
import { routesByPath } from './path-routes.ts'
import { type Choices, checkRelease, type Released, release } from './release.ts'

export interface AppSource {
  /** A project's folder, or a module. */
  readonly path: string
  /** With null the project gives the name. */
  readonly name: string | null
  /** The environment of the wrangler file. */
  readonly environment: string | null
  /** This file is never published. */
  readonly topicFile: string | null
  /** With null the deployed version or the project decides. */
  readonly engine: Engine | null
  /** With null the deployed version or the folder decides. */
  readonly kind: Kind | null
}

interface Build {
  readonly plan: Plan
  readonly early: Code
}

export interface BuiltApp extends AppSource {
  /** It is null if the folder could be a site or a server, which the deployed version decides. */
  readonly build: Build | null
}

class NeedsCluster extends Error {}

export interface DeployPlan {
  readonly plan: Plan
  readonly present: FunctionRecord
  readonly losses: readonly Loss[]
  /** Whether its code routes by path, and so would not work below the prefix `/fn/NAME`. */
  readonly hasRoutes: boolean
  /** Runs the checks of `apply`, and changes nothing. */
  check(): Promise<void>
  /**
   * Stores the version. With `takesPoint`, it first takes a restore point if data would be lost.
   */
  apply(takesPoint: boolean): Promise<Released>
}

export async function buildApp(source: AppSource): Promise<BuiltApp> {
  const build = await buildOf(source, () => Promise.reject(new NeedsCluster())).catch((error) =>
    error instanceof NeedsCluster ? null : Promise.reject(error),
  )
  return { ...source, build }
}

async function buildOf(
  { engine, ...source }: AppSource,
  deployedKind: (name: string) => Promise<Kind | null>,
): Promise<Build> {
  const plan = await planOf({ ...source, deployedKind, mode: 'production', touch() {} })
  return { plan, early: await earlyCode(plan, engine) }
}

export async function planDeploy(
  access: Access,
  { build, ...source }: BuiltApp,
  choices: Choices,
  warn: (warnings: readonly Text[]) => void,
): Promise<DeployPlan> {
  const { client } = access
  const { plan, early } =
    build ?? (await buildOf(source, (name) => presentOf(access, name).then(kindOf)))
  const present = await presentOf(access, plan.name)
  const replacement = checkReplacement(plan, present, source)
  const engine = chooseEngine(plan, source.engine, await destinationOf(access, present))
  const code = engine === early.engine ? early : await codeFor(plan, engine)
  const isResumed = engine === 'workerd' && present.bindings.workerd === undefined
  const kept = isResumed ? await keptClasses(client, plan.name) : null
  const searched = await withoutOwnSecrets(access, plan, code)
  const project = withOrigin(projectOf(searched.plan, searched.code, present.bindings, kept), plan)
  const unsigned = present.version === 0 ? await unsignedWarning(access, plan.name) : null
  warn([...replacement, ...project.warnings])
  warn(searched.warnings)
  warn(droppedSettings(present, project, choices))
  const pause = await pauseWarning(client, present)
  if (pause !== null) warn([pause])
  return {
    plan,
    present,
    losses: deletedClasses(present, project).map((one) => ({
      kind: 'objects',
      text: `The app loses the Durable Objects of the class ${one}.`,
    })),
    hasRoutes: routesByPath(code.source),
    check: async () => warn((await checkRelease(access, project, choices)).warnings),
    async apply(takesPoint) {
      const released = await release(access, project, choices, present.bindings, takesPoint)
      warn([...released.warnings, ...(unsigned === null ? [] : [unsigned])])
      // A failure is harmless: the deployed version lists the Durable Object classes too, and a
      // removal of the app saves them again (kept-classes.ts).
      await keepClasses(client, released.record).catch(() => {})
      return released
    },
  }
}

/** The paths of a site or a server begin at the root, so it does not work below /fn/. */
export function workingUrls({ recognised }: Plan, urls: readonly string[]): string[] {
  return [...new Set(urls)].filter((url) => !(recognised && url.includes('/fn/')))
}

/**
 * Builds for the likely engine before the cluster is asked, so that code that builds for no engine
 * is refused without a cluster.
 */
async function earlyCode(plan: Plan, flag: Engine | null): Promise<Code> {
  const likely = chooseEngine(plan, flag, localDestination())
  try {
    return await codeFor(plan, likely)
  } catch (error) {
    if (flag !== null || plan.workerdProducts.length > 0) throw error
    return codeFor(plan, likely === 'workerd' ? 'built-in' : 'workerd').catch(() => {
      throw error
    })
  }
}
