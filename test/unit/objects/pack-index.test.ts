/** The table takes a pack's index as bytes, and must agree with the decoded entries. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { chunkName } from '../../../node/state/catalog/records.ts'
import {
  blocksOf,
  checkedIndex,
  decodeEntries,
  encodeIndex,
  INDEX_BLOCKS,
} from '../../../objects/packs/format.ts'
import { PackTable } from '../../../objects/packs/pack-table.ts'

const entryOf = (blob: string, number: number, at: number) => ({
  name: chunkName(blob.repeat(12), number),
  block: INDEX_BLOCKS + 8 * at,
  size: 20_000,
})

test('an index is added up to the first chunk that another pack has', () => {
  const table = new PackTable()
  const add = (id: string, entries: ReturnType<typeof entryOf>[]) => {
    const pack = table.addPack(id)
    const index = checkedIndex(id, encodeIndex(id, entries)) as Buffer
    return { pack, rest: decodeEntries(table.addUntilKnown(pack, index)) }
  }
  const first = entryOf('ff', 0, 0)
  const last = entryOf('ff', 9000, 1)
  const { pack, rest } = add('a'.repeat(24), [first, last])
  assert.equal([rest, pack.blocks], [[], blocksOf(last).end])
  for (const entry of [first, last]) assert.equal(table.find(entry.name), { ...entry, pack })

  const again = [entryOf('01', 0, 0), entryOf('ff', 9000, 1), entryOf('02', 0, 2)]
  assert.equal(add('b'.repeat(24), again).rest, again.slice(1))
  assert.is(table.find(last.name)?.pack, pack)
})

test.run()
