/**
 * The module that workerd loads in place of a function's main module, to add inside/background.ts.
 */
import type { WorkerdModule, WorkerdSource } from '../../store/source.ts'
import type { WorkerdBindings } from '../../store/workerd-bindings.ts'

export const BACKGROUND_EXTENSION = 'raft-p2p:background'
export const REPORT_ENTRYPOINT = 'raftP2pReport'

/** Returns null for a service worker, which has no modules. */
export function mainModuleOf(
  { modules: [main], exports }: WorkerdSource,
  { classes }: WorkerdBindings,
): WorkerdModule | null {
  if (main?.type !== 'esModule') return null
  const path = JSON.stringify(`./${main.name}`)
  const lines = [
    `import { report, withAlarmRetries } from '${BACKGROUND_EXTENSION}'`,
    `import * as app from ${path}`,
    `export * from ${path}`,
    'export default app.default ?? {}',
    `export { report as ${REPORT_ENTRYPOINT} }`,
  ]
  for (const [at, { className, hasSql }] of classes.entries()) {
    if (!exports.includes(className)) continue
    const name = JSON.stringify(className)
    lines.push(`const class${at} = withAlarmRetries(app[${name}], ${hasSql})`)
    lines.push(`export { class${at} as ${name} }`)
  }
  return { name: 'raft-p2p-main.js', type: 'esModule', content: lines.join('\n') }
}
