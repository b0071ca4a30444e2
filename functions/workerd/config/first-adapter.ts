/**
 * A server's bundle contains its adapter. That of 0.5.0 cannot start the program without calling
 * its handler, so the missing line is patched in when it is loaded. That is safe, because the text
 * of a released adapter never changes.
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
