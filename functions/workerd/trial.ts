/**
 * Loads a version on this machine's workerd, without a cluster, so that `deploy` can refuse one
 * that cannot start.
 */

import { inTemporaryFolder } from '../../base/files/temporary-folder.ts'
import type { Source, WorkerdModule, WorkerdSource } from '../store/source.ts'
import { WorkerdChild } from './child.ts'
import { planOf } from './config/config.ts'
import type { Version } from './config/env.ts'
import { Output } from './output.ts'

const MARK = 'raft-p2p handlers:'

/**
 * Resolves with the names of the default export's handlers, or with null for a service worker.
 * Rejects with the reason why the code cannot be loaded.
 */
export async function handlersOnWorkerd(
  binary: string,
  version: Version,
  source: Source,
): Promise<readonly string[] | null> {
  const { modules, exports } = source.workerd as WorkerdSource
  const [main] = modules
  let handlers: string[] | null = null
  const output = new Output(source, version.secrets, (line) => {
    if (line.startsWith(MARK)) handlers = line.slice(MARK.length).split(',')
  })
  const probed = main?.type === 'esModule' ? [probeOf(main), ...modules] : modules
  const child = new WorkerdChild()
  try {
    inTemporaryFolder((parent) => child.makeFolder(parent))
    await child.start({ binary, plan: planOf(version, { modules: probed, exports }, '{}'), output })
  } finally {
    child.kill()
    await child.ended
  }
  return handlers
}

/** A router that is a Proxy seems to have every property, so it is asked with `in`. */
function probeOf({ name }: WorkerdModule): WorkerdModule {
  const path = JSON.stringify(`./${name}`)
  const content = `import app from ${path}
export * from ${path}
export default app
const handlers = Object(app?.prototype ?? app)
console.log('${MARK}' + ['fetch', 'scheduled', 'changed', 'queue'].filter((name) => name in handlers))`
  return { name: 'raft-p2p-trial.js', type: 'esModule', content }
}
