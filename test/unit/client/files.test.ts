/** The parts of the file client, against a scripted node. */
import { hash } from 'node:crypto'
import { Readable } from 'node:stream'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { FileConnection } from '../../../client/file-requests.ts'
import { Download } from '../../../client/files/download.ts'
import { PortableMd5 } from '../../../client/files/md5.ts'
import { sourceOf } from '../../../client/files/sources.ts'
import { upload } from '../../../client/files/upload.ts'
import { RaftError } from '../../../protocol/errors.ts'
import { decodeMessage, encodeMessage } from '../../../protocol/objects.ts'

const LOST = new RaftError({
  code: 'unreachable',
  message: 'lost',
  retriable: true,
  maybeApplied: true,
})

/** `answer` returns the body for a type of request, or null to lose the connection. */
function scripted(answer: (type: string) => string | null): FileConnection {
  return {
    async admin(_, message) {
      const body = answer((decodeMessage(message as Uint8Array).head as { type: string }).type)
      if (body === null) throw LOST
      return encodeMessage(null, Buffer.from(body))
    },
  }
}

test('the portable MD5 agrees with that of Node, at each length and cut', () => {
  for (let length = 0; length < 300; length++) {
    const bytes = Uint8Array.from({ length }, (_, at) => at * 151 + length)
    const md5 = new PortableMd5()
    md5.update(bytes.subarray(0, length / 3))
    md5.update(bytes.subarray(length / 3))
    assert.is(md5.digest(), hash('md5', bytes))
  }
})

test('an upload starts over, but not with a stream or after a lost commit', async () => {
  for (const [body, losing, expected] of [
    ['x', 'write', [3, false]],
    [new Blob(['x']).stream(), 'write', [1, false]],
    ['x', 'commit', [1, true]],
  ] as const) {
    let attempts = 0
    const node = scripted((type) => (type === losing ? null : ''))
    const given = { source: sourceOf(body), begin: async () => attempts++ }
    const { maybeApplied } = await upload(node, given).catch((error) => error)
    assert.equal([attempts, maybeApplied], expected)
  }
})

test('a stream that was read is refused, because its rest would replace the file', async () => {
  async function* generated(): AsyncGenerator<string> {
    yield 'x'
  }
  const begin = async (): Promise<void> => {}
  const losing = scripted(() => null)
  for (const body of [Readable.from(['x']), generated(), new Blob(['x']).stream()]) {
    await upload(losing, { source: sourceOf(body), begin }).catch(() => {})
    assert.throws(
      () => sourceOf(body),
      (error: Error) => error instanceof TypeError,
    )
  }
  const repeatable = { [Symbol.asyncIterator]: generated }
  for (const _ of [1, 2]) assert.not.throws(() => sourceOf(repeatable))
})

test('a download resumes, and never ends well with wrong bytes', async () => {
  const info = { key: 'k', size: 3, etag: hash('md5', 'abc'), modifiedMs: 0 }
  const story = async (pieces: (string | null)[], etag = info.etag): Promise<string> => {
    const events: unknown[] = []
    const reopen = async (start: number) => {
      events.push(start)
      return { ...info, etag }
    }
    const node = scripted(() => pieces.shift() ?? null)
    await new Download(node, { path: { bucket: 'b', key: 'k' }, info, reopen })
      .writeTo((piece) => events.push(Buffer.from(piece)))
      .catch(({ code }) => events.push(code))
    return events.join(' ')
  }
  assert.is(await story(['a', null, null, 'b', null, null, 'c']), 'a 1 1 b 2 2 c')
  assert.is(await story(['a']), 'a 1 1 unreachable')
  assert.is(await story(['a', null, 'bc'], 'other'), 'a 1 compare-failed')
  assert.is(await story(['a', 'bx']), 'a internal')
  assert.is(await story(['a', '']), 'a internal')
})

test.run()
