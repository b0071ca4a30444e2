/**
 * A server's bundle contains its *adapter*, our code that runs the server's program inside workerd.
 * The first adapter, which stored bundles of 0.5.0 have, cannot start the program without calling
 * the program's request handler, so a line that returns before that call is patched in when the
 * bundle is loaded. That is safe, because the text of a released adapter never changes.
 */
import type { WorkerdModule, WorkerdSource } from '../../store/source.ts'
import { SERVER_CLASS, START_URL } from '../server-program.ts'

const CALL = 'return handler(request).then(withoutEncoding, failure);'
const START = `if (request.url === '${START_URL}') return new NATIVE.Response();`

export function startableModules({ modules, exports }: WorkerdSource): readonly WorkerdModule[] {
  if (!exports.includes(SERVER_CLASS)) return modules
  return modules.map((one) =>
    one.name === 'adapter.js' && !one.content.includes(START_URL)
      ? { ...one, content: one.content.replace(CALL, START + CALL) }
      : one,
  )
}
