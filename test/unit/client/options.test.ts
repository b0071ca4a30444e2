/**
 * What the library does with options and transactions that it does not know, or whose values are
 * wrong.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { keyvStore } from '../../../client/keyv.ts'
import { type Client, connect, removeMember } from '../../../client/node.ts'
import { unstorageDriver } from '../../../client/unstorage.ts'
import { defineMachine } from '../../../node/machines/define-machine.ts'
import { closeLabs, openLab } from '../../support/gateway-lab.ts'

const test = suite('options of the library')
const { emitWarning } = process
let warnings: string[] = []
let url = ''
let db: Client

test.before(async () => {
  url = `ws://127.0.0.1:${(await openLab()).port}`
  db = await connect(url)
  process.emitWarning = (message) => void warnings.push(String(message))
})
test.before.each(() => {
  warnings = []
})
test.after(async () => {
  process.emitWarning = emitWarning
  db.close()
  await closeLabs()
})

/** Bypasses the type checker, to pass a value as an untyped program would. */
function loose(value: unknown): never {
  return value as never
}

async function refusal(call: Promise<unknown>): Promise<string> {
  const error = await call.then(
    () => null,
    (thrown) => thrown,
  )
  assert.instance(error, TypeError)
  return error.message
}

test('a listed lease serves as options; any other ttlMs beside a lease is refused', async () => {
  const { lease } = await db.grantLease(60_000)
  const listed = (await db.leases()).leases.find((one) => one.lease === lease)
  await db.put('leased/a', '1', listed)
  assert.equal(warnings, [])
  const both = /takes "lease" or "ttlMs", but got both/
  assert.match(await db.put('leased/b', '1', { lease, ttlMs: 1 }).then(String, String), both)
  const items = [{ key: 'leased/c', value: '1', ttlMs: 1 }]
  assert.match(await db.putMany(items, { lease }).then(String, String), both)
  assert.is((await db.getItem('leased/a'))?.lease, lease)
  for (const key of ['leased/b', 'leased/c']) assert.is(await db.getItem(key), null)
})

test('a transaction honours compare and then', async () => {
  const steps = [['put', 'guarded', '1']] as const
  const compare = [['guarded', 'exists']] as const
  assert.is((await db.txn({ compare, do: steps })).succeeded, false)
  const spelt = {
    compare: [['guarded', 'absent']],
    // biome-ignore lint/suspicious/noThenProperty: the spelling of the HTTP API.
    then: steps,
    else: [['get', 'guarded']],
  } as const
  assert.is((await db.txn(spelt)).succeeded, true)
  const again = await db.txn(spelt)
  assert.is(again.succeeded ? null : again.results[0]?.version, 1)
})

test('whatever a transaction does not know is refused, and nothing is written', async () => {
  const put = ['put', 'never', '1']
  const wrong: readonly (readonly [unknown, RegExp])[] = [
    [{ compares: [], do: [put] }, /no option "compares"; did you mean "compare"/],
    [{ when: [], do: [put] }, /no option "when"/],
    [{ if: [], compare: [], do: [put] }, /not both/],
    [{ if: ['never', 'absent'], do: [put] }, /a comparison must be/],
    [{ if: [['never', 'exists', false]], do: [put] }, /a comparison must be/],
    [{ if: [['never', 'version', '>=', 0]], do: [put] }, /a comparison must be/],
    [{ if: {}, do: [put] }, /"if" of a transaction takes an array/],
    [{ do: [{ op: 'put', key: 'never', value: '1' }] }, /a step must be an array/],
    [{ iff: [['never', 'exists']], do: [put] }, /no option "iff"/],
    [{ provided: ['never', 'version', '>', 0], do: [put] }, /no option "provided"/],
    [{ given: [{ key: 'a', target: 'value' }], do: [put] }, /no option "given"/],
    [{ ifRevision: 7, do: [put] }, /no option "ifRevision"/],
    [{ only_if: false, do: [put] }, /no option "only_if"/],
    [{ do: [put], otherwise: [put] }, /no option "otherwise"/],
    [{ do: [put], failure: [{ requestPut: {} }] }, /no option "failure"/],
    [{ if: [['a', 'absent', 'b', 'exists']], do: [put] }, /a comparison must be/],
    [{ do: [[...put, { ifAbsent: true }]] }, /the step put has no option "ifAbsent"/],
    [{ do: [[...put, ['never', 'exists']]] }, /the step put has no option/],
    [{ do: [put, ['delete', 'a', { ifRevision: 5 }]] }, /delete takes only key/],
    [{ do: [put, ['delete', 'a', 'delete', 'b']] }, /delete takes only key/],
    [{ do: [put, ['deleteRange', { prefix: 'x', to: 'y' }]] }, /no option "to"/],
    [{ label: 'transfer', do: [put] }, /no option "label"/],
    [{ do: [[...put, { ttl: 5 }]] }, /did you mean "ttlMs"/],
    [{ do: [[...put, 5000]] }, /takes an object, not 5000/],
    [{ do: [put, ['increment', 'n', 1, { ttlMs: 5 }]] }, /increment takes only key, by/],
    [{ if: null, do: [put] }, /is null/],
    [{}, /needs steps/],
  ]
  for (const [given, message] of wrong) assert.match(await refusal(db.txn(loose(given))), message)
  assert.equal([await db.get('never'), warnings], [null, []])
})

test('a misspelt end of a range deletes nothing, and `exists: false` means absent', async () => {
  await db.put('z', '1')
  assert.match(await refusal(db.deleteRange(loose({ from: 'x', end: 'y' }))), /no option "end"/)
  assert.is((await db.cas('z', loose({ exists: false }), '2')).succeeded, false)
  assert.is(await db.get('z'), '1')
})

/** The arguments in front of the options. */
const CALLS = {
  ...{
    put: ['k', '1'],
    putMany: [[{ key: 'k', value: '1' }]],
    append: ['k', '1'],
    increment: ['n', 1],
  },
  ...{ delete: ['k'], cas: ['k', null, '1'], deleteRange: [{ prefix: 'x' }], txn: [{ do: [] }] },
  ...{ grantLease: [1000], keepLease: [1], revokeLease: [1], leases: [], queues: [], ttl: ['k'] },
  ...{ lock: ['l', () => {}], semaphore: ['s', 2, () => {}], elect: ['e', 'v'], elected: ['e'] },
  ...{ once: ['o', () => 1], schedule: ['s', '@daily', () => {}], watch: ['k'], status: [] },
  ...{ get: ['k'], getBytes: ['k'], getItem: ['k'], list: [''], listBytes: [''], snapshot: [] },
  ...{
    command: [Uint8Array.of(0)],
    query: [Uint8Array.of(0)],
    call: ['c', []],
    ask: ['a', []],
    admin: ['v', {}],
  },
}

const READS =
  'leases queues ttl elected watch status get getBytes getItem list listBytes snapshot query ask'.split(
    ' ',
  )

/** Calls each method with an aborted signal, so that it ends at once. Returns those that refuse. */
async function callEach(options: object): Promise<string[]> {
  const refusing: string[] = []
  for (const [name, given] of Object.entries(CALLS)) {
    const method = db[name as keyof typeof CALLS] as (...all: unknown[]) => unknown
    await Promise.try(() =>
      method.call(db, ...given, { ...options, signal: AbortSignal.abort() }),
    ).catch((error) => error instanceof TypeError && refusing.push(name))
  }
  return refusing
}

test('a write refuses an unknown option, and a read warns once, with the nearest name', async () => {
  await callEach({ singal: 1 })
  assert.equal(
    await callEach({ singal: 2 }),
    Object.keys(CALLS).filter((name) => !READS.includes(name)),
  )
  assert.equal(
    warnings,
    READS.map((name) => `${name} has no option "singal"; did you mean "signal"?`),
  )
})

test('a write with a condition or a lifetime that it does not know changes nothing', async () => {
  const { revision } = await db.put('kept', '1')
  for (const options of [{ ifAbsent: true }, { ttl: 1 }, { revision }, 5000])
    await refusal(db.put('kept', '2', loose(options)))
  await refusal(db.cas('kept', '1', '2', loose({ lease: 1 })))
  await refusal(db.deleteRange({ prefix: 'kept' }, loose({ dryRun: true })))
  await refusal(db.deleteRange(loose({ prefix: 'kept', dryRun: true })))
  assert.match(
    await refusal(Promise.try(() => removeMember(db, 'n9', loose({ dryrun: true })))),
    '"dryRun"',
  )
  assert.is(await db.get('kept'), '1')
})

test('connect and the adapters warn of an unknown option, and go on', async () => {
  const other = await connect(url, loose({ timeout: 1, topik: 'x', tls: { CA: '' } }))
  other.close()
  keyvStore(db, loose({ prefx: '' }))
  unstorageDriver(db, loose({ TTL: 1 }))
  defineMachine(loose({ initial: 0, commands: {}, querys: {} }))
  const meant = warnings.map((text) => /did you mean "(\w+)"/.exec(text)?.[1] ?? text)
  assert.equal(meant, ['timeoutMs', 'topic', 'ca', 'prefix', 'ttl', 'queries'])
})

test('a lock, a tick or an item that the library hands out passes as options', async () => {
  const lease = await db.grantLease(60_000)
  const leadership = await db.elect('chief', 'me')
  const tick = await new Promise<object>((resolve) => {
    const nextRun = (after: Date) => new Date(+after + 1)
    const stop = new AbortController()
    const work = (given: object) => {
      stop.abort()
      resolve(given)
    }
    void db.schedule('soon', { nextRun }, work, stop)
  })
  await db.put('k', '1', lease)
  const known = [
    ...[leadership, tick, await db.lock('known', (held) => held), await db.getItem('k')],
    (await db.watch('k', { initial: true }).next()).value,
  ]
  for (const object of known) assert.equal(await callEach(object ?? {}), [])
  await db.txn({ if: [leadership.proof], do: [['put', 'mine', '1', leadership]] })
  assert.equal([(await db.getItem('mine'))?.lease, warnings], [leadership.lease, []])
  await db.get('k', loose({ token: 'x' }))
  assert.is(warnings.length, 1)
  await leadership.resign()
})

test('a value that cannot work is an error that names the option', async () => {
  const wrong: readonly (readonly [() => Promise<unknown>, string])[] = [
    [
      () => db.get('k', loose({ timeoutMs: '5s' })),
      '"timeoutMs" of get takes a number of milliseconds (0 or more), not "5s"',
    ],
    [
      () => db.put('k', '', loose({ ttlMs: '5000' })),
      '"ttlMs" of put takes a number of milliseconds, not "5000"',
    ],
    [
      () => db.lock('l', () => {}, { waitMs: Number.NaN }),
      '"waitMs" of lock takes a number of milliseconds (0 or more), not NaN',
    ],
    [
      () => db.list('', loose({ signal: new AbortController() })),
      '"signal" of list takes an AbortSignal, not an object (AbortController)',
    ],
    [
      () => connect(url, { timeoutMs: Number.NaN }),
      '"timeoutMs" of connect takes a number of milliseconds (0 or more), not NaN',
    ],
  ]
  for (const [call, message] of wrong) assert.is(await refusal(call()), message)
  assert.throws(() => unstorageDriver(db, loose({ ttl: '1h' })), /takes a number of seconds/)
})

test('one that has always worked gets a warning, and null is absent', async () => {
  await db.put('k', '1', loose({ timeoutMs: '50000', mediaType: null }))
  assert.is(await db.get('k', loose({ consistency: 'serializable', timeoutMs: null })), '1')
  assert.equal(warnings, [
    '"timeoutMs" of put takes a number of milliseconds (0 or more), not "50000"',
    '"consistency" of get takes "linearizable" or "stale", not "serializable"',
  ])
})

test('a watch sees what this client writes after the call, and nothing from before', async () => {
  for (let round = 0; round < 20; round++) {
    await db.put('watched', 'before')
    const signal = AbortSignal.timeout(5000)
    await using events = db.watch('watched', { signal })
    const written = db.put('watched', `${round}`)
    if (round % 2 === 0) await written
    assert.is(`${Buffer.from((await events.next()).value.value)}`, `${round}`)
  }
})

test.run()
