/**
 * No write ignores a parameter, a precondition, a field or a body. The routes come from the OpenAPI
 * document, so new ones are covered.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  closeLabs,
  type HttpCall,
  http,
  type Lab,
  openLab,
  TOKENS,
} from '../../../support/gateway-lab.ts'

const DATE = 'Sat, 29 Oct 1994 19:43:31 GMT'
const GUARDS = {
  ...{ 'If-Match': '"9"', 'If-None-Match': '*', 'If-Unmodified-Since': DATE, 'If-Range': '"9"' },
  ...{ 'Content-Range': 'bytes 0-1/9', Range: 'bytes=0-1', 'Idempotency-Key': 'k' },
  'X-HTTP-Method-Override': 'PATCH',
}

interface Declared {
  readonly parameters: readonly { readonly name?: string }[]
  readonly requestBody?: { readonly content: Record<string, { readonly schema?: object }> }
}

function post(lab: Lab, path: string, body: object) {
  return http(lab, path, { method: 'POST', body: JSON.stringify(body) })
}

const inputs = suite('the inputs of a write')
inputs.after.each(closeLabs)

inputs('every write refuses by name what it does not declare, and changes nothing', async () => {
  const lab = await openLab()
  let adminCalls = 0
  lab.service.onAdmin = () => adminCalls++
  const paths: Record<string, Record<string, Declared>> = (await http(lab, '/v1/openapi.json')).json
    .paths
  const writes = Object.entries(paths)
    .flatMap(([path, methods]) => Object.entries(methods).map((one) => [path, ...one] as const))
    .filter(([, method]) => method !== 'get')
  assert.ok(writes.length >= 19, `${writes.length} writes`)
  for (const [template, method, { parameters, requestBody }] of writes) {
    const refuses = async (named: string, query: string, call: HttpCall): Promise<void> => {
      const length = { 'content-length': call.body?.length ?? 0 }
      const headers = { authorization: `Bearer ${TOKENS.admin}`, ...length, ...call.headers }
      const path = template.replace(/\{\w+\}/g, 'a') + query
      const { status, json } = await http(lab, path, { ...call, method, headers })
      assert.equal([status, json.maybeApplied], [400, false], `${method} ${path}: ${named}`)
      assert.match(json.detail, named)
    }
    await refuses('"prevValue"', '?prevValue=1', {})
    for (const [name, value] of Object.entries(GUARDS)) {
      if (parameters.some((one) => one.name === name)) continue
      await refuses(`"${name}"`, '', { headers: { [name]: value } })
    }
    const body = '{"onlyIf": 1}'
    const schema = requestBody?.content['application/json']?.schema ?? {}
    if (requestBody === undefined) await refuses('no body', '', { body })
    else if ('properties' in schema) await refuses('"onlyIf"', '', { body })
  }
  assert.equal([lab.service.index, adminCalls], [0, 0])
})

inputs('harmless extras pass', async () => {
  const lab = await openLab()
  await http(lab, '/v1/kv/a?', { method: 'PUT', body: 'x', headers: { 'x-request-id': '1' } })
  assert.is((await http(lab, '/v1/kv/a?_=17', { headers: { range: 'bytes=5-' } })).text, 'x')
  const headers = { 'if-match': '"1"', 'if-unmodified-since': DATE, 'content-length': 2 }
  const deleted = await http(lab, '/v1/kv/a', { method: 'DELETE', headers, body: '{}' })
  assert.equal(deleted.json, { revision: 2, deleted: true })
})

inputs('the answer of a grant may be sent back, but changes no TTL', async () => {
  const lab = await openLab()
  await post(lab, '/v1/leases/grant', { ttlMs: 9000 })
  const granted = (await post(lab, '/v1/leases/grant', { ttlMs: 5000 })).json
  assert.equal((await post(lab, '/v1/leases/keepalive', granted)).json, granted)
  const longer = await post(lab, '/v1/leases/keepalive', { ...granted, ttlMs: 9000 })
  assert.is(longer.status, 400)
  assert.match(longer.json.detail, '5000')
  assert.is((await post(lab, '/v1/leases/revoke', granted)).status, 200)
  assert.is((await post(lab, '/v1/leases/keepalive', granted)).status, 404)
})

inputs.run()
