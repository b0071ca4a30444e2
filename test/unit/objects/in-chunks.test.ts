/** Cutting a stream into chunks keeps its bytes, and wastes little memory on a short one. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { inChunks } from '../../../base/in-chunks.ts'

const CHUNK = 2 ** 21
const DATA = Buffer.alloc(2 * CHUNK + 1).map((_, at) => at % 251)

for (const edge of [2 ** 16, 2 ** 18, 2 ** 20, CHUNK, 2 * CHUNK]) {
  test(`streams of about ${edge} bytes`, async () => {
    for (const size of [edge - 1, edge, edge + 1]) {
      const data = DATA.subarray(0, size)
      const chunks = [] as Buffer[]
      for await (const chunk of inChunks([data.subarray(0, 7), data.subarray(7)], CHUNK))
        chunks.push(chunk)
      assert.ok(Buffer.concat(chunks).equals(data))
      assert.is(chunks.length, Math.ceil(size / CHUNK))
      assert.ok(chunks.every(({ buffer }) => buffer.byteLength <= Math.min(CHUNK, 4 * size)))
    }
  })
}

test.run()
