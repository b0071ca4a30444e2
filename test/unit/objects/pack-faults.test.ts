/** Packs on a disk that is read-only, full or damaged, or that an operator is still filling. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { ChunkFiles } from '../../../objects/chunks/chunk-files.ts'
import { sizeOf } from '../../../objects/chunks/file-parts.ts'
import { type ChunkFile, OwnCopies, pathOf } from '../../../objects/chunks/own-copies.ts'
import { BLOCK_BYTES, INDEX_BLOCKS } from '../../../objects/packs/format.ts'
import { Compactor } from '../../../objects/upkeep/compactor.ts'
import { Throttle } from '../../../objects/upkeep/throttle.ts'
import { FakeHost } from './fake-host.ts'

const store = 'a'.repeat(24)
const DATA = Buffer.from('abc')
const COUNT = 40
const LAST_AT = (INDEX_BLOCKS + COUNT - 1) * BLOCK_BYTES

const failing = (code: string) => () => Promise.reject(Object.assign(new Error(code), { code }))

/** Returns a node that has just restarted, and whose one pack has no index. */
async function restarted() {
  const clock = { ms: 0 }
  const host = Object.assign(new FakeHost(), { sleep: async () => {}, nowMs: () => clock.ms })
  const files = Array.from({ length: COUNT }, () => ({
    store,
    name: `${host.randomId()}-0000`,
    size: DATA.length,
    crc: crc32(DATA),
  }))
  const before = new OwnCopies(host)
  const own = new OwnCopies(host)
  await Promise.all(files.map((file) => before.write(file, DATA)))
  const [path, bytes] = [...host.files][0] as [string, Uint8Array]
  const compactor = new Compactor(host, own, new Throttle(host))
  const compact = async () => {
    clock.ms += 60_000
    await own.disk.examine()
    await compactor.run({ id: store })
  }
  const breakSector = (at: number) => {
    const { read } = host.disk
    host.disk.read = (file, range) =>
      file === path && range && range.start <= at && at < range.end
        ? failing('EIO')()
        : read(file, range)
  }
  const last = files.pop() as ChunkFile
  const readLast = () => own.read(last).then(String, String)
  return { host, clock, own, files, last, path, bytes, compact, breakSector, readLast }
}

test('a folder is listed although an unfinished file cannot be deleted', async () => {
  const root = mkdtempSync(join(tmpdir(), 'packs-'))
  try {
    mkdirSync(join(root, 'packs'))
    for (const name of [store, 'part-old']) writeFileSync(join(root, 'packs', name), '')
    const files = Object.assign(new ChunkFiles(root), { remove: failing('EROFS') })
    assert.equal(await files.list('packs'), [store])
  } finally {
    rmSync(root, { recursive: true })
  }
})

test('a disk that is mounted read-only after the start serves its packs', async () => {
  const { host, clock, own, path, bytes, readLast } = await restarted()
  host.files.clear()
  host.disk.check = failing('EROFS')
  await own.disk.examine()
  assert.match(await readLast(), 'ENOENT')
  host.files.set(path, bytes)
  clock.ms += 1000
  assert.is(await readLast(), 'abc')
})

test('a bad sector of a read-only disk hides no other record', async () => {
  const { host, own, breakSector, readLast } = await restarted()
  host.disk.check = failing('EROFS')
  await own.disk.examine()
  breakSector(INDEX_BLOCKS * BLOCK_BYTES)
  assert.is(await readLast(), 'abc')
})

for (const [what, folder, isFailure] of [
  ['the folder of packs', `${store}/packs`, true],
  ['the folder of the store', store, true],
  ['one shard', `${store}/00`, false],
] as const) {
  test(`a disk ${isFailure ? 'has failed' : 'works'} while it cannot list ${what}`, async () => {
    const { host, own, readLast } = await restarted()
    host.files.set(`${store}/00/other`, DATA)
    const { list } = host.disk
    host.disk.list = (path) => (path === folder ? failing('EIO')() : list(path))
    const fullPass = async () => {
      let copies = 0
      for await (const [, names] of own.shards(store)) copies += names.length
      return copies
    }
    assert.is(await fullPass().catch(({ code }) => code), isFailure ? 'EIO' : COUNT)
    for (let left = 2; left > 0; left--) {
      await own.disk.examine()
      assert.is(own.disk.fault, isFailure ? `${host.disk.path}: EIO` : null)
    }
    host.disk.list = list
    await own.disk.examine()
    assert.equal([own.disk.fault, await fullPass(), await readLast()], [null, COUNT, 'abc'])
  })
}

for (const length of [0, 8 * BLOCK_BYTES, 8 * BLOCK_BYTES + 10, LAST_AT + 10]) {
  test(`a pack that was scanned when ${length} bytes of it were copied loses nothing`, async () => {
    const { host, own, files, path, bytes, compact, readLast } = await restarted()
    host.files.set(path, bytes.subarray(0, length))
    await own.packsOf(store).loaded()
    host.files.set(path, bytes)
    await compact()
    await own.packsOf(store).refreshed()
    assert.is(await readLast(), 'abc')
    for (const file of files) await own.read(file)
  })
}

test('a damaged record whose chunk was restored as a file does not keep its pack', async () => {
  const { host, own, files, last, path, bytes, compact, readLast } = await restarted()
  host.files.set(path, Buffer.from(bytes).fill(0, LAST_AT + 33)).set(pathOf(last), DATA)
  for (const file of files) await own.remove(file)
  await compact()
  // Repair reads the suspect, and finds nothing to replace.
  assert.is(await readLast(), 'abc')
  await compact()
  assert.is(sizeOf([...host.files.values()]), DATA.length)
})

test('repair is told of an unreadable record that holds up compaction', async () => {
  const { own, files, last, compact, breakSector } = await restarted()
  for (const file of files) await own.remove(file)
  breakSector(LAST_AT)
  await compact()
  assert.equal([...own.suspects], [last.name])
})

test('refused writes do not count as room that is on its way', async () => {
  const { host, own, last, compact } = await restarted()
  host.files.clear()
  host.disk.check = async () => ({ sizeBytes: 2 ** 30, roomBytes: 0 })
  host.disk.write = failing('ENOSPC')
  for (let left = 200; left > 0; left--) await own.write(last, DATA).catch(() => {})
  await compact()
  const { bytes, refusedMsAgo } = await own.room()
  assert.equal({ bytes, refusedMsAgo }, { bytes: 0, refusedMsAgo: 60_000 })
})

test('a pack of a later format is neither erased nor compacted', async () => {
  const { host, path, bytes, compact, readLast } = await restarted()
  for (let at = INDEX_BLOCKS * BLOCK_BYTES; at <= LAST_AT; at += BLOCK_BYTES)
    bytes.set(Buffer.from('RPC2'), at)
  const before = Buffer.from(bytes)
  assert.not.match(await readLast(), 'damaged')
  for (let round = 0; round < 3; round++) await compact()
  assert.ok(before.equals(host.files.get(path) ?? DATA))
})

test('a flipped bit in a magic does not keep a pack from being deleted', async () => {
  for (let bit = 0; bit < 8; bit++) {
    const { host, own, files, last, path, bytes, compact } = await restarted()
    const digitAt = INDEX_BLOCKS * BLOCK_BYTES + 3
    bytes[digitAt] = Number(bytes[digitAt]) ^ (1 << bit)
    for (const file of [...files, last]) await own.remove(file)
    await compact()
    assert.not.ok(host.files.has(path), `bit ${bit}`)
  }
})

test.run()
