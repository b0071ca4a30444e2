// long
/** Each address that `deploy` prints answers, and its advice on a port works as printed. */
import { symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Operator, printed } from '../../../stage/operator.ts'
import { cleanUp, ROOT } from '../../../support/process/harness.ts'
import { writeFiles } from '../../../support/project-files.ts'
import { hasOwnNetwork } from '../../unattended/visitor.ts'

const site = new Operator()
const withPorts = hasOwnNetwork() ? test : test.skip
const project = (name: string, code: string) => ({
  [`${name}/wrangler.json`]: { name, main: 'app.js', compatibility_date: '2026-01-01' },
  [`${name}/app.js`]: code,
})

test.before(async () => {
  if (!hasOwnNetwork()) return
  writeFiles(site.home, {
    ...project(
      'hono',
      `import { Hono } from 'hono'; export default new Hono().get('/', (c) => c.text('home'))`,
    ),
    ...project(
      'itty',
      `import { AutoRouter } from 'itty-router'; export default { ...AutoRouter().get('/', () => new Response('home')) }`,
    ),
    'plain.js': `export default { fetch: ({ url }) => new URL(url).pathname === '/' ? new Response('home') : new Response(null, { status: 404 }) }`,
    'any.js': `export default { fetch: () => new Response('home') }`,
  })
  symlinkSync(join(ROOT, 'node_modules'), join(site.home, 'node_modules'))
  await site.run('raft-p2p topic > topic')
  // 7791 is the first port that an app is offered.
  await site.join(
    'raft-p2p join --topic-file topic --expect 1 --data n1 --functions 127.0.0.1:7791',
  )
  await site.healthy('n1', 1)
})
test.after(cleanUp)

async function assertAnswer(output: string): Promise<void> {
  const urls = output.match(/(?<=^ {2})http:\S+/gm) ?? []
  assert.ok(urls.length > 0, output)
  for (const url of urls) assert.is(await site.run(`curl -sS --noproxy '*' ${url}`), 'home', url)
}

for (const words of ['hono', 'itty', 'plain plain.js']) {
  withPorts(`an app with routes: deploy ${words}`, async () => {
    const output = await site.run(`raft-p2p deploy ${words}`)
    await assertAnswer(output)
    const again = await site.run(printed(output, 'raft-p2p deploy'))
    assert.match(again, /^ {2}http:\/\/127.0.0.1:779[2-9]\/$/m)
    await assertAnswer(again)
  })
}

withPorts('a module without routes prints its URL under /fn/', async () => {
  const output = await site.run('raft-p2p deploy any any.js')
  assert.match(
    output,
    /^deployed any, version 1\n {2}http:\/\/127.0.0.1:7791\/fn\/any\/\nprivate: .*\n$/,
  )
  await assertAnswer(output)
})

test.run()
