/** The compressed formats of a volume. Their decoders are asynchronous, and so have no rows. */
import { brotliCompressSync } from 'node:zlib'
import * as fc from 'fast-check'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  type Batch,
  BatchDecoder,
  BatchEncoder,
  batchesIn,
  compress,
} from '../../volumes/log/batches.ts'
import { decodeManifest, encodeManifest } from '../../volumes/log/manifest.ts'
import { within } from '../support/stand-in-cluster.ts'
import { damaged, damages } from './decoders/mutations.ts'
import { holds } from './runs.ts'

const KINDS = { alone: 0, beginsStream: 1, continuesStream: 2 }

/** Returns the changes of each batch, or the message of the first error. */
async function decoded(batches: Iterable<Batch>): Promise<Buffer[] | string> {
  const decoder = new BatchDecoder()
  const decodeAll = async (): Promise<Buffer[]> => {
    const all = []
    for (const batch of batches) all.push(await decoder.decode(batch))
    return all
  }
  return within(decodeAll().catch(({ message }) => message)).finally(() => decoder.close())
}

const rowsOf = (file: Uint8Array): Promise<unknown[] | string> =>
  decodeManifest(file)
    .then(({ rows }) => [...rows()])
    .catch(({ message }) => message)

test('a damaged log is refused, or yields batches of their declared sizes', async () => {
  const changes = fc.array(fc.uint8Array({ minLength: 1 }), { minLength: 1, maxLength: 4 })
  const property = fc.property(changes, damages, async (given, damage) => {
    const encoder = new BatchEncoder()
    const all = given.map((one) => Buffer.from(one))
    const log = Buffer.concat(await Promise.all(all.map((one, at) => encoder.encode(at, one))))
    encoder.reset()
    assert.equal(await decoded(batchesIn(log)), all)
    const changed = Buffer.from(damaged(log, damage))
    const found = await decoded(batchesIn(changed))
    if (typeof found === 'string') return
    assert.equal(
      found.map(({ length }) => length),
      [...batchesIn(changed)].map(({ rawBytes }) => rawBytes),
    )
  })
  await holds(property, 500)
})

test('a batch is not inflated beyond its declared size, and that has a limit', async () => {
  const payload = await compress(Buffer.alloc(32 * 1024 * 1024))
  for (const kind of [KINDS.alone, KINDS.beginsStream]) {
    const batch = { sequence: 5, kind, payload }
    assert.is(await decoded([{ ...batch, rawBytes: 9 }]), 'batch 5 must have 9 bytes, but has more')
    assert.is(
      await decoded([{ ...batch, rawBytes: 2 ** 32 - 1 }]),
      'batch 5 must have at most 16777216 bytes, but declares 4294967295',
    )
  }
})

test('a batch that continues a finished stream, or none, is refused', async () => {
  const first = { sequence: 1, kind: KINDS.beginsStream, rawBytes: 1 }
  const payload = brotliCompressSync('a')
  const next = { sequence: 2, kind: KINDS.continuesStream, rawBytes: 1, payload }
  for (const batches of [[next], [{ ...first, payload }, next]])
    assert.is(await decoded(batches), 'batch 2 must have 1 bytes, but has 0')
})

test('a damaged manifest is refused, or has no more rows than lines', async () => {
  const header = { nextId: 3, packs: [] }
  const property = fc.property(fc.array(fc.json()), damages, async (rows, damage) => {
    const values = rows.map((row) => JSON.parse(row))
    assert.equal(await rowsOf(await encodeManifest(header, rows)), values)
    const text = damaged(Buffer.from(`${[JSON.stringify(header), ...rows].join('\n')}\n`), damage)
    const found = await rowsOf(await compress(text))
    const lines = text.filter((byte) => byte === 0x0a).length
    if (typeof found !== 'string') assert.is(found.length, lines - 1)
  })
  await holds(property, 300)
})

test('a manifest without its last newline is refused before any row is read', async () => {
  for (const text of ['', '{}', '{}\n[1]\n[2]']) {
    const found = await decodeManifest(await compress(Buffer.from(text))).catch((error) => error)
    assert.is(found.message, 'a manifest must end with a newline, but is cut short')
  }
})

test.run()
