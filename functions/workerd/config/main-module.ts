/**
 * The module that workerd loads in place of a function's main module, to add inside/background.ts.
 */
import type { WorkerdModule, WorkerdSource } from '../../store/source.ts'
import type { WorkerdBindings } from '../../store/workerd-bindings.ts'
import { SERVER_CLASS } from '../server-program.ts'

export const BACKGROUND_EXTENSION = 'raft-p2p:background'
export const REPORT_ENTRYPOINT = 'raftP2pReport'

/**
 * Returns the function's compatibility flags, with the one that this module needs for Workflows.
 */
export function flagsOf(
  given: readonly string[],
  { workflows }: WorkerdBindings,
): readonly string[] {
  if (workflows.length === 0) return given
  return [...given.filter((flag) => !flag.endsWith('nodejs_als')), 'nodejs_als']
}

/** Returns null for a service worker, which has no modules. */
export function mainModuleOf(
  { modules: [main], exports }: WorkerdSource,
  { classes, workflows }: WorkerdBindings,
): WorkerdModule | null {
  if (main?.type !== 'esModule') return null
  const path = JSON.stringify(`./${main.name}`)
  const lines = [
    `import { report, withAlarmRetries, withAnnouncedDeletes, classWithCauses, asEntrypoint, asServer, asWorkflow } from '${BACKGROUND_EXTENSION}'`,
    `import * as app from ${path}`,
    `export * from ${path}`,
    'export default asEntrypoint(app.default ?? {})',
    `export { report as ${REPORT_ENTRYPOINT} }`,
  ]
  if (workflows.length > 0) lines.push(`import { AsyncLocalStorage } from 'node:async_hooks'`)
  // Several Workflows may share a class.
  const wrappers = new Map<string, (given: string) => string>()
  for (const name of exports) wrappers.set(name, (given) => `asEntrypoint(${given})`)
  for (const { className } of workflows)
    wrappers.set(className, (given) => `asWorkflow(${given}, AsyncLocalStorage)`)
  for (const { className, hasSql } of classes)
    wrappers.set(
      className,
      (given) =>
        `classWithCauses(withAnnouncedDeletes(withAlarmRetries(${given}, '${hasSql ? 'table' : 'key'}')))`,
    )
  wrappers.set(SERVER_CLASS, (given) => `asServer(${given})`)
  for (const [at, [className, wrap]] of [...wrappers].entries()) {
    if (className === 'default' || !exports.includes(className)) continue
    const name = JSON.stringify(className)
    lines.push(`const class${at} = ${wrap(`app[${name}]`)}`)
    lines.push(`export { class${at} as ${name} }`)
  }
  return { name: 'raft-p2p-main.js', type: 'esModule', content: lines.join('\n') }
}
