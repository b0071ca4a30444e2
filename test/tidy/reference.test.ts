/** The generated pages of docs/reference/ say what the code says, and leave nothing out. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { textOf } from '../../scripts/reference/markdown.ts'
import { referencePages } from '../../scripts/reference/pages.ts'
import { read } from './source.ts'

const reference = suite('reference')

for (const [path, page] of Object.entries(referencePages())) {
  reference(`${path} has a description for all that is in the code`, () => {
    assert.ok(page.problems.length === 0, page.problems.join('\n'))
  })

  reference(`${path} is current`, () => {
    assert.ok(read(path) === textOf(page), `${path} is out of date: run \`npm run reference\``)
  })
}

reference.run()
