/** Packs have the bytes that docs/internals/packs.md describes. */
import { crc32 } from 'node:zlib'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { OwnCopies, pathOf } from '../../../objects/chunks/own-copies.ts'
import { encodeIndex, encodeRecord, scanPack } from '../../../objects/packs/format.ts'
import { FakeHost } from './fake-host.ts'

const ID = 'c'.repeat(24)
const store = 'a'.repeat(24)
const name = '0123456789abcdef01234567-0102'
const bytes = Buffer.from('abc')
const FILE = { store, name, size: 3, crc: 0x3524_41c2 }
const ENTRY = '0123456789abcdef01234567 0102 0004 00000003'

function checked(magic: string, hex: string, length: number): Buffer {
  const made = Buffer.alloc(length)
  made.write(magic)
  made.write(hex.replaceAll(' ', ''), 8, 'hex')
  made.writeUInt32BE(crc32(Buffer.concat([Buffer.from(ID), made.subarray(8)])), 4)
  return made
}
const INDEX = checked('RPI1', `00000001 ${ENTRY}`, 16_384)
const RECORD = Buffer.concat([checked('RPC1', `${ENTRY} 352441c2`, 32), bytes], 4096)

test('a record and an index are written and read as documented', async () => {
  assert.ok(RECORD.equals(Buffer.concat(encodeRecord(ID, 4, { ...FILE, pieces: [bytes] }))))
  assert.ok(INDEX.equals(encodeIndex(ID, [{ ...FILE, block: 4 }])))
  for (const index of [INDEX, Buffer.alloc(16_384)]) {
    const host = new FakeHost()
    host.files.set(`${store}/packs/${ID}`, Buffer.concat([index, RECORD]))
    assert.is(`${await new OwnCopies(host).read(FILE)}`, 'abc')
  }
})

test('a record counts neither in another pack nor at another block', () => {
  assert.equal(scanPack(store, Buffer.concat([INDEX, RECORD])).records, [])
  assert.is(scanPack(ID, Buffer.concat([INDEX, RECORD, RECORD])).records.length, 1)
})

test('a restored file serves in place of a damaged record, and is deleted with it', async () => {
  const host = new FakeHost()
  host.sleep = async () => {}
  host.files.set(`${store}/packs/${ID}`, Buffer.concat([INDEX, RECORD]).fill(0, 16_417))
  host.files.set(pathOf(FILE), bytes)
  const own = new OwnCopies(host)
  assert.is(`${await own.read(FILE)}`, 'abc')
  const listed = []
  for await (const [, names] of own.shards(store)) listed.push(...names)
  assert.equal(listed, [name])
  await own.remove(FILE)
  assert.match(await own.read(FILE).then(String, String), 'ENOENT')
})

test('2,000 tiny chunks fill three packs, and are found after a restart', async () => {
  const host = new FakeHost()
  const files = Array.from({ length: 2000 }, () => ({ ...FILE, name: `${host.randomId()}-0000` }))
  const own = new OwnCopies(host)
  const restarted = new OwnCopies(host)
  await Promise.all(files.map((file) => own.write(file, bytes)))
  assert.is(host.files.size, 3)
  for (const file of files) assert.is(`${await restarted.read(file)}`, 'abc')
})

test.run()
