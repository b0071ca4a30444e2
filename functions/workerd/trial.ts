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
import { LISTEN_MS_MAX, SERVER_CLASS } from './server-program.ts'
import { StartLog } from './start-log.ts'

const MARK = 'raft-p2p handlers:'
const STARTED = 'raft-p2p started'
const BLOCKED_MS_MAX = LISTEN_MS_MAX + 5000
const SERVER_PROBE = `{
  async scheduled(event, env, { exports }) {
    const { ok } = await exports.${SERVER_CLASS}.getByName('trial').fetch('http://trial/')
    if (ok) console.log('${STARTED}')
  },
}`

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
  let hasStarted = false
  const log = new StartLog()
  const output = new Output(source, version.secrets, (line) => {
    if (line.startsWith(MARK)) handlers = line.slice(MARK.length).split(',')
    else if (line === STARTED) hasStarted = true
    else log.add(line)
  })
  const isServer = exports.includes(SERVER_CLASS)
  const probed = main?.type === 'esModule' ? [probeOf(main, isServer), ...modules] : modules
  const child = new WorkerdChild()
  try {
    inTemporaryFolder((parent) => child.makeFolder(parent))
    const plan = planOf(version, { modules: probed, exports }, '{}', { isOffline: isServer })
    await child.start({ binary, plan, output })
    if (isServer) await startServer(child)
  } finally {
    child.kill()
    await child.ended
  }
  if (isServer && !hasStarted) throw new Error(`the server does not start:\n${log.text}`.trim())
  return handlers
}

/** A server's program runs only inside its object, which the probe calls for a scheduled event. */
async function startServer(child: WorkerdChild): Promise<void> {
  const blocked = setTimeout(() => child.kill(), BLOCKED_MS_MAX)
  await child.ask('/scheduled', JSON.stringify({ cron: '', scheduledTime: 0 })).catch(() => {})
  clearTimeout(blocked)
}

/**
 * Returns a module that prints the names of the handlers. It tests them with `in`, because a router
 * that is a Proxy returns a value for every property.
 */
function probeOf({ name }: WorkerdModule, isServer: boolean): WorkerdModule {
  const path = JSON.stringify(`./${name}`)
  const content = `import app from ${path}
export * from ${path}
export default ${isServer ? SERVER_PROBE : 'app'}
const handlers = Object(app?.prototype ?? app)
console.log('${MARK}' + ['fetch', 'scheduled', 'changed', 'queue', 'email'].filter((name) => name in handlers))`
  return { name: 'raft-p2p-trial.js', type: 'esModule', content }
}
