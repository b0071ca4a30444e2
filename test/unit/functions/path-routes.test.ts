/** Which code `deploy` takes for an app with routes. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { routesByPath } from '../../../functions/deploy/path-routes.ts'

const PATH = 'const { pathname } = new URL(request.url);'
const ROWS = [
  [true, `${PATH} if (pathname === '/') return home()`],
  [true, `${PATH}if("/notes"!==p)return`],
  [true, `${PATH} switch (pathname) { case "/a": }`],
  [true, `${PATH} pathname.startsWith(\`/api/\`)`],
  [true, "new URLPattern({ pathname: '/books/:id' })"],
  [false, 'return new Response("/")'],
  [false, `${PATH} return env.kv.get(pathname.split('/').pop())`],
  [false, `${PATH} pathname.endsWith('/notes')`],
  [false, `${PATH} pathname === '/fn/notes/all'`],
  [false, `${PATH} pathname.replace(/^\\/fn\\/\\w+/, '') === '/all'`],
] as const

for (const [hasRoutes, code] of ROWS)
  test(`${hasRoutes}: ${code}`, () => assert.is(routesByPath({ code, sourceMap: null }), hasRoutes))

test.run()
