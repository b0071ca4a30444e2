/** The records of workerd's instances, and the handshake between them. */
import { createHmac, hash } from 'node:crypto'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Client } from '../../../../client/client.ts'
import { withLocalTime } from '../../../../functions/workerd/cluster/handshake.ts'
import {
  NodeRecords,
  OwnRecord,
  shownRecord,
  withExpiry,
} from '../../../../functions/workerd/cluster/node-records.ts'
import { decodeMessage, encodeMessage } from '../../../../protocol/objects.ts'

const recordOf = (expiresMs: number) =>
  `{"address":"a:1","expires_ms":${expiresMs},"instance":18446744073709551615}`

/** Lists two records, and fails to open the first with this code. */
function recordsWith(code: string): NodeRecords {
  const pieces = [Buffer.from(recordOf(7))]
  const info = { size: recordOf(7).length, etag: hash('md5', recordOf(7)) }
  const admin = async (_: string, message: Uint8Array) => {
    const { type, key } = decodeMessage(message).head as Record<string, string>
    if (key === 'gone') throw Object.assign(new Error(code), { code })
    const files = [
      { key: 'gone', etag: '1' },
      { key: 'kept', etag: '2' },
    ]
    if (type === 'open') return encodeMessage(info)
    return encodeMessage({ files, next: null }, type === 'read' ? pieces.pop() : undefined)
  }
  return new NodeRecords(() => ({ admin }) as unknown as Client, 'fn-a')
}

test('a record that vanishes after the listing is left out, and one that cannot be read is an error', async () => {
  assert.equal(
    (await recordsWith('not-found').live()).map(({ key }) => key),
    ['kept'],
  )
  assert.is(
    await recordsWith('timeout')
      .live()
      .catch(({ code }) => code),
    'timeout',
  )
})

test('an expired record stays expired', () => {
  assert.equal(
    [withExpiry(recordOf(10), 99), withExpiry(recordOf(0), 99)],
    [recordOf(99), recordOf(0)],
  )
})

test("a peer's marked record is shown as a later write, and the own one as it is", () => {
  const textOf = (expires_ms: number, instance: number, write: number) =>
    JSON.stringify({ address: 'a:1', expires_ms, instance, write })
  assert.equal(
    [textOf(10, 77, 8), textOf(0, 0, 8)].map((text) => shownRecord(text, 'b:2', 99)),
    [textOf(99, 1, 1), textOf(0, 1, 2)],
  )
  assert.is(shownRecord(textOf(0, 0, 8), 'a:1', 99), textOf(0, 0, 8))
})

test('only a mere renewal of the stored record stays out of the bucket', async () => {
  const textOf = (ms: number, draining = false) =>
    JSON.stringify({ expires_ms: ms, draining, write: ms })
  const etag = hash('md5', textOf(1))
  const second = async (body: string, isCurrent = async () => true, match = etag) => {
    const record = new OwnRecord()
    assert.is(await record.spare(`PUT /a\r\n\r\n${textOf(1)}`, isCurrent), null)
    return record.spare(`PUT /a\r\nIf-Match: "${match}"\r\n\r\n${body}`, isCurrent)
  }
  assert.is(await second(textOf(2)), etag)
  assert.is(await second(textOf(0)), null)
  assert.is(await second(textOf(2, true)), null)
  assert.is(await second(textOf(2), async () => false), null)
  assert.is(await second(textOf(2), () => Promise.reject(new Error('timeout'))), null)
  assert.is(await second(textOf(2), undefined, 'other'), null)
})

test('a record is current while the bucket has its ETag', async () => {
  const admin = async () => encodeMessage({ files: [{ key: 'a', etag: '1' }], next: null })
  const client = { admin } as unknown as Client
  const records = new NodeRecords(() => client, 'fn-a')
  assert.equal(
    [await records.isCurrent('a', '1'), await records.isCurrent('a', '2')],
    [true, false],
  )
})

test('only a handshake with a valid proof gets the local time', () => {
  const headAt = (ms: number, key = 'key') => {
    const mac = createHmac('sha256', key)
      .update(`workerd cluster connect v2\nab\na:1\n${ms}\ncd`)
      .digest('hex')
    return `CONNECT cluster:1 HTTP/1.1\r\ncf-cluster-auth: ab.${ms}.cd.${mac}\r\n\r\n`
  }
  const beforeMs = Date.now()
  const head = withLocalTime(headAt(5), 'key', 'a:1')
  const ms = Number(/ab\.(\d+)/.exec(head)?.[1])
  assert.ok(ms >= beforeMs && head === headAt(ms))
  assert.is(withLocalTime(headAt(5, 'other'), 'key', 'a:1'), headAt(5, 'other'))
})

test.run()
