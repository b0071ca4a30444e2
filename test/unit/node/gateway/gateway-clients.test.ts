// long
/** The clients' WebSocket: frames, limits, and what happens to requests when either side goes. */
import { createHash } from 'node:crypto'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  type Answer,
  COMMAND_HEADER_BYTES,
  decodeKvGot,
  decodeKvResult,
  decodeOutcome,
  decodeSessionId,
  encodeCommand,
  encodeKvOperation,
  encodeKvQuery,
  errorBody,
  NO_SESSION_KEY,
} from '../../../../protocol/protocol.ts'
import {
  bytes,
  closeLabs,
  http,
  type Lab,
  openLab,
  TestClient,
  TOKENS,
} from '../../../support/gateway-lab.ts'
import { SESSION_KEY } from '../../../support/session-key.ts'
import { useTurnClock } from '../../../support/turn-clock.ts'
import { eventually } from '../../../support/wait.ts'

useTurnClock()

const ws = suite('client WebSocket')
ws.after.each(closeLabs)

const NOTHING = new Uint8Array(0)
const none = { type: 'none' } as const

function openSession() {
  const command = encodeCommand({
    kind: 'openSession',
    session: 0,
    sessionKey: SESSION_KEY,
    sequence: 0,
    firstOutstanding: 0,
    operation: NOTHING,
  })
  return { type: 'command' as const, timeoutMs: 0, command }
}

function put(session: number, sequence: number, key: string, value: string | Uint8Array) {
  const operation = encodeKvOperation({
    type: 'put',
    key: bytes(key),
    value: typeof value === 'string' ? bytes(value) : value,
    condition: none,
  })
  const command = encodeCommand({
    kind: 'operation',
    session,
    sessionKey: SESSION_KEY,
    sequence,
    firstOutstanding: sequence,
    operation,
  })
  return { type: 'command' as const, timeoutMs: 0, command }
}

function get(key: string, timeoutMs = 0) {
  const query = encodeKvQuery({ type: 'get', key: bytes(key) })
  return { type: 'query' as const, timeoutMs, consistency: 'linearizable' as const, query }
}

function resultOf(answer: Answer): Answer & { type: 'result' } {
  if (answer.type !== 'result') throw new Error(`no result but ${JSON.stringify(answer)}`)
  return answer
}

async function session(client: TestClient): Promise<number> {
  const [id = 0] = client.send(openSession())
  return decodeSessionId(decodeOutcome(resultOf(await client.answerTo(id)).body).body)
}

ws('a session, a write, a read', async () => {
  const client = await new TestClient(await openLab()).open()
  const id = await session(client)
  const [wrote = 0] = client.send(put(id, 1, 'a', 'one'))
  const written = resultOf(await client.answerTo(wrote))
  const outcome = decodeOutcome(written.body)
  assert.is(outcome.status, 'done')
  assert.equal(decodeKvResult(outcome.body), {
    succeeded: true,
    revision: 1,
    existed: false,
  })
  const [read = 0] = client.send(get('a'))
  const got = decodeKvGot(resultOf(await client.answerTo(read)).body)
  assert.equal([got?.revision, got?.value], [1, bytes('one')])
})

/** The number of sessions that the cluster keeps. */
const SESSIONS = 16_384

/** One client writes; another one opens so many sessions; the first one repeats its write. */
async function repeatAfterFlood(lab: Lab): Promise<{ status: string; refused: number }> {
  const client = new TestClient(lab)
  const attacker = new TestClient(lab)
  await Promise.all([client.open(), attacker.open()])
  const id = await session(client)
  const write = put(id, 1, 'a', 'one')
  const [first = 0] = client.send(write)
  await client.answerTo(first)
  assert.is((await http(lab, '/v1/kv/b', { method: 'PUT', body: 'two' })).status, 200)
  let refused = 0
  for (let sent = 0; sent < SESSIONS; sent += 1024) {
    const ids = attacker.send(...Array.from({ length: 1024 }, openSession))
    await attacker.answerTo(ids.at(-1) as number)
    await eventually('all answers', () => attacker.answers.length > sent + ids.length)
  }
  for (const { type } of attacker.answers) if (type === 'error') refused++
  const [again = 0] = client.send(write)
  const { status } = decodeOutcome(resultOf(await client.answerTo(again)).body)
  assert.is((await http(lab, '/v1/kv/b', { method: 'PUT', body: 'three' })).status, 200)
  return { status, refused }
}

ws('a connection opens only a few sessions', async () => {
  const lab = await openLab()
  const { status, refused } = await repeatAfterFlood(lab)
  assert.is(status, 'done')
  assert.ok(refused > SESSIONS - 100, `${refused} were refused`)
})

ws('a client that opens more sessions than the cluster keeps loses only its own', async () => {
  const lab = await openLab({ limits: { sessionsAtOnce: 2 * SESSIONS } })
  assert.equal(await repeatAfterFlood(lab), { status: 'done', refused: 0 })
})

ws('an opening that surely came to nothing does not count', async () => {
  const lab = await openLab()
  const client = await new TestClient(lab).open()
  lab.service.failure = errorBody('no-leader', 'no leader is known')
  for (let i = 0; i < 50; i++) {
    const [id = 0] = client.send(openSession())
    assert.is((await client.errorOf(id)).code, 'no-leader')
  }
  lab.service.failure = null
  await session(client)
})

ws(
  'the reads of a frame share one request, and all answers of a turn leave in one frame',
  async () => {
    const lab = await openLab({ limits: { turnMsMax: 60_000 } })
    const client = await new TestClient(lab).open()
    await eventually('the leader', () => client.leaders().length === 1)
    lab.service.holding = true
    const ids = client.send(get('a'), get('b'), get('c'), get('d'))
    await eventually('the request', () => lab.service.held.length > 0)
    assert.is(lab.service.held.length, 1)
    const before = client.frames.length
    lab.service.release()
    await client.answerTo(ids[3] as number)
    assert.is(client.frames.length, before + 1)
    assert.equal(
      client.frames.at(-1)?.map((answer) => answer.requestId),
      ids,
    )
  },
)

ws('the leader is told at once and whenever it changes', async () => {
  const lab = await openLab()
  const client = await new TestClient(lab).open()
  await eventually('the first leader', () => client.leaders().length === 1)
  lab.service.elect({ leaderId: 2, leaderUrl: 'ws://127.0.0.1:7701', term: 4 })
  await eventually('the second leader', () => client.leaders().length === 2)
  assert.equal(client.leaders()[1], {
    leaderId: 2,
    leaderUrl: 'ws://127.0.0.1:7701',
    term: 4,
    clients: 1,
    streams: true,
  })
})

ws('a command that is kept does not keep a frame full of other bytes', async () => {
  const lab = await openLab()
  const client = await new TestClient(lab).open()
  const id = await session(client)
  lab.service.holding = true
  const ids = client.send(put(id, 1, 'a', 'one'), put(id, 2, 'b', 'two'), get('c'.repeat(99)))
  await eventually('the requests', () => lab.service.held.length === 3)
  lab.service.release()
  await client.answerTo(ids[1] as number)
  const kept = lab.service.seen.flatMap((one) => (one.type === 'command' ? [one.command] : []))
  assert.is(kept.length, 3)
  // The two writes share their memory, and nothing else lies in it.
  const keptBytes = new Map<ArrayBufferLike, number>()
  for (const { buffer, length } of kept) {
    keptBytes.set(buffer, (keptBytes.get(buffer) ?? 0) + length)
  }
  assert.is(keptBytes.size, 2)
  for (const [buffer, length] of keptBytes) assert.is(buffer.byteLength, length)
})

ws('timeouts: none named means the default, and none is without end', async () => {
  const lab = await openLab({ limits: { requestTimeoutMs: 1234, requestTimeoutMsMax: 5000 } })
  const client = await new TestClient(lab).open()
  const ids = client.send(get('a'), get('a', 77), get('a', 4_000_000_000))
  await client.answerTo(ids[2] as number)
  assert.equal(
    lab.service.seen.map((one) => one.timeoutMs),
    [1234, 77, 5000],
  )
})

ws('limits on keys and values, and malformed requests, cost only that request', async () => {
  const lab = await openLab({ limits: { keyBytesMax: 8, valueBytesMax: 100 } })
  const client = await new TestClient(lab).open()
  const id = await session(client)
  const compare = encodeKvOperation({
    type: 'delete',
    key: bytes('a'),
    condition: { type: 'value', value: new Uint8Array(101) },
  })
  const command = put(id, 1, 'a', '')
  const [
    longKey,
    longValue,
    longCompare,
    emptyKey,
    noCommand,
    noOperation,
    noQuery,
    longGet,
    fine,
  ] = client.send(
    put(id, 1, 'k'.repeat(9), 'x'),
    put(id, 1, 'a', new Uint8Array(101)),
    {
      ...command,
      command: encodeCommand({
        kind: 'operation',
        session: id,
        sessionKey: SESSION_KEY,
        sequence: 1,
        firstOutstanding: 1,
        operation: compare,
      }),
    },
    put(id, 1, '', 'x'),
    { ...command, command: new Uint8Array([9, 9, 9]) },
    {
      ...command,
      command: new Uint8Array([...command.command.subarray(0, COMMAND_HEADER_BYTES), 99, 0, 0, 0]),
    },
    { ...get('a'), query: new Uint8Array([77]) },
    get('k'.repeat(9)),
    put(id, 1, 'a', 'x'),
  ) as [number, number, number, number, number, number, number, number, number]
  const codeOf = async (request: number) => (await client.errorOf(request)).code
  assert.is(await codeOf(longKey), 'too-large')
  assert.is(await codeOf(longValue), 'too-large')
  assert.is(await codeOf(longCompare), 'too-large')
  for (const bad of [emptyKey, noCommand, noOperation, noQuery]) {
    assert.is(await codeOf(bad), 'bad-request')
  }
  assert.is(await codeOf(longGet), 'too-large')
  assert.is(resultOf(await client.answerTo(fine)).type, 'result')
  assert.is(lab.service.seen.length, 2)
})

ws('a client cannot run its own operation under the hash of another request', async () => {
  const lab = await openLab()
  const client = await new TestClient(lab).open()
  const sha256 = (what: string | Uint8Array) => createHash('sha256').update(what).digest()
  const write = (value: string) =>
    encodeKvOperation({ type: 'put', key: bytes('a'), value: bytes(value), condition: none })
  const keyed = (claimed: string, actual: string) => {
    const operation = Buffer.concat([sha256('order-7'), sha256(write(claimed)), write(actual)])
    const numbers = { session: 0, sequence: 0, firstOutstanding: 0 }
    const own = { kind: 'keyed', sessionKey: NO_SESSION_KEY, operation } as const
    return {
      type: 'command' as const,
      timeoutMs: 0,
      command: encodeCommand({ ...own, ...numbers }),
    }
  }
  const [forged, honest] = client.send(keyed('paid', 'x'), keyed('x', 'x')) as [number, number]
  assert.is((await client.errorOf(forged)).code, 'bad-request')
  assert.is(resultOf(await client.answerTo(honest)).type, 'result')
  assert.is(lab.service.seen.length, 1)
})

ws('the status is one JSON, computed once a turn', async () => {
  const lab = await openLab({ limits: { turnMsMax: 60_000 } })
  const client = await new TestClient(lab).open()
  const ids = client.send({ type: 'status' }, { type: 'status' }, { type: 'status' })
  const answer = await client.answerTo(ids[2] as number)
  if (answer.type !== 'json') throw new Error(answer.type)
  assert.is(JSON.parse(new TextDecoder().decode(answer.json)).clusterId, lab.service.clusterId)
  assert.is(lab.service.statusCalls, 1)
})

ws('what a role may not do is refused, request by request', async () => {
  const lab = await openLab()
  const as = (token: string) =>
    new TestClient(lab, { protocols: ['raft-p2p.v1', `token.${token}`] }).open()
  const admin = { type: 'admin' as const, name: bytes('stop'), json: bytes('{"now":true}') }
  const reader = await as(TOKENS.read)
  const [open, read, stop] = reader.send(openSession(), get('a'), admin) as [number, number, number]
  assert.is((await reader.errorOf(open)).code, 'unauthorised')
  assert.is((await reader.answerTo(read)).type, 'result')
  assert.is((await reader.errorOf(stop)).code, 'unauthorised')
  // A loopback caller does not get the admin role.
  const local = await new TestClient(lab).open()
  const [localStop = 0] = local.send(admin)
  assert.is((await local.errorOf(localStop)).code, 'unauthorised')
  assert.equal(lab.service.admins, [])
  const settings = { ...admin, name: bytes('config.get'), json: bytes('{}') }
  const [seen, changed] = reader.send(settings, { ...settings, name: bytes('config.set') }) as [
    number,
    number,
  ]
  await reader.answerTo(seen)
  assert.is((await reader.errorOf(changed)).code, 'unauthorised')
  assert.equal(lab.service.admins.splice(0), [{ name: 'config.get', args: {} }])
  const boss = await as(TOKENS.admin)
  const [done, unknown, malformed] = boss.send(
    admin,
    { ...admin, name: bytes('nonsense') },
    { ...admin, json: bytes('{') },
  ) as [number, number, number]
  const answer = await boss.answerTo(done)
  assert.is(answer.type, 'json')
  assert.equal(lab.service.admins[0], { name: 'stop', args: { now: true } })
  assert.is((await boss.errorOf(unknown)).message, 'unknown admin operation: nonsense')
  assert.is((await boss.errorOf(malformed)).code, 'bad-request')
})

ws('errors of the service arrive as they are', async () => {
  const lab = await openLab()
  const client = await new TestClient(lab).open()
  const failure = {
    code: 'no-leader',
    message: 'why',
    retriable: true,
    maybeApplied: false,
    leaderUrl: null,
  } as const
  lab.service.failure = failure
  const [id = 0] = client.send(get('a'))
  assert.equal(await client.errorOf(id), failure)
})

ws('a malformed frame ends the client, and nothing of it is run', async () => {
  const lab = await openLab()
  const frames: (Uint8Array | string)[] = [
    new Uint8Array([0, 0, 0]),
    new Uint8Array([0xff, 0xff, 0xff, 0xff, 1]),
    new Uint8Array([0, 0, 0, 5, 200, 0, 0, 0, 1]),
    'text',
  ]
  for (const frame of frames) {
    const client = await new TestClient(lab).open()
    client.socket.send(frame)
    assert.is(await client.closed(), 1002)
    const { code, message } = await client.errorOf(0)
    assert.is(code, 'bad-request')
    assert.match(message, /^the client's request is invalid: .+ Correct the request/)
  }
  const mixed = await new TestClient(lab).open()
  const good = get('a')
  const writer = [0, 0, 0, 10 + good.query.length, 2, 0, 0, 0, 1, 0, 0, 0, 0, 0, ...good.query]
  mixed.socket.send(new Uint8Array([...writer, 0, 0, 0, 1, 99]))
  assert.is(await mixed.closed(), 1002)
  assert.equal(lab.service.seen, [])
})

ws('an oversized frame ends the client', async () => {
  const lab = await openLab({ limits: { frameBytesMax: 10_000 } })
  const client = await new TestClient(lab).open()
  client.socket.send(new Uint8Array(10_001))
  assert.is(await client.closed(), 1009)
})

ws('requests of a client that goes are given up', async () => {
  const lab = await openLab()
  const client = await new TestClient(lab).open()
  lab.service.holding = true
  client.send(get('a'), { ...get('b'), consistency: 'stale' })
  await eventually('the requests', () => lab.service.held.length === 2)
  client.socket.terminate()
  await eventually('the cancellations', () => lab.service.cancelled === 2)
})

ws('too many requests without an answer are refused', async () => {
  const lab = await openLab({ limits: { inFlightMax: 3 } })
  const client = await new TestClient(lab).open()
  lab.service.holding = true
  const ids = client.send(get('a'), get('b'), get('c'), get('d'))
  const { code, maybeApplied } = await client.errorOf(ids[3] as number)
  assert.equal([code, maybeApplied], ['overloaded', false])
  lab.service.release()
  await client.answerTo(ids[2] as number)
  const [again = 0] = client.send(get('d'))
  assert.is((await client.answerTo(again)).type, 'result')
})

function gets(count: number) {
  return Array.from({ length: count }, () => get('a'))
}

/**
 * Sends so many reads to a service that holds them. Returns how many the gateway has let through.
 */
async function admitted(client: TestClient, count: number): Promise<number> {
  const ids = client.send(...gets(count), { type: 'status' })
  await client.answerTo(ids.pop() as number)
  return count - client.answers.filter(({ requestId }) => ids.includes(requestId)).length
}

ws('a busy node gives each client a share, and has all its room again afterwards', async () => {
  const lab = await openLab({ limits: { sharedRequestsMax: 12 } })
  const open = () => new TestClient(lab).open()
  const first = await open()
  const second = await open()
  const third = await open()
  lab.service.holding = true
  assert.is(await admitted(first, 20), 12)
  assert.is(await admitted(second, 20), 6)
  assert.is(await admitted(third, 20), 4)
  const { code, maybeApplied } = await first.errorOf(first.send(get('a'))[0] as number)
  assert.equal([code, maybeApplied], ['overloaded', false])
  first.socket.terminate()
  await eventually('the cancellation', () => lab.service.cancelled === 1)
  lab.service.release()
  await second.answerTo(second.send(get('a'))[0] as number)
  lab.service.holding = true
  assert.is(await admitted(third, 20), 12)
})

ws('reads that only wait for their client take no share from others', async () => {
  // No client has room for the answer to a read.
  const lab = await openLab({ limits: { sharedRequestsMax: 10, readerBytesMax: 0 } })
  const reader = await new TestClient(lab).open()
  const writer = await new TestClient(lab).open()
  reader.send(...gets(10))
  await eventually('the reads', () => lab.service.seen.length > 0)
  const ids = writer.send(...Array.from({ length: 10 }, () => put(1, 1, 'a', 'b')))
  for (const id of ids) assert.is((await writer.answerTo(id)).type, 'result')
})

ws('a client that is cut off by a refusal changes no share', async () => {
  const lab = await openLab({ limits: { sharedRequestsMax: 10, queueBytesMax: 5000 } })
  // The first frame whose refusals overflow the queue does so with its last request.
  for (let count = 11, code = 0; code !== 1006; count++) {
    const client = await new TestClient(lab).open()
    lab.service.holding = true
    const last = client.send(...Array.from({ length: count }, () => put(1, 1, 'a', 'b'))).at(-1)
    await eventually('the end', () => client.closeCode ?? client.answers.at(-1)?.requestId === last)
    client.socket.close()
    code = await client.closed()
  }
  lab.service.release()
  lab.service.holding = true
  assert.is(await admitted(await new TestClient(lab).open(), 30), 10)
})

ws('a client that is cut off between the answers of a run changes no share', async () => {
  const lab = await openLab({ limits: { sharedRequestsMax: 10, queueBytesMax: 5000 } })
  const client = await new TestClient(lab).open()
  lab.service.failure = errorBody('no-leader', 'x'.repeat(4000))
  client.send(...gets(10))
  assert.is(await client.closed(), 1006)
  lab.service.holding = true
  assert.is(await admitted(await new TestClient(lab).open(), 30), 10)
})

ws(
  'one frame of questions whose answers nobody could hold ends the client, and nobody else',
  async () => {
    const lab = await openLab({ limits: { queueBytesMax: 10_000 } })
    const client = await new TestClient(lab).open()
    const friend = await new TestClient(lab).open()
    client.send(...Array.from({ length: 2000 }, () => ({ type: 'status' as const })))
    assert.is(await client.closed(), 1006)
    const [read = 0] = friend.send({ type: 'status' })
    assert.is((await friend.answerTo(read)).type, 'json')
  },
)

ws('a large answer that finds no room is in doubt when it is the answer of a write', async () => {
  const lab = await openLab({ limits: { queueBytesMax: 1024 } })
  const client = await new TestClient(lab).open()
  // This stands for the result of a user's own state machine.
  lab.service.request = (_request, answer) => {
    setImmediate(() => answer({ ok: true, index: 7, body: new Uint8Array(2000) }))
    return () => {}
  }
  const [read, write] = client.send(get('a'), put(1, 1, 'a', 'x')) as [number, number]
  const gotten = await client.errorOf(read)
  const written = await client.errorOf(write)
  assert.equal([gotten.code, gotten.maybeApplied], ['overloaded', false])
  assert.equal([written.code, written.maybeApplied], ['overloaded', true])
})

ws('closing answers what is pending and says goodbye', async () => {
  const lab = await openLab()
  const client = await new TestClient(lab).open()
  const id = await session(client)
  lab.service.holding = true
  const [read, write] = client.send(get('a'), put(id, 1, 'a', 'x')) as [number, number]
  await eventually('the requests', () => lab.service.held.length === 2)
  await lab.gateway.close()
  const gotten = await client.errorOf(read)
  const written = await client.errorOf(write)
  assert.equal([gotten.code, gotten.maybeApplied], ['closing', false])
  assert.equal([written.code, written.maybeApplied], ['closing', true])
  assert.is(await client.closed(), 1001)
  assert.is(lab.service.cancelled, 2)
  assert.is(lab.gateway.clientCount, 0)
})

ws('closing does not wait for a client that says nothing', async () => {
  const lab = await openLab({ limits: { closeMsMax: 50 } })
  const client = await new TestClient(lab).open()
  client.socket.pause()
  await lab.gateway.close()
  assert.is(lab.gateway.clientCount, 0)
  client.socket.terminate()
})

ws.run()
