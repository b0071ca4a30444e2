/** What the gateway refuses to a write token, a wide grant, a certificate and an app. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { appTokenOf } from '../../../../../protocol/host-ports.ts'
import { TOKENS } from '../../../../support/gateway-lab.ts'
import { AUTHORITY, LOCAL_CERTIFICATE } from '../../../../support/network/certificate.ts'
import { b, b64 } from '../etcd/lab.ts'
import { closeUsers, openUsers, outcomeOf } from './lab.ts'

test.after.each(closeUsers)

type Lab = Awaited<ReturnType<typeof openUsers>>
const isDone = (call: PromiseLike<unknown>) => outcomeOf(call).then((one) => one === 'done')

test('only an administrator changes the keys of apps, in any way', async () => {
  const lab = await openUsers()
  const changesOf = async ({ db, send, grpc }: Lab['admin'], key: string) => {
    const isOk = async (...args: Parameters<typeof send>) => (await send(...args)).status < 300
    const put = { key: b(key), value: b('1') }
    return [
      await isDone(db.put(key, '1')),
      await isDone(db.increment(key)),
      await isDone(db.delete(key)),
      await isDone(db.deleteRange({ prefix: key })),
      await isDone(db.txn({ do: [], else: [['put', key, '1']] })),
      await isOk(`PUT /v1/kv/${key}`, 1),
      await isOk(`PUT /v1/kv/${key}`, 1, { 'idempotency-key': `${Math.random()}` }),
      await isOk('POST /v3/kv/put', { key: b64(key) }),
      await isDone(grpc.ask('KV/Put', put)),
      await isDone(
        grpc.ask('KV/Txn', { failure: [{ request_txn: { success: [{ request_put: put }] } }] }),
      ),
      await isDone(grpc.ask('KV/DeleteRange', { key: b(key), range_end: b(`${key}0`) })),
    ]
  }
  const all = (value: boolean) => Array(11).fill(value)
  const writer = await lab.callerWith(TOKENS.write)
  const user = await lab.add('wide', { write: [{ from: '', to: null }] })
  for (const caller of [writer, user]) {
    assert.equal(await changesOf(caller, 'functions/shop'), all(false))
    assert.equal(await changesOf(caller, 'functions.'), all(true))
    assert.is(await isDone(caller.db.deleteRange({ from: 'functions0', to: 'z' })), true)
  }
  assert.equal(await changesOf(lab.admin, 'functions/shop'), all(true))
})

test('while a member would not skip the keys of apps and volumes, a wide delete is refused', async () => {
  const lab = await openUsers({ ownKeys: { volumes: () => ['notes'], skipsOwnKeys: () => false } })
  const deletes = (prefix: string) => outcomeOf(lab.admin.db.deleteRange({ prefix }))
  assert.equal(await Promise.all(['f', 'volumes/', 'functions/a', 'volumes/other/'].map(deletes)), [
    'unsupported',
    'unsupported',
    'done',
    'done',
  ])
})

test('only a grant that names a volume changes its keys', async () => {
  const lab = await openUsers({ ownKeys: { volumes: () => ['notes'], skipsOwnKeys: () => true } })
  const puts = async (prefix: string, at: number) =>
    isDone((await lab.add(`u${at}`, { write: [prefix] })).db.put('volumes/notes/next', ''))
  assert.equal(await Promise.all(['v', 'volumes/', 'volumes/notes/'].map(puts)), [
    false,
    false,
    true,
  ])
})

test('a certificate that names no user is refused, and is told the step', async () => {
  const lab = await openUsers(
    { tls: { ...LOCAL_CERTIFICATE, clientCa: AUTHORITY } },
    { ca: AUTHORITY },
  )
  const client = lab.connect(LOCAL_CERTIFICATE)
  assert.match((await client.call('KV/Put', { key: b('own/a') })).message, 'user add')
  await lab.manage('add', { name: 'localhost', write: ['own/'] })
  assert.is(await isDone(lab.connect(LOCAL_CERTIFICATE).ask('KV/Put', { key: b('own/a') })), true)
})

test("an app's token has the grants of that app's user alone", async () => {
  const lab = await openUsers()
  for (const name of ['a', 'b']) await lab.add(`fn_${name}`, { write: [`apps/${name}/`] })
  const token = appTokenOf('a', TOKENS.admin)
  const { db } = await lab.callerWith(token)
  assert.equal(
    [await isDone(db.put('apps/a/x', '')), await isDone(db.get('apps/b/x'))],
    [true, false],
  )
  for (const wrong of [token.replace('.a.', '.b.'), appTokenOf('a', TOKENS.write)])
    assert.is(await outcomeOf(lab.callerWith(wrong)), 'unauthorised')
})

test.run()
