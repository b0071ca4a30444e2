/** What the setting `access` closes in the gateway, by each API. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { AccessSetting } from '../../../../../protocol/access-setting.ts'
import { appTokenOf } from '../../../../../protocol/host-ports.ts'
import { TOKENS } from '../../../../support/gateway-lab.ts'
import { AUTHORITY, LOCAL_CERTIFICATE } from '../../../../support/network/certificate.ts'
import { b, b64 } from '../etcd/lab.ts'
import { closeUsers, openUsers, outcomeOf } from './lab.ts'

test.after.each(closeUsers)

type Lab = Awaited<ReturnType<typeof openUsers>>
const set = (lab: Lab, access: AccessSetting) => lab.gateway.renewTokens({ tokens: TOKENS, access })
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
      await isDone(db.deleteRange({ from: 'a', to: `${key}0` })),
      await isDone(db.txn({ do: [], else: [['put', key, '1']] })),
      await isOk(`PUT /v1/kv/${key}`, 1),
      await isOk(`PUT /v1/kv/${key}`, 1, { 'idempotency-key': `${Math.random()}` }),
      await isOk('POST /v3/kv/put', { key: b64(key) }),
      await isDone(grpc.ask('KV/Put', put)),
      await isDone(
        grpc.ask('KV/Txn', { failure: [{ request_txn: { success: [{ request_put: put }] } }] }),
      ),
      await isDone(grpc.ask('KV/DeleteRange', { key: b('a'), range_end: b(`${key}0`) })),
    ]
  }
  const all = (value: boolean) => Array(12).fill(value)
  const writer = await lab.callerWith(TOKENS.write)
  const user = await lab.add('wide', { write: [{ from: '', to: null }] })
  assert.equal(await changesOf(writer, 'functions/shop'), all(true))
  set(lab, 'strict')
  for (const caller of [writer, user]) {
    assert.equal(await changesOf(caller, 'functions/shop'), all(false))
    assert.equal(await changesOf(caller, 'functions.'), all(true))
    assert.is(await isDone(caller.db.deleteRange({ from: 'functions0', to: 'z' })), true)
  }
  assert.equal(await changesOf(lab.admin, 'functions/shop'), all(true))
})

test('a certificate that names no user is refused, also on its open connection', async () => {
  const lab = await openUsers(
    { tls: { ...LOCAL_CERTIFICATE, clientCa: AUTHORITY } },
    { ca: AUTHORITY },
  )
  const client = lab.connect(LOCAL_CERTIFICATE)
  const puts = () => isDone(client.ask('KV/Put', { key: b('own/a') }))
  assert.is(await puts(), true)
  for (const access of ['certificates', 'strict'] as const) {
    set(lab, access)
    assert.is(await puts(), false)
  }
  await lab.manage('add', { name: 'localhost', write: ['own/'] })
  assert.is(await puts(), true)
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
