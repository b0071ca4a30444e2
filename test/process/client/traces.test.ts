// long
/** Two real nodes in this process, with the SDK of OpenTelemetry: their spans and their metrics. */
import {
  InMemorySpanExporter,
  NodeTracerProvider,
  SimpleSpanProcessor,
} from '@opentelemetry/sdk-trace-node'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { createNode, type LocalNode } from '../../../server/node.ts'
import { cleanUp, http, raft, temporaryDirectory } from '../../support/process/harness.ts'

const exporter = new InMemorySpanExporter()
let leader: LocalNode
let blank: LocalNode

async function start(name: string, expect: number): Promise<LocalNode> {
  const topic = (await raft(['topic'])).stdout.trim()
  const alone = {
    dht: 'off',
    lan: false,
    local: false,
    listen: '127.0.0.1:0',
    access: 'open',
  } as const
  return createNode({ topic, name, expect, data: temporaryDirectory(), ...alone }, { log: false })
}

const ask = (node: LocalNode, init: RequestInit) =>
  http(node.url.replace('ws', 'http'), '/v1/kv/secret', init)
const spansOf = (name: string) =>
  exporter.getFinishedSpans().filter((span) => span.name === `raft-p2p ${name}`)

const traces = suite('traces')

traces.before(async () => {
  new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).register()
  ;[leader, blank] = await Promise.all([start('n1', 1), start('n2', 3)])
  await leader.ready()
})
traces.before.each(() => exporter.reset())
traces.after(async () => {
  await Promise.all([leader.stop(), blank.stop()])
  await cleanUp()
})

traces("each HTTP write continues its caller's trace, down to fsync and apply", async () => {
  const traceIds = ['a', 'b', 'c'].map((digit) => digit.repeat(32))
  const caller = '1'.repeat(16)
  await Promise.all(
    traceIds.map((id) =>
      ask(leader, {
        method: 'PUT',
        body: 'secret',
        headers: { traceparent: `00-${id}-${caller}-01` },
      }),
    ),
  )
  assert.equal(
    spansOf('write')
      .map((span) => span.spanContext().traceId)
      .sort(),
    traceIds,
  )
  for (const write of spansOf('write')) {
    assert.is(write.parentSpanContext?.spanId, caller)
    assert.not.match(JSON.stringify(write.attributes), 'secret')
    const { spanId } = write.spanContext()
    const children = exporter
      .getFinishedSpans()
      .filter((span) => span.parentSpanContext?.spanId === spanId)
    assert.equal(
      children.map(({ name }) => name),
      ['raft-p2p fsync', 'raft-p2p apply'],
    )
    // The node's own clock begins at 0, and that of a span in 1970.
    for (const { startTime } of children)
      assert.ok(Math.abs(startTime[0] - write.startTime[0]) < 3600)
  }
})

traces('requests that a client sends together share a span', async () => {
  const db = await leader.client()
  await db.put('opens', 'the session')
  exporter.reset()
  const keys = ['a', 'b', 'c']
  await Promise.all(keys.map((key) => db.put(key, key)))
  assert.equal(await Promise.all(keys.map((key) => db.get(key))), keys)
  for (const name of ['write', 'read']) {
    const counts = spansOf(name).map(({ attributes }) => Number(attributes['raft_p2p.requests']))
    assert.is(
      counts.reduce((sum, count) => sum + count, 0),
      3,
    )
  }
})

traces('a failure has its code, and a stranger makes no span', async () => {
  assert.is((await ask(leader, { headers: { authorization: 'Bearer wrong' } })).status, 401)
  await ask(blank, {})
  assert.equal(
    spansOf('read').map(({ attributes }) => attributes),
    [{ 'raft_p2p.node': 'n2', 'raft_p2p.requests': 1, 'error.type': 'not-founded' }],
  )
})

traces('nodes in one process have metrics of their own', async () => {
  await ask(leader, { method: 'PUT', body: 'counted' })
  assert.match(leader.metrics(), /^raft_p2p_server_writes_total [1-9]/m)
  assert.match(blank.metrics(), /^raft_p2p_server_writes_total 0$/m)
})

traces.run()
