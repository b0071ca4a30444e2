// timeout: 400 s
// long
// packed
/**
 * What scripts rely on, seen from outside: commands, flags, output, exit codes, log events and HTTP
 * of the installed package. The parts run in order, most on one cluster.
 */
import { suite } from 'uvu'
import { cleanUp } from './harness.ts'
import { COMMANDS } from './surface/commands.ts'
import { ENDINGS } from './surface/endings.ts'
import { FLAGS } from './surface/flags.ts'
import { HTTP } from './surface/http.ts'
import { LIBRARY } from './surface/library.ts'
import { makeTopic } from './surface/product.ts'
import { STARTS } from './surface/starts.ts'

const surface = suite('the surface of the installed package')
surface.before(makeTopic)
surface.after(cleanUp)
for (const part of [FLAGS, STARTS, HTTP, COMMANDS, LIBRARY, ENDINGS]) {
  for (const [name, run] of Object.entries(part)) surface(name, run)
}
surface.run()
