/**
 * The form of the OpenAPI document. test/process/gateway/ holds real nodes against what it says.
 */
import { Validator } from '@seriousme/openapi-schema-validator'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { closeLabs, http, openLab } from '../../../support/gateway-lab.ts'

const openapi = suite('openapi')
openapi.after.each(closeLabs)

openapi('each node answers a valid document, also to a page without a token', async () => {
  const lab = await openLab({ requireToken: true })
  const headers = { origin: 'https://editor.example' }
  const { status, json, headers: answered } = await http(lab, '/v1/openapi.json', { headers })
  assert.is(status, 200)
  assert.is(answered['access-control-allow-origin'], '*')
  assert.equal(await new Validator().validate(json), { valid: true })
})

openapi('operations have names of their own', async () => {
  const { text } = await http(await openLab(), '/v1/openapi.json')
  const names = [...text.matchAll(/"operationId":"(\w+)"/g)].map(([, name]) => name)
  assert.ok(names.length > 30, `${names.length}`)
  assert.is(new Set(names).size, names.length)
})

openapi('a machine without keys has no requests for them', async () => {
  const { json } = await http(await openLab({ keyValue: false }), '/v1/openapi.json')
  assert.not.ok('/v1/kv' in json.paths)
  assert.ok('/v1/status' in json.paths)
})

openapi.run()
