/** The table of operations in docs/reference/s3.md lists exactly the routes that a node serves. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ROUTES } from '../../objects/s3/routes.ts'
import { read } from './source.ts'

const ROW = /^\| .+ \| ([A-Z, ]+) \| `(\/.*)` \|$/gm

const page = suite('docs/reference/s3.md')

page('it lists every route once, and no other', () => {
  const listed = [...read('docs/reference/s3.md').matchAll(ROW)].flatMap(([, methods = '', path]) =>
    methods.split(', ').map((method) => `${method} ${path}`),
  )
  assert.equal(listed.sort(), Object.keys(ROUTES).sort())
})

page.run()
