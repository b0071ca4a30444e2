/** Only what an administrator has signed for a name is run under that name. */
import { createHmac } from 'node:crypto'
import * as fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { NO_BINDINGS, nameIn, openRecord, sealRecord } from '../../../functions/store/record.ts'
import { decrypt, encrypt } from '../../../hosting/cipher.ts'

const TOKEN = 'the admin token'
const record = {
  name: 'hello',
  version: 3,
  codeOf: 3,
  code: 'export default {}\n',
  bundle: null,
  bindings: NO_BINDINGS,
  crons: [],
  port: null,
  hosts: [],
  watch: 'a/',
  settings: { COLOUR: 'green' },
  secrets: { PASSWORD: 'open sesame' },
  deployedAt: '2026-12-22T00:00:00.000Z',
}

const records = suite('records of functions')

records('one that was signed comes back, for its own name and token only', () => {
  const sealed = sealRecord(record, TOKEN)
  assert.equal(openRecord('hello', sealed, TOKEN), record)
  assert.is(openRecord('other', sealed, TOKEN), null)
  assert.is(openRecord('hello', sealed, 'another token'), null)
})

const [daily, hourly] = ['0 3 * * *', '0 * * * *'].map((text) => ({ text, expression: text }))
const bundle = { hash: 'ab', sizeBytes: 1 }

records('records of the nested form are read', () => {
  const { bundle: _, bindings, crons, port, hosts, ...first } = record
  const secrets = encrypt(record.secrets, 'functions/hello', TOKEN)
  const later = { code: '', bundle, bindings, crons: [daily, hourly], watch: 'b/' }
  const cases = [
    [{ cron: null }, {}],
    [{ cron: '0 3 * * *', port, hosts }, { crons: [daily] }],
    [{ code: 'a stub', cron: null, watch: null, later }, later],
  ] as const
  for (const [stored, read] of cases) {
    const json = JSON.stringify({ ...first, secrets, ...stored })
    const signature = createHmac('sha256', TOKEN).update(`raft-p2p function\n${json}`).digest('hex')
    assert.equal(openRecord('hello', `${signature}\n${json}`, TOKEN), { ...record, ...read })
  }
})

records('no changed byte and no other text is accepted', async () => {
  const sealed = sealRecord(record, TOKEN)
  const position = fc.nat({ max: sealed.length - 1 })
  await fc.assert(
    fc.property(position, fc.string({ minLength: 1, maxLength: 1 }), (at, char) => {
      fc.pre(sealed[at] !== char)
      const changed = sealed.slice(0, at) + char + sealed.slice(at + 1)
      assert.is(openRecord('hello', changed, TOKEN), null)
    }),
  )
  await fc.assert(fc.property(fc.string(), (text) => openRecord('hello', text, TOKEN) === null))
})

records('a key names a function only as a whole', () => {
  assert.is(nameIn('functions/hello'), 'hello')
  for (const key of ['hello', 'functions/', 'functions/a/versions/1', 'functions/../x']) {
    assert.is(nameIn(key), null, key)
  }
})

records(
  'a secret shows neither itself, nor its length, nor that it is the same as before',
  async () => {
    assert.not.match(sealRecord(record, TOKEN), 'sesame')
    const hidden = encrypt('open sesame', 'here', TOKEN)
    assert.not.ok(Buffer.from(hidden, 'base64').includes('sesame'))
    assert.is.not(encrypt('open sesame', 'here', TOKEN), hidden)
    assert.is(encrypt('x', 'here', TOKEN).length, hidden.length)
    assert.is(decrypt(hidden, 'here', TOKEN), 'open sesame')
    assert.is(decrypt(hidden, 'there', TOKEN), undefined)
    assert.is(decrypt(hidden, 'here', 'the write token'), undefined)
    const texts = fc.base64String({ maxLength: 400, size: 'max' })
    await fc.assert(fc.property(texts, (text) => decrypt(text, 'here', TOKEN) === undefined))
  },
)

records.run()
