/**
 * Large writes that arrive together on many connections reach the log over several event-loop
 * turns, whole.
 */
import { once } from 'node:events'
import { createConnection } from 'node:net'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { connect } from '../../../../client/node.ts'
import { TOKENS } from '../../../support/gateway-lab.ts'
import { seededBytes } from '../../../support/seeded-bytes.ts'
import { b, closeEtcd, type EtcdLab, openEtcd } from './etcd/lab.ts'

const VALUE_BYTES = 60_000
/** Five values fill the budget of a turn, and the test's own turns overlap two of those. */
const WRITES_PER_TURN_MAX = 10
const SLOW_READINGS = 40
const opened: { close(): void }[] = []

type Put = (key: string, value: Buffer) => Promise<unknown>

const WRITERS: Record<string, (lab: EtcdLab) => Promise<Put>> = {
  async gRPC(lab) {
    const client = lab.connect()
    return (key, value) => client.ask('KV/Put', { key: b(key), value })
  },
  // A bare socket sends its request at once, where an HTTP client would spread the requests over
  // turns by itself.
  async HTTP({ port }) {
    const socket = createConnection(port, '127.0.0.1')
    opened.push({ close: () => socket.destroy() })
    return async (key, body) => {
      const headers = `host: 127.0.0.1\r\nauthorization: Bearer ${TOKENS.write}\r\ncontent-length: ${body.length}`
      socket.write(Buffer.concat([b(`PUT /v1/kv/${key} HTTP/1.1\r\n${headers}\r\n\r\n`), body]))
      assert.match(String(await once(socket, 'data')), /^HTTP\/1.1 20/)
    }
  },
  async WebSocket({ port, service }) {
    service.info = { ...service.info, leaderUrl: `ws://127.0.0.1:${port}` }
    const db = await connect(`ws://127.0.0.1:${port}`, { token: TOKENS.write })
    opened.push(db)
    return (key, value) => db.put(key, value)
  },
}

test.after.each(async () => {
  for (const one of opened.splice(0)) one.close()
  await closeEtcd()
})

for (const [name, open] of Object.entries(WRITERS)) {
  test(`32 connections of ${name} share one budget`, async () => {
    const lab = await openEtcd()
    const writers = await Promise.all(
      Array.from({ length: 32 }, async (_, at) => {
        const put = await open(lab)
        await put('first', b(''))
        return { put, key: `k${at}`, value: seededBytes(VALUE_BYTES) }
      }),
    )
    const { machine } = lab.service
    // The first turns seem slow, as on a busy machine, so requests also wait for the read budget.
    const { now } = performance
    let reads = 0
    performance.now = () => now.call(performance) + 3 * Math.min(reads++, SLOW_READINGS)
    opened.push({ close: () => Reflect.deleteProperty(performance, 'now') })
    const counts: number[] = []
    let { revision } = machine
    let next = setImmediate(function turn() {
      counts.push(machine.revision - revision)
      revision = machine.revision
      next = setImmediate(turn)
    })
    await Promise.all(writers.map(({ put, key, value }) => put(key, value))).finally(() =>
      clearImmediate(next),
    )
    const most = Math.max(...counts, machine.revision - revision)
    assert.ok(most <= WRITES_PER_TURN_MAX, `${most} writes in one turn`)
    for (const { key, value } of writers)
      assert.ok(value.equals((await lab.client.ask('KV/Range', { key: b(key) })).kvs[0].value), key)
  })
}

test.run()
