import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { outcomeOf } from '../../../../functions/deploy/rollout.ts'
import { type FunctionRecord, NO_BINDINGS } from '../../../../functions/store/record.ts'

const known = { name: 'app', version: 1, port: 8080, bundle: null, bindings: NO_BINDINGS }
const record = { ...known, hosts: [], crons: [] } as unknown as FunctionRecord

function hostAt(url: string, hasPort: boolean) {
  const urls = hasPort ? [url.replace(/\d+$/, '8080/')] : []
  const problems = hasPort ? [] : ['port 8080 is in use on this machine']
  return {
    node: url,
    url,
    hasWorkerd: true,
    functions: { app: { version: 1, failed: null, urls, problems } },
  }
}

test('a port is no failure if a node on the same machine serves the function there', () => {
  const stateBeside = (url: string, hasPort: boolean) => {
    const host = hostAt('http://a:7790', false)
    return outcomeOf(host, record, [host, hostAt(url, hasPort)])?.state
  }
  assert.is(stateBeside('http://a:41000', true), 'serving')
  assert.is(stateBeside('http://a:41000', false), 'failed', 'another program has it')
  assert.is(stateBeside('http://b:41000', true), 'failed', 'another machine')
  assert.is(stateBeside('http://a:7790', true), 'failed', 'another machine of the same name')
})

test.run()
