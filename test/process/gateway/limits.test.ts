// long
/**
 * Input past a limit, at a real node with a small heap: each is refused with its limit and as not
 * applied. A node that parsed such input would run out of memory. bench/memory-limits.ts checks the
 * CPU time of the refusals.
 */
import { once } from 'node:events'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Client, RaftError } from '../../../client/client.ts'
import { ByteWriter } from '../../../protocol/bytes.ts'
import { encodeCommand, encodeMultiKeyOperation, writeRequest } from '../../../protocol/protocol.ts'
import { bytes, http, TestClient } from '../../support/gateway-lab.ts'
import {
  cleanUp,
  LIBRARY,
  NodeProcess,
  raft,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { SESSION_KEY } from '../../support/session-key.ts'
import { NESTED, sendOversizedBodies } from './oversized-bodies.ts'

const MIB = 1024 * 1024

let node: NodeProcess
let port = 0
let db: Client
let authorization = ''

const limits = suite('input past a limit')

limits.before(async () => {
  const env = { NODE_OPTIONS: '--max-old-space-size=48' }
  node = new NodeProcess({ data: temporaryDirectory(), args: ['--expect', '1'], env })
  const url = await node.ready()
  port = Number(new URL(url).port)
  const args = ['token', '--role', 'admin', '--data', String(node.options.data)]
  const token = (await raft(args)).stdout.trim()
  authorization = `Bearer ${token}`
  db = await (await import(LIBRARY)).connect(url.replace('http', 'ws'), { token })
})

limits.after(async () => {
  db.close()
  await cleanUp()
})

function puts(count: number, value: string) {
  return Array.from({ length: count }, (_, at) => ['put', `k${at}`, value] as const)
}

limits('the library refuses, and the calls around it are not disturbed', async () => {
  const huge = 'x'.repeat(9 * MIB)
  const calls: Readonly<Record<string, readonly [() => Promise<unknown>, RegExp]>> = {
    '9 puts of 1 MiB': [() => db.txn({ do: puts(9, 'x'.repeat(MIB)) }), /8388608/],
    '70,000 steps': [() => db.txn({ do: puts(70_000, '') }), /128.*10000/],
    '9,000 steps': [() => db.txn({ do: [], else: puts(9000, '') }), /128/],
    '70,000 comparisons': [
      () => db.txn({ if: Array(70_000).fill(['a', 'exists']), do: [] }),
      /128/,
    ],
    'a value': [() => db.put('a', huge), /8388608/],
    'a smaller value': [() => db.put('a', huge.slice(-2 * MIB)), /1572864/],
    'a key': [() => db.get(huge), /8388608/],
    'a prefix': [() => db.watch(huge).next(), /8388608/],
    'a shorter prefix': [() => db.watch(huge.slice(-70_000)).next(), /4096/],
    'nested arguments': [
      () => db.call('f', [JSON.parse(`${'['.repeat(65)}${']'.repeat(65)}`)]),
      /64/,
    ],
    'a verb': [() => db.admin('config.set', { settings: huge.slice(-2 * MIB) }), /1048576/],
  }
  for (const [what, [call, limit]] of Object.entries(calls)) {
    const beside = db.put('beside', what)
    const error = (await call().catch((thrown) => thrown)) as RaftError
    assert.equal([error.code, error.maybeApplied], ['too-large', false], `${what}: ${error}`)
    assert.match(error.message, limit)
    await beside
  }
  assert.is(await db.get('k0'), null)
})

limits('requests that fit one by one are not sent as one message that is too large', async () => {
  const value = 'x'.repeat(MIB - 1024)
  const [, { succeeded }] = await Promise.all([db.put('a', value), db.txn({ do: puts(8, value) })])
  assert.ok(succeeded)
  await db.deleteRange({ prefix: 'k' })
})

limits('HTTP refuses before it parses or inflates', async () => {
  await sendOversizedBodies(port, authorization)
  const text = JSON.stringify({ else: [{ op: 'put', key: 'a', value: '\\"[{,'.repeat(60_000) }] })
  assert.is((await http({ port }, '/v1/txn', { method: 'POST', body: text })).status, 200)
})

limits('the WebSocket protocol refuses before it decodes', async () => {
  const client = await new TestClient({ port }, { headers: { authorization } }).open()
  const steps = Array(65_535).fill({ type: 'delete', key: bytes('a'), condition: { type: 'none' } })
  const operation = encodeMultiKeyOperation({ type: 'transaction', if: [], do: steps, else: steps })
  const session = { session: 1, sessionKey: SESSION_KEY, sequence: 1, firstOutstanding: 0 }
  const command = encodeCommand({ kind: 'operation', ...session, operation })
  const ids = client.send(
    { type: 'command', timeoutMs: 0, command },
    { type: 'admin', name: bytes('config.set'), json: bytes(NESTED.slice(0, MIB)) },
  )
  const errors = await Promise.all(ids.map((id) => client.errorOf(id)))
  assert.match(errors.map(({ message }) => message).join(), /128 .*64 levels/)
  assert.not.ok(errors.some(({ maybeApplied }) => maybeApplied))
  const flood = new ByteWriter()
  for (let at = 0; at < 900_000; at++) writeRequest(flood, { type: 'status', requestId: 9 })
  client.socket.send(flood.finish())
  await once(client.socket, 'close')
  assert.match((await client.errorOf(0)).message, '16384 requests')
  await db.put('after', 'the flood')
  assert.is(await db.get('after'), 'the flood')
})

limits.run()
