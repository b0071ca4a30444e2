// timeout: 400 s
// long
// packed
/**
 * What scripts rely on, seen from outside: commands, flags, output, exit codes, log events and HTTP
 * of the installed package. The parts run in order, most on one cluster.
 */
import { suite } from 'uvu'
import { cleanUp } from '../../support/process/harness.ts'
import { story } from '../../support/story.ts'
import { COMMANDS } from './commands.ts'
import { ENDINGS } from './endings.ts'
import { FLAGS } from './flags.ts'
import { HTTP } from './http.ts'
import { LIBRARY } from './library.ts'
import { makeTopic } from './product.ts'
import { STARTS } from './starts.ts'

const surface = suite('the surface of the installed package')
const step = story(surface)
surface.before(makeTopic)
surface.after(cleanUp)
for (const part of [FLAGS, STARTS, HTTP, COMMANDS, LIBRARY, ENDINGS]) {
  for (const [name, run] of Object.entries(part)) step(name, run)
}
surface.run()
