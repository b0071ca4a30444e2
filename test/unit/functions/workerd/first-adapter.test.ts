/** The stored bundle of a server whose adapter does not know the request that starts it. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { startableModules } from '../../../../functions/workerd/config/first-adapter.ts'
import { SERVER_CLASS, START_URL } from '../../../../functions/workerd/server-program.ts'

/** This is the end of that adapter's `fetch`, as it is in the stored bundles. */
const FETCH_END = 'return handler(request).then(withoutEncoding, failure);'

function patched(content: string, exports = [SERVER_CLASS]): string {
  const modules = [{ name: 'adapter.js', type: 'esModule', content }] as const
  return `${startableModules({ modules, exports })[0]?.content}`
}

test('the start does not reach the handler of the program, and a visitor does', async () => {
  const names = ['request', 'handler', 'NATIVE', 'withoutEncoding', 'failure']
  const fetch = new Function(...names, patched(FETCH_END))
  const asked: string[] = []
  const handler = async ({ url }: { url: string }) => asked.push(url)
  for (const url of [START_URL, 'http://app/']) await fetch({ url }, handler, { Response })
  assert.equal(asked, ['http://app/'])
})

test('an adapter that knows the request, and a module of a Worker, stay as they are', () => {
  const knowing = `// ${START_URL}\n${FETCH_END}`
  assert.equal([patched(knowing), patched(FETCH_END, [])], [knowing, FETCH_END])
})

test.run()
