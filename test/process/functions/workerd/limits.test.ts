// timeout: 240 s
// long
/** An instance that hangs or grows is replaced, and its neighbour keeps running. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp, eventually } from '../../../support/process/harness.ts'
import { type AppNode, projectOf, startApps } from './app-cluster.ts'

const CODE = `const kept = []
let id
export default {
  fetch({ url }) {
    while (url.endsWith('/hang'));
    while (url.endsWith('/grow') && kept.length < 11) kept.push(new Uint8Array(100 * 2 ** 20).fill(1))
    return Response.json(id ??= crypto.randomUUID())
  },
}`

const test = suite('limits on workerd')
let app: AppNode

test.before(async () => {
  app = (await startApps([{ args: ['--functions-idle', '0'] }]))[0] as AppNode
  for (const name of ['noisy', 'quiet'])
    await app.raft('deploy', projectOf(name, CODE), '--engine', 'workerd')
})
test.after(cleanUp)

for (const [path, reason] of [
  ['hang', 'did not answer for 10 s'],
  ['grow', 'more than 1024 MB'],
] as const) {
  test(`an instance that does ${path} is replaced`, async () => {
    const [noisy, quiet] = [await app.ask('', 'noisy'), await app.ask('', 'quiet')]
    const sent = app.send(path, 'noisy')
    await eventually(
      () => app.log,
      async () => {
        assert.is(await app.ask('', 'quiet'), quiet)
        return app.log.includes(reason)
      },
    )
    await sent
    assert.is.not(await app.until('', Boolean, 'noisy'), noisy)
  })
}

test('an answer that comes before the end of an upload arrives, and so does the next', async () => {
  for (const size of [10, 30_000, 70_000, 1e6, 20e6, 1e6, 70_000, 10]) {
    for (let round = 0; round < 5; round++) {
      const { status, text } = await app.send('', 'quiet', {
        method: 'POST',
        body: new Uint8Array(size),
      })
      assert.is(status, 200, `${size} bytes: ${text}`)
    }
  }
})

test.run()
