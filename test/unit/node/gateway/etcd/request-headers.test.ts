/**
 * The checker remembers a connection's last headers, but each request is still judged by its own.
 */
import * as fc from 'fast-check'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { RequestHeaderChecker } from '../../../../../node/gateway/etcd/http2/request-headers.ts'

const START = [
  [':method', 'POST'],
  [':scheme', 'http'],
  [':path', '/a'],
] as const

test('repeated headers give the same map, and another token gives another', () => {
  const checker = new RequestHeaderChecker()
  const first = checker.check([...START, ['token', 'one']])
  assert.is(first?.get('token'), 'one')
  assert.is(checker.check([...START, ['token', 'one']]), first)
  assert.is(checker.check([...START, ['token', 'two']])?.get('token'), 'two')
  assert.is(checker.check([...START, ['other', 'two']])?.has('token'), false)
  assert.is(first?.get('token'), 'one')
})

test('the result never depends on earlier requests', async () => {
  const name = fc.constantFrom('token', 'te', 'Upper', ':path')
  const field = fc.tuple(name, fc.constantFrom('trailers', 'one', 'line\n'))
  const request = fc.tuple(fc.boolean(), fc.array(field, { maxLength: 2 }))
  const property = fc.property(fc.array(request, { minLength: 20 }), (requests) => {
    const checker = new RequestHeaderChecker()
    for (const [hasStart, rest] of requests) {
      const fields = hasStart ? [...START, ...rest] : rest
      assert.equal(checker.check(fields), new RequestHeaderChecker().check(fields))
    }
  })
  await fc.assert(property, { seed: 38 })
})

test.run()
