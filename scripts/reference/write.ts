/** `npm run reference`: writes the generated pages, and fails if one of them is incomplete. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { textOf } from './markdown.ts'
import { referencePages } from './pages.ts'
import { ROOT } from './source.ts'

for (const [path, page] of Object.entries(referencePages())) {
  writeFileSync(join(ROOT, path), textOf(page))
  for (const problem of page.problems) console.error(problem)
  if (page.problems.length > 0) process.exitCode = 1
}
