/**
 * A server's bundle holds its adapter, and that of 0.5.0 cannot start the program without calling
 * its handler. The text of a release never changes, so the missing line is added when it is loaded.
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
