/** The client library on a cluster without faults, and everything it refuses by itself. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  type Client,
  type ConnectOptions,
  connect,
  PutManyError,
  RaftError,
} from '../../../client/node.ts'
import {
  encodeKvOperation,
  encodeKvQuery,
  encodeMultiKeyOperation,
} from '../../../protocol/protocol.ts'
import { failure, plain, StandInCluster, within } from '../../support/stand-in-cluster.ts'
import { useTurnClock } from '../../support/turn-clock.ts'
import { eventually } from '../../support/wait.ts'

useTurnClock()

interface Fixture {
  readonly cluster: StandInCluster
  readonly db: Client
}

async function using(
  options: ConnectOptions & { readonly nodes?: number },
  body: (fixture: Fixture) => Promise<void>,
): Promise<void> {
  const cluster = await StandInCluster.start(options.nodes ?? 1)
  let db: Client | null = null
  try {
    db = await within(connect(cluster.node(1).url, options))
    await within(body({ cluster, db }))
  } finally {
    db?.close()
    await cluster.stop()
  }
}

const calls = suite('client calls')

calls('small requests of one turn have one timeout, so that the node can batch them', () =>
  using({}, async ({ cluster, db }) => {
    await Promise.all(Array.from({ length: 100 }, (_, at) => db.get(`key ${at}`)))
    const timeouts = cluster.node(1).requests.map((request) => Reflect.get(request, 'timeoutMs'))
    assert.equal([timeouts.length, [...new Set(timeouts)]], [100, [4000]])
  }),
)

calls('put, get, delete', () =>
  using({}, async ({ db }) => {
    assert.is(await db.get('k'), null)
    const { revision } = await db.put('k', 'v')
    assert.is(await db.get('k'), 'v')
    assert.equal(await db.getItem('k'), {
      key: new TextEncoder().encode('k'),
      value: new TextEncoder().encode('v'),
      revision,
      createRevision: revision,
      version: 1,
      lease: 0,
      mediaType: '',
    })
    const again = await db.put('k', 'w\u00e9')
    assert.ok(again.revision > revision)
    assert.is(await db.get('k', { consistency: 'stale' }), 'w\u00e9')
    await db.put('marked', '\ufeffv')
    assert.is(await db.get('marked'), '\ufeffv', 'a byte order mark is part of the value')
    const gone = await db.delete('k')
    assert.is(gone.deleted, true)
    assert.ok(gone.revision > again.revision)
    assert.is((await db.delete('k')).deleted, false)
    assert.is(await db.getBytes('k'), null)
  }),
)

calls('keys and values are any bytes, and the caller may reuse them', () =>
  using({}, async ({ db }) => {
    const key = new Uint8Array([0, 255, 128])
    const value = new Uint8Array([254, 0, 1])
    const write = db.put(key, value)
    key.fill(7)
    value.fill(7)
    await write
    assert.equal(await db.getBytes(new Uint8Array([0, 255, 128])), new Uint8Array([254, 0, 1]))
    await db.put('empty', '')
    assert.is(await db.get('empty'), '')
    assert.equal(await db.getBytes('empty'), new Uint8Array(0))
  }),
)

calls('putMany: one frame, in order, and each write has its own revision', () =>
  using({}, async ({ cluster, db }) => {
    await db.put('first', 'opens the session')
    const { frames } = cluster.node(1)
    frames.length = 0
    const [a, b] = await db.putMany([
      { key: 'a', value: '1' },
      { key: 'b', value: new Uint8Array([50]) },
    ])
    assert.ok(b.revision > a.revision)
    const same = await db.putMany(
      Array.from({ length: 100 }, (_, i) => ({ key: 'a', value: `${i}` })),
    )
    assert.is(same.length, 100)
    assert.is(await db.get('a'), '99')
    assert.is(await db.get('b'), '2')
    assert.equal(
      frames.slice(0, 2).map((frame) => frame.length),
      [2, 100],
    )
    assert.equal(await db.putMany([]), [])
  }),
)

calls('putMany: a failure in the middle stops no other write, and each one tells its end', () =>
  using({}, async ({ cluster, db }) => {
    await db.put('first', 'opens the session')
    let seen = 0
    cluster.node(1).judge = () => (++seen === 2 ? 'too-large' : 'serve')
    const items = ['a', 'b', 'c'].map((key) => ({ key, value: key }))
    const error = await failure(db.putMany(items))
    assert.ok(error instanceof PutManyError)
    assert.equal(plain(error), { code: 'too-large', retriable: false, maybeApplied: true })
    const [a, b, c] = error.results
    assert.ok(b instanceof RaftError && b.code === 'too-large' && !b.maybeApplied)
    assert.ok(a !== undefined && 'revision' in a && c !== undefined && 'revision' in c)
    assert.equal(await Promise.all(['a', 'b', 'c'].map((key) => db.get(key))), ['a', null, 'c'])
    const wrong = db.putMany([
      { key: 'd', value: 'd' },
      { key: 7 as never, value: '' },
    ])
    assert.is(await wrong.catch(({ name }) => name), 'TypeError')
    assert.is(await db.get('d'), null)
  }),
)

calls('compare and set: by value, absence, revision and existence', () =>
  using({}, async ({ db }) => {
    assert.equal(await db.cas('k', 'v', 'w'), { succeeded: false, revision: 0 })
    assert.equal(await db.cas('k', { exists: true }, 'w'), { succeeded: false, revision: 0 })
    const first = await db.cas('k', null, 'a')
    assert.is(first.succeeded, true)
    assert.equal(await db.cas('k', null, 'b'), { succeeded: false, revision: first.revision })
    const second = await db.cas('k', 'a', 'b')
    assert.is(second.succeeded, true)
    assert.is((await db.cas('k', { revision: first.revision }, 'c')).succeeded, false)
    assert.is((await db.cas('k', { revision: second.revision }, 'c')).succeeded, true)
    assert.is(await db.get('k'), 'c')
    assert.is((await db.cas('k', 'x', null)).succeeded, false)
    assert.is((await db.cas('k', 'c', null)).succeeded, true)
    assert.is(await db.get('k'), null)
  }),
)

calls('list: prefix, limit, after, keys only', () =>
  using({}, async ({ db }) => {
    await Promise.all(['a/1', 'a/2', 'a/3', 'b'].map((key) => db.put(key, `value of ${key}`)))
    const text = (bytes: Uint8Array) => new TextDecoder().decode(bytes)
    const page = await db.list('a/', { limit: 2 })
    assert.equal(
      page.items.map((item) => [item.key, item.value]),
      [
        ['a/1', 'value of a/1'],
        ['a/2', 'value of a/2'],
      ],
    )
    assert.is(page.more, true)
    const rest = await db.listBytes('a/', { after: 'a/2', keysOnly: true })
    assert.equal(
      rest.items.map((item) => [text(item.key), item.value.length]),
      [['a/3', 0]],
    )
    assert.is(rest.more, false)
    assert.is((await db.list()).items.length, 4)
  }),
)

calls('a loop over a list takes all pages, also behind a key that is no text', () =>
  using({}, async ({ db }) => {
    const keyOf = (n: number) => Uint8Array.of(0xff, n >> 8, n & 0xff)
    const values = Array.from({ length: 2100 }, (_, n) => String(n))
    await db.putMany(values.map((value, n) => ({ key: keyOf(n), value })))
    const valuesOf = async (items: AsyncIterable<{ value: string }>) => {
      const seen: string[] = []
      for await (const { value } of items) if (seen.push(value) > values.length) break
      return seen
    }
    assert.equal(await valuesOf(db.list()), values)
    assert.equal(await valuesOf(db.list('', { after: keyOf(4), limit: 2 })), ['5', '6'])
    db.close()
    assert.is((await failure(valuesOf(db.list()))).code, 'aborted')
  }),
)

calls('await using closes a client', () =>
  using({}, async ({ db }) => {
    {
      await using _ = db
    }
    assert.is((await failure(db.get('k'))).code, 'aborted')
  }),
)

calls('the reason of a signal is the cause of the error', () =>
  using({}, async ({ cluster, db }) => {
    const stop = new AbortController()
    const { signal } = stop
    const { url } = cluster.node(1)
    const closing = await connect(url, { signal })
    const begin = () =>
      [
        db.get('k', { signal }),
        db.putMany([{ key: 'k', value: 'v' }], { signal }),
        db.watch('k', { signal }).next(),
        db.lock('k', () => {}, { signal }),
        closing.get('k'),
        connect(url, { signal }),
      ].map((call) => failure(call))
    const before = begin()
    const reason = new Error('the user has left')
    stop.abort(reason)
    for (const error of await Promise.all([...before, ...begin()])) {
      assert.is(error.code, 'aborted')
      assert.is(error.cause, reason)
    }
  }),
)

calls('the consistency asked for is the one that travels', () =>
  using({}, async ({ cluster, db }) => {
    await db.get('k', { consistency: 'stale' })
    await db.get('k')
    await db.list('', { consistency: 'stale' })
    const seen = cluster.node(1).requests.map((one) => one.type === 'query' && one.consistency)
    assert.equal(seen, ['stale', 'linearizable', 'stale'])
  }),
)

calls(
  'requests of one turn leave in one frame, in order, and answers find their call in any order',
  () =>
    using({}, async ({ cluster, db }) => {
      await db.put('first', 'opens the session')
      const node = cluster.node(1)
      node.frames.length = 0
      node.shuffles = true
      const writes = Array.from({ length: 50 }, (_, i) => db.put(`k${i}`, `v${i}`))
      const reads = Array.from({ length: 10 }, (_, i) => db.get(`k${i}`))
      const revisions = (await Promise.all(writes)).map(({ revision }) => revision)
      assert.equal(
        await Promise.all(reads),
        Array.from({ length: 10 }, (_, i) => `v${i}`),
      )
      assert.is(node.frames.length, 1)
      assert.is(node.requests.length, 60)
      assert.equal(
        revisions,
        [...revisions].sort((a, b) => a - b),
      )
      assert.is(new Set(revisions).size, 50)
    }),
)

calls(
  'the second half of a pipeline also leaves together, when the answers come in one frame',
  () =>
    using({}, async ({ cluster, db }) => {
      await db.put('first', 'opens the session')
      const node = cluster.node(1)
      node.frames.length = 0
      await Promise.all(
        Array.from({ length: 20 }, async (_, i) => {
          await db.put(`k${i}`, 'a')
          await db.put(`k${i}`, 'b')
        }),
      )
      assert.equal(
        node.frames.map((frame) => frame.length),
        [20, 20],
      )
    }),
)

calls('one session serves all writes, and its first ones wait for it', () =>
  using({}, async ({ cluster, db }) => {
    await Promise.all(Array.from({ length: 20 }, (_, i) => db.put(`k${i}`, 'v')))
    await db.delete('k1')
    assert.is(cluster.opened, 1)
    assert.is(cluster.runs, 21)
    assert.is(cluster.sessions.count, 1)
  }),
)

calls(
  'many more writes than the window holds are all applied, in order, and never too many at once',
  () =>
    using({}, async ({ cluster, db }) => {
      let release = () => {}
      const node = cluster.node(1)
      await db.put('first', 'opens the session')
      node.frames.length = 0
      node.hold = new Promise((resolve) => {
        release = resolve
      })
      const writes = Array.from({ length: 5000 }, (_, i) => db.put('k', String(i)))
      await eventually('a full window', () => node.requests.length >= 1024)
      await db.status()
      assert.is(node.requests.length, 1024)
      release()
      node.hold = null
      const revisions = (await Promise.all(writes)).map(({ revision }) => revision)
      assert.equal(
        revisions,
        [...revisions].sort((a, b) => a - b),
      )
      assert.is(await db.get('k'), '4999')
      assert.is(cluster.runs, 5001)
    }),
)

calls('large values travel in several frames', () =>
  using({}, async ({ cluster, db }) => {
    const value = new Uint8Array(900_000).fill(1)
    await Promise.all(Array.from({ length: 12 }, (_, i) => db.put(`k${i}`, value)))
    assert.is((await db.getBytes('k11'))?.length, value.length)
    assert.ok(cluster.node(1).frames.length > 3)
  }),
)

calls('a request of 32 KiB has a frame of its own, and keeps its place', () =>
  using({}, async ({ cluster, db }) => {
    await db.put('k', 'this opens the session')
    const { frames } = cluster.node(1)
    frames.length = 0
    await Promise.all(
      [1, 1, 32_768, 32_768, 1, 1, 1].map((bytes) => db.put('k', 'x'.repeat(bytes))),
    )
    assert.equal(
      frames.map((frame) => frame.length),
      [2, 1, 1, 3],
    )
  }),
)

calls('status, admin and leader', () =>
  using({ nodes: 3 }, async ({ cluster, db }) => {
    const status = await db.status()
    assert.is(status.memberId, 1)
    assert.is(status.clusterId, cluster.clusterId)
    assert.equal(await db.admin('stop', { gently: true }), {
      name: 'stop',
      args: { gently: true },
      memberId: 1,
    })
    assert.equal(db.leader(), { leaderId: 1, leaderUrl: cluster.node(1).url, term: 1 })
  }),
)

calls('several keys change together, and each step has its own result', () =>
  using({}, async ({ db }) => {
    await db.put('stock', '1')
    const buy = () =>
      db.txn({
        if: [['stock', 'value', '>', '0']],
        do: [
          ['increment', 'stock', -1],
          ['put', 'orders/7', 'paid'],
          ['get', 'stock'],
        ],
        else: [
          ['list', 'orders/'],
          ['delete', 'nothing'],
        ],
      })
    const bought = await buy()
    if (!bought.succeeded) throw new Error('the comparison holds')
    const [stock, order, before] = bought.results
    assert.equal(stock, { revision: bought.revision, value: 0 })
    assert.equal(order, { revision: bought.revision })
    assert.is(before?.version, 1)
    const refused = await buy()
    if (refused.succeeded) throw new Error('the comparison does not hold')
    const [orders, deleted] = refused.results
    assert.equal([orders.items.length, deleted.deleted, refused.revision], [1, false, 0])
    const twice = db.txn({
      do: [
        ['put', 'a', '1'],
        ['delete', 'a'],
      ],
    })
    assert.is((await failure(twice)).code, 'bad-request')
    assert.equal((await db.deleteRange({ prefix: '' })).deleted, 2)
  }),
)

calls('a range delete that fails behind its first 10,000 keys says that they are gone', () =>
  using({}, async ({ cluster, db }) => {
    const keys = Array.from({ length: 10_001 }, (_, i) => ({ key: `k${i}`, value: '' }))
    await db.putMany(keys)
    const node = cluster.node(1)
    let asked = 0
    node.judge = () => (++asked === 1 ? 'serve' : 'quota')
    const error = await failure(db.deleteRange({ prefix: 'k' }))
    assert.equal([error.code, error.maybeApplied], ['quota', true])
    assert.match(error.message, /^10000 keys are deleted, others may be left: /)
    node.judge = () => 'serve'
    assert.is((await db.deleteRange({ prefix: 'k' })).deleted, 1)
  }),
)

calls('a range delete keeps its revision when others delete the rest', () =>
  using({}, async ({ cluster, db }) => {
    const keys = Array.from({ length: 10_001 }, (_, i) => ({ key: `k${i}`, value: '' }))
    const written = await db.putMany(keys)
    let asked = 0
    cluster.node(1).judge = () => {
      const rest = { type: 'deleteRange', from: new Uint8Array(0), to: null } as const
      if (++asked === 2) cluster.machine.apply(encodeMultiKeyOperation(rest))
      return 'serve'
    }
    const revision = (written.at(-1)?.revision ?? 0) + 1
    assert.equal(await db.deleteRange({ prefix: 'k' }), { revision, deleted: 10_000 })
  }),
)

calls('a put with a lease that cannot be one writes nothing', () =>
  using({}, async ({ db }) => {
    for (const lease of [-1, Number.NaN, 0.5]) {
      await db.put('k', 'v', { lease }).then(
        () => assert.unreachable(String(lease)),
        (error) => assert.instance(error, TypeError),
      )
    }
    assert.is(await db.get('k'), null)
  }),
)

calls('counters', () =>
  using({}, async ({ db }) => {
    assert.is((await db.increment('n')).value, 1)
    assert.is((await db.increment('n', -5)).value, -4)
    assert.is(await db.get('n'), '-4')
    await db.put('word', 'x')
    assert.is((await failure(db.increment('word'))).code, 'bad-request')
    await db.increment('n', 0.5).then(
      () => assert.unreachable(),
      (error) => {
        assert.instance(error, TypeError)
      },
    )
  }),
)

calls('leases, and the keys that belong to them', () =>
  using({}, async ({ db }) => {
    const { lease } = await db.grantLease(5000)
    await db.put('worker/1', 'here', { lease, mediaType: 'text/plain' })
    const item = await db.getItem('worker/1')
    assert.equal([item?.lease, item?.mediaType], [lease, 'text/plain'])
    assert.equal(await db.keepLease(lease), { ttlMs: 5000 })
    const { leases } = await db.leases()
    assert.equal(leases, [{ lease, ttlMs: 5000, remainingMs: 5000, keys: 1 }])
    await db.revokeLease(lease)
    assert.is(await db.get('worker/1'), null)
    assert.is((await failure(db.keepLease(lease))).code, 'not-found')
    assert.is((await failure(db.put('a', '', { lease }))).code, 'not-found')
    await db.grantLease(10).then(
      () => assert.unreachable(),
      (error) => assert.instance(error, TypeError),
    )
  }),
)

calls('command and query carry the bytes of any state machine', () =>
  using({}, async ({ cluster, db }) => {
    const operation = new Uint8Array([9, 9, 9])
    const { index, body } = await db.command(operation)
    assert.is(index, cluster.index)
    assert.is(body.length, 1)
    assert.is((await failure(db.getItem('k').then(() => db.query(body)))).code, 'bad-request')
  }),
)

calls('a caller may reuse its Buffer as soon as command or query has returned', () =>
  using({}, async ({ db }) => {
    const key = Buffer.from('k')
    const value = Buffer.from('v')
    const put = Buffer.from(
      encodeKvOperation({ type: 'put', key, value, condition: { type: 'none' } }),
    )
    const written = db.command(put)
    put.fill('x', put.length - 1)
    await written
    assert.is(await db.get('k'), 'v')
    const get = Buffer.from(encodeKvQuery({ type: 'get', key }))
    const expected = await db.query(get)
    const read = db.query(get)
    get.fill('x', get.length - 1)
    assert.equal((await read).body, expected.body)
  }),
)

calls.run()

const refusals = suite('client errors')

refusals('an error of the node keeps its code and flags', () =>
  using({}, async ({ cluster, db }) => {
    await db.put('k', 'v')
    for (const code of [
      'too-large',
      'quota',
      'disk-full',
      'bad-request',
      'unauthorised',
    ] as const) {
      cluster.node(1).judge = () => code
      assert.equal(plain(await failure(db.put('k', 'v'))), {
        code,
        retriable: false,
        maybeApplied: false,
      })
      assert.is((await failure(db.get('k'))).code, code)
    }
    cluster.node(1).judge = () => 'internal'
    assert.is((await failure(db.put('k', 'v'))).maybeApplied, true)
    cluster.node(1).judge = () => 'serve'
    assert.is(await db.get('k'), 'v')
  }),
)

refusals('when no session can be opened, the writes that wait for it share the error', () =>
  using({}, async ({ cluster, db }) => {
    cluster.node(1).judge = () => 'unauthorised'
    const errors = await Promise.all([failure(db.put('a', '1')), failure(db.put('b', '2'))])
    assert.equal(errors.map(plain), [
      { code: 'unauthorised', retriable: false, maybeApplied: false },
      { code: 'unauthorised', retriable: false, maybeApplied: false },
    ])
    cluster.node(1).judge = () => 'serve'
    await db.put('a', '1')
  }),
)

refusals('a timeout may be endless, and one that is no number ends only its own call', () =>
  using({}, async ({ db }) => {
    const warnings: Error[] = []
    const note = (warning: Error) => warnings.push(warning)
    process.on('warning', note)
    await db.put('k', 'v', { timeoutMs: Number.POSITIVE_INFINITY })
    const odd = db.get('k', { timeoutMs: Number.NaN }).catch((error) => error)
    assert.is(await db.get('k'), 'v')
    assert.instance(await odd, TypeError)
    process.off('warning', note)
    assert.equal(warnings, [])
  }),
)

refusals('time: a write that was sent may have been applied, a read never', () =>
  using({}, async ({ cluster, db }) => {
    await db.put('k', 'v')
    cluster.node(1).judge = () => 'ignore'
    assert.equal(plain(await failure(db.put('k', 'w', { timeoutMs: 60 }))), {
      code: 'timeout',
      retriable: true,
      maybeApplied: true,
    })
    assert.equal(plain(await failure(db.get('k', { timeoutMs: 60 }))), {
      code: 'timeout',
      retriable: true,
      maybeApplied: false,
    })
    cluster.node(1).judge = () => 'serve'
    assert.is(await db.get('k'), 'v')
  }),
)

refusals('time: a write that never found a leader says so, and was not applied', () =>
  using({}, async ({ cluster, db }) => {
    await db.put('k', 'v')
    cluster.node(1).judge = () => 'no-leader'
    assert.equal(plain(await failure(db.put('k', 'w', { timeoutMs: 1000 }))), {
      code: 'no-leader',
      retriable: true,
      maybeApplied: false,
    })
    assert.ok(cluster.node(1).requests.length > 3, 'it tried again')
  }),
)

refusals('a write given up can not be applied later, once a newer one was', () =>
  using({}, async ({ cluster, db }) => {
    await db.put('k', 'v')
    const node = cluster.node(1)
    node.judge = () => 'ignore'
    await failure(db.put('k', 'late', { timeoutMs: 30 }))
    const late = node.requests.at(-1)
    node.judge = () => 'serve'
    await db.put('k', 'newer')
    assert.ok(late?.type === 'command')
    cluster.apply(late.command)
    assert.is(await db.get('k'), 'newer')
  }),
)

refusals('abort: before, while queued and while sent; one signal for many calls', () =>
  using({}, async ({ cluster, db }) => {
    const warnings: string[] = []
    const onWarning = (warning: Error) => warnings.push(warning.name)
    process.on('warning', onWarning)
    await db.put('k', 'v')
    assert.equal(plain(await failure(db.put('k', 'w', { signal: AbortSignal.abort() }))), {
      code: 'aborted',
      retriable: false,
      maybeApplied: false,
    })
    const queued = new AbortController()
    const early = failure(db.put('k', 'w', { signal: queued.signal }))
    queued.abort()
    assert.is((await early).maybeApplied, false)

    cluster.node(1).judge = () => 'ignore'
    cluster.node(1).frames.length = 0
    const sent = new AbortController()
    const { signal } = sent
    const errors = Array.from({ length: 30 }, (_, i) => failure(db.put(`k${i}`, 'w', { signal })))
    const read = failure(db.get('k', { signal }))
    await eventually('the calls at the node', () => cluster.node(1).requests.length >= 31)
    sent.abort()
    for (const error of await Promise.all(errors)) {
      assert.equal(plain(error), { code: 'aborted', retriable: false, maybeApplied: true })
    }
    assert.is((await read).maybeApplied, false)
    cluster.node(1).judge = () => 'serve'
    assert.is(await db.get('k'), 'v')
    process.off('warning', onWarning)
    assert.equal(warnings, [])
  }),
)

refusals('close fails what is unanswered, closes the session, and is final', () =>
  using({}, async ({ cluster, db }) => {
    await db.put('k', 'v')
    assert.is(cluster.sessions.count, 1)
    cluster.node(1).judge = (request) => (request.type === 'query' ? 'ignore' : 'serve')
    const pending = failure(db.get('k'))
    await eventually('the read', () => cluster.node(1).requests.some((one) => one.type === 'query'))
    db.close()
    db.close()
    assert.is((await pending).code, 'aborted')
    assert.is((await failure(db.put('k', 'v'))).code, 'aborted')
    await eventually('the connection to be closed', () => cluster.node(1).open === 0)
    assert.is(cluster.sessions.count, 0)
  }),
)

refusals('nothing is sent twice to an admin operation', () =>
  using({}, async ({ cluster, db }) => {
    cluster.node(1).judge = (request) => (request.type === 'admin' ? 'dropAfter' : 'serve')
    assert.equal(plain(await failure(db.admin('stop'))), {
      code: 'unreachable',
      retriable: true,
      maybeApplied: true,
    })
    await db.put('k', 'v')
    assert.is(cluster.node(1).requests.filter((one) => one.type === 'admin').length, 1)
  }),
)

refusals('a request larger than the node accepts fails, and only that one', () =>
  using({}, async ({ cluster, db }) => {
    await db.put('k', 'v')
    const huge = failure(db.put('huge', new Uint8Array(5 * 1024 * 1024)))
    const small = db.put('small', 'v')
    assert.is((await huge).code, 'too-large')
    await small
    assert.is(await db.get('small'), 'v')
    assert.is(cluster.runs, 2)
  }),
)

refusals('wrong use is a TypeError', () =>
  using({}, async ({ db }) => {
    const bad = (call: Promise<unknown>) =>
      call.then(
        () => 'no error',
        (error: Error) => error.name,
      )
    assert.is(await bad(db.put(7 as never, 'v')), 'TypeError')
    assert.is(await bad(db.list('', { limit: 0 })), 'TypeError')
    assert.is(await bad(db.cas('k', { revision: -1 }, 'v')), 'TypeError')
    assert.is(await bad(db.command(new Uint8Array(0))), 'TypeError')
    assert.is(await bad(connect([])), 'TypeError')
    assert.is(await bad(connect('ftp://example.invalid')), 'TypeError')
    assert.is(await bad(connect('ws://127.0.0.1:1', { token: 'a b' })), 'TypeError')
  }),
)

refusals.run()
