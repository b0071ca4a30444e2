/** The table of a store's packs. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { chunkName } from '../../../node/state/catalog/records.ts'
import { INDEX_BLOCKS, RECORDS_MAX } from '../../../objects/packs/format.ts'
import { PackTable } from '../../../objects/packs/pack-table.ts'

function tableOf(names: readonly string[]) {
  const table = new PackTable()
  const pack = table.addPack('a'.repeat(24))
  for (const [at, name] of names.entries())
    table.add(pack, { name, block: INDEX_BLOCKS + at, size: 1 })
  return { table, pack }
}

test('each digit counts at each place of a name', () => {
  const digits = [...'0123456789abcdef']
  const names = digits.map((digit) => `${digit.repeat(24)}-${digit.repeat(4)}`)
  const { table, pack } = tableOf(names)
  assert.equal(
    pack.places.map(({ name }) => name),
    names,
  )
  for (const name of names) {
    assert.equal(table.namesIn(name.slice(0, 2)), [name])
    for (let at = 0; at < name.length; at++) {
      const other = `${name.slice(0, at)}${name[at] === 'f' ? 'e' : 'f'}${name.slice(at + 1)}`
      if (name[at] !== '-') assert.is(table.find(other), null)
    }
  }
})

test('a look-up among names that begin alike visits few rows', () => {
  const names = Array.from({ length: RECORDS_MAX }, (_, at) =>
    chunkName(`000abc${at.toString(16).padStart(18, '0')}`, 0),
  )
  const { table, pack } = tableOf(names)
  const { rows } = pack
  let visits = 0
  const counted = () => {
    visits++
    return rows
  }
  Object.defineProperty(pack, 'rows', { get: counted })
  for (const [at, name] of names.entries()) assert.is(table.find(name)?.block, INDEX_BLOCKS + at)
  assert.ok(visits < 10 * names.length, `${visits} visits`)
})

test.run()
