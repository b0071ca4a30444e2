/** Runs test/fixtures/file-tour.js with the built library. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ROOT, temporaryDirectory } from './process/harness.ts'

export const TOUR = join(ROOT, 'test/fixtures/file-tour.js')

/** Writes a program that calls `connect` with these arguments, prints `work`, and closes. */
export function clientProgram(given: readonly unknown[], work = 'tour(db)'): string {
  const folder = temporaryDirectory()
  // Deno looks for packages in node_modules only if the program belongs to a package.
  writeFileSync(join(folder, 'package.json'), '{}')
  const path = join(folder, 'program.mjs')
  writeFileSync(
    path,
    `import { connect } from '${ROOT}/dist/client/node.js'
    import { tour } from '${TOUR}'
    const db = await connect(...${JSON.stringify(given)})
    console.log(await ${work})
    db.close()`,
  )
  return path
}
