// long
/**
 * Large answers over HTTP and WebSocket: the work in one turn of the event loop is bounded, and the
 * answers stay what they are. Time is virtual: only the bytes that the state machine answers, and
 * the JSON that is made or parsed, move the clock.
 */
import * as fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { keyListPieces } from '../../../../node/gateway/http/routes/list-json.ts'
import {
  decodeKvList,
  encodeKvList,
  encodeKvOperation,
  encodeKvQuery,
  encodeMultiKeyOperation,
  rangeOf,
} from '../../../../protocol/protocol.ts'
import {
  bytes,
  closeLabs,
  type HttpAnswer,
  http,
  type Lab,
  openLab,
  TestClient,
  TOKENS,
  Wire,
} from '../../../support/gateway-lab.ts'
import { eventually } from '../../../support/wait.ts'

const STALL_MS_MAX = 50
/** This is close to what small items cost on a slow machine. */
const READ_BYTES_PER_MS = 60_000
const JSON_CHARS_PER_MS = 10_000
const KEYS = 10_000
const CALLERS = 12
const headers = { authorization: `Bearer ${TOKENS.write}` }

const turns = suite('work in one turn')
turns.after.each(closeLabs)

function fill({ service }: Lab, value: Uint8Array, count = KEYS): string[] {
  return Array.from({ length: count }, (_, at) => {
    const key = `k${String(at).padStart(5, '0')}`
    const condition = { type: 'none' } as const
    service.machine.apply(encodeKvOperation({ type: 'put', key: bytes(key), value, condition }))
    return key
  })
}

/** Runs the load, and fails when one turn takes too long. */
async function withoutStall<T>({ service: { machine } }: Lab, load: () => Promise<T>): Promise<T> {
  const { parse, stringify } = JSON
  const { now } = performance
  const query = machine.query.bind(machine)
  let nowMs = 0
  let turnStartMs = 0
  let longestMs = 0
  function spend<Made extends { readonly length: number }>(made: Made, perMs: number): Made {
    nowMs += made.length / perMs
    longestMs = Math.max(longestMs, nowMs - turnStartMs)
    return made
  }
  let next = setImmediate(function turn() {
    turnStartMs = nowMs
    next = setImmediate(turn)
  })
  performance.now = () => nowMs
  machine.query = (asked) => spend(query(asked), READ_BYTES_PER_MS)
  JSON.stringify = (value: unknown) => spend(stringify(value), JSON_CHARS_PER_MS)
  JSON.parse = (text: string) => parse(spend(text, JSON_CHARS_PER_MS))
  const result = await load().finally(() => {
    clearImmediate(next)
    Object.assign(JSON, { parse, stringify })
    performance.now = now
  })
  assert.ok(nowMs > STALL_MS_MAX, `the load took only ${nowMs} ms`)
  assert.ok(longestMs <= STALL_MS_MAX, `a turn of ${Math.round(longestMs)} ms`)
  return result
}

/** The service answers all of them in one turn, as after one round of heartbeats or one commit. */
async function together<T>({ service }: Lab, ask: (caller: number) => Promise<T>): Promise<T[]> {
  service.holding = true
  const answers = Promise.all(Array.from({ length: CALLERS }, (_, caller) => ask(caller)))
  await eventually('all requests', () => service.held.length === CALLERS)
  service.release()
  return answers
}

function getTogether(lab: Lab, path: string): Promise<HttpAnswer[]> {
  return withoutStall(lab, () => together(lab, () => http(lab, path, { headers })))
}

for (const [name, value, field, query] of [
  ['text', bytes('pepperoni'), { value: 'pepperoni' }, ''],
  ['binary values, stale', Uint8Array.of(0xff), { valueBase64: '/w==' }, '&consistency=stale'],
] as const) {
  turns(`lists of 10,000 keys: ${name}`, async () => {
    const lab = await openLab()
    const items = fill(lab, value).map((key, at) => ({ key, ...field, revision: at + 1 }))
    const whole = `${JSON.stringify({ items, revision: KEYS, more: false })}\n`
    for (const { text } of await getTogether(lab, `/v1/kv?limit=${KEYS}${query}`)) {
      assert.ok(text === whole)
    }
  })
}

turns('one list of one large value is cut into slices', async () => {
  const lab = await openLab()
  const value = '\u0001'.repeat(500_000)
  fill(lab, bytes(value), 1)
  const { json } = await withoutStall(lab, () => http(lab, '/v1/kv', { headers }))
  assert.ok(json.items[0].value === value)
})

turns('a list is of one revision, and a get does not wait for it', async () => {
  const lab = await openLab()
  fill(lab, bytes('old'))
  const { service } = lab
  const lists = await withoutStall(lab, async () => {
    const answers = together(lab, () => http(lab, `/v1/kv?limit=${KEYS}`, { headers }))
    // A timer would let any number of turns pass.
    while (service.reads === 0) await new Promise(setImmediate)
    fill(lab, bytes('new'))
    assert.is((await http(lab, '/v1/kv/k00000', { headers })).text, 'new')
    assert.ok(service.reads <= CALLERS, 'all lists were read before the get')
    return answers
  })
  const seen = lists.map(({ json }) => {
    const values = new Set(json.items.map(({ value }: { value: string }) => value))
    return `${[...values]} at ${json.revision}`
  })
  assert.equal([...new Set(seen)].sort(), [`new at ${2 * KEYS}`, `old at ${KEYS}`])
})

turns('lists wait while their answers are not taken, and those of gone clients end', async () => {
  const lab = await openLab({ limits: { unreadBytesMax: 1024 * 1024, stuckMsMax: 60_000 } })
  // 24 MB of JSON: more than the system takes for a client that does not read.
  fill(lab, new Uint8Array(4 * 1024 * 1024).fill(1), 1)
  const wires = Array.from({ length: 5 }, () => new Wire(lab.port))
  for (const wire of wires) {
    wire.socket.pause()
    wire.send(`GET /v1/kv HTTP/1.1\r\nHost: a\r\nAuthorization: ${headers.authorization}\r\n\r\n`)
  }
  await eventually('all requests', () => lab.service.seen.length === wires.length)
  for (let turn = 0; turn < 500; turn++) await new Promise((resolve) => setImmediate(resolve))
  assert.is(lab.service.reads, 1)
  for (const wire of wires) wire.socket.destroy()
  assert.equal((await http(lab, '/v1/kv?prefix=none', { headers })).json.items, [])
})

turns('lists over WebSocket', async () => {
  const lab = await openLab()
  fill(lab, bytes(''))
  const list = { prefix: bytes('k'), after: null, limit: KEYS, keysOnly: true }
  const query = encodeKvQuery({ type: 'list', ...list })
  const ask = async (): Promise<string> => {
    const client = await new TestClient(lab, { headers }).open()
    const [id = 0] = client.send({ type: 'query', timeoutMs: 0, consistency: 'stale', query })
    return (await client.answerTo(id)).type
  }
  assert.equal(await withoutStall(lab, () => together(lab, ask)), Array(CALLERS).fill('result'))
})

turns('lists of leases', async () => {
  const lab = await openLab()
  const grant = encodeMultiKeyOperation({ type: 'grantLease', ttlMs: 60_000 })
  for (let i = 0; i < 3000; i++) lab.service.machine.apply(grant)
  for (const { json } of await getTogether(lab, '/v1/leases?limit=2999')) {
    assert.equal([json.leases.length, json.more], [2999, true])
  }
})

turns('transactions with a large body and a list', async () => {
  const lab = await openLab()
  const keys = fill(lab, bytes('pepperoni'), 1000)
  const unequal = `{"key":"k00000","target":"value","op":"!=","value":"${'v'.repeat(60_000)}"}`
  const body = `{"compare":[${unequal}],"then":[{"op":"list","prefix":"k"}]}`
  const ask = () => http(lab, '/v1/txn', { method: 'POST', headers, body })
  // Opens the session of the node, and widens its window for large writes.
  await http(lab, '/v1/kv/big', { method: 'PUT', headers, body: Buffer.alloc(2 ** 20) })
  for (const { json } of await withoutStall(lab, () => together(lab, ask))) {
    assert.equal(
      json.results[0].items.map(({ key }: { key: string }) => key),
      keys,
    )
  }
})

turns('large bodies are read over several turns, and whole', async () => {
  const lab = await openLab({ limits: { turnBytesMax: 1 } })
  const body = Buffer.alloc(1024 * 1024, 'pepperoni')
  let turnCount = 0
  let next = setImmediate(function turn() {
    turnCount++
    next = setImmediate(turn)
  })
  await http(lab, '/v1/kv/big', { method: 'PUT', headers, body }).finally(() =>
    clearImmediate(next),
  )
  // A turn reads a chunk or two of 64 KiB.
  assert.ok(turnCount >= 16, `${turnCount} turns`)
  assert.ok((await http(lab, '/v1/kv/big', { headers })).bytes.equals(body))
})

turns('watches that replay, also through one large revision', async () => {
  const lab = await openLab()
  const keys = fill(lab, bytes('v'), 5000)
  lab.service.machine.apply(
    encodeMultiKeyOperation({ type: 'deleteRange', ...rangeOf(bytes('k')) }),
  )
  const wires = Array.from({ length: 3 }, () => new Wire(lab.port))
  await withoutStall(lab, async () => {
    // HTTP/1.0 has no chunks.
    const head = `GET /v1/watch?from=1 HTTP/1.0\r\nAuthorization: ${headers.authorization}\r\n\r\n`
    for (const wire of wires) wire.send(head)
    await eventually('the last event', () => wires.every(({ text }) => text.includes('id: 5001\n')))
  })
  for (const { text } of wires) {
    const events = [...text.matchAll(/"type":"(\w+)","key":"(\w+)"/g)]
    const wanted = ['put', 'delete'].flatMap((type) => keys.map((key) => `${type} ${key}`))
    assert.ok(events.map(([, type, key]) => `${type} ${key}`).join() === wanted.join())
    assert.match(text, /id: 5001\ndata: [^\n]*"k04999"/)
  }
})

turns('the pieces of a list are the JSON of the whole', async () => {
  const strict = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
  const field = (name: string, given: Uint8Array): object => {
    try {
      return { [name]: strict.decode(given) }
    } catch {
      return { [`${name}Base64`]: Buffer.from(given).toString('base64') }
    }
  }
  const unit = fc.constantFrom('a', '"', '\n', '\u00e9', '\ufeff', '\ufffd', '\u{1f355}')
  const short = fc.oneof(fc.string({ unit }).map(bytes), fc.uint8Array())
  const repeated = fc
    .tuple(short, fc.nat(20_000))
    .map(([part, count]) => Buffer.alloc(part.length * count, part.length > 0 ? part : 0))
  const pairs = fc.array(fc.tuple(short, fc.oneof(short, repeated)), { maxLength: 4 })
  const property = fc.property(pairs, fc.boolean(), (all, more) => {
    const numbers = { revision: 7, createRevision: 1, version: 1, lease: 0, mediaType: '' }
    const body = encodeKvList({
      items: all.map(([key, value]) => ({ key, value, ...numbers })),
      more,
    })
    const items = all.map(([key, value]) => ({
      ...field('key', key),
      ...field('value', value),
      revision: 7,
    }))
    return (
      [...keyListPieces(decodeKvList(body), 9)].join('') ===
      JSON.stringify({ items, revision: 9, more })
    )
  })
  await fc.assert(property, { seed: 1, numRuns: 100 })
})

turns.run()
