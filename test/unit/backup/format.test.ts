/** The format of backups: its fixture, its seal, and a prune that is interrupted at each step. */
import { scryptSync, subtle } from 'node:crypto'
import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { planPrune, prune } from '../../../backup/prune.ts'
import { readBack } from '../../../backup/read-back.ts'
import { PATHS, Repository } from '../../../backup/repository.ts'
import type { ReadBack } from '../../../backup/schedule.ts'
import { masterKeyOf, seal, unseal } from '../../../backup/sealing.ts'
import { objectsIn } from '../../../backup/state-reader.ts'
import { chunksOfExtent } from '../../../node/state/catalog/records.ts'
import { CONFIG_FILES } from '../../../protocol/backup-files.ts'
import { temporaryDirectory } from '../../support/storage/storage.ts'

const FIXTURE = fileURLToPath(new URL('../../fixtures/backup-1/target', import.meta.url))
const KEY = 'the key of the fixture'
const KEPT = { greeting: 'hello', 'bucket/small': 'small' }
const CONTENTS = [
  { ...KEPT, 'bucket/old': 'old'.repeat(6000) },
  { ...KEPT, 'bucket/new': 'new'.repeat(6000) },
]

const location = temporaryDirectory()
const reset = () => cpSync(FIXTURE, location, { recursive: true })
reset()
const repository = await Repository.open({ location, key: KEY })
const pruned = async (signal = new AbortController().signal) =>
  prune(repository, await planPrune(repository, [{ everyMs: 1000, count: 1 }], { isAlone: true }), {
    signal,
  })
test.after.each(reset)

async function contents() {
  const all = []
  for (const name of await repository.names()) {
    const state = repository.stateOf(await repository.backup(name))
    const found: Record<string, string> = {
      greeting: `${Buffer.from((await state.value('keys', 'greeting')) ?? [])}`,
    }
    for await (const [path, { inline, extents }] of objectsIn(state)) {
      const chunks = extents
        .flatMap(chunksOfExtent)
        .map((one) => repository.read(PATHS.chunk(one.name)))
      found[path] = `${Buffer.concat([inline, ...(await Promise.all(chunks))])}`
    }
    all.push(found)
  }
  return all
}

test('the fixture opens whole', async () => assert.equal(await contents(), CONTENTS))

test('Web Crypto opens a file by docs/internals/backups.md', async () => {
  const { salt } = JSON.parse(readFileSync(join(location, 'raft-p2p-backup.json'), 'utf8'))
  const path = `backups/${(await repository.names())[0]}`
  const file = readFileSync(join(location, path))
  const master = await subtle.importKey(
    'raw',
    scryptSync(KEY, salt, 32, { N: 32768, r: 8, p: 3, maxmem: 1e8 }),
    'HKDF',
    false,
    ['deriveKey'],
  )
  const derivation = {
    name: 'HKDF',
    hash: 'SHA-256',
    salt: file.subarray(0, 16),
    info: Buffer.from(path),
  }
  const key = await subtle.deriveKey(derivation, master, { name: 'AES-GCM', length: 256 }, false, [
    'decrypt',
  ])
  const plain = await subtle.decrypt(
    { name: 'AES-GCM', iv: new Uint8Array(12) },
    key,
    file.subarray(16),
  )
  assert.is(JSON.parse(`${Buffer.from(plain)}`).chunkBytes, 18_000)
})

test('a master key is derived once, and never serves another key or salt', async () => {
  const first = await masterKeyOf('key', 'salt')
  assert.is(await masterKeyOf('key', 'salt'), first)
  const ofOtherSalt = await masterKeyOf('key', 'other salt')
  assert.not.ok(ofOtherSalt.equals(first))
  assert.not.ok((await masterKeyOf('other key', 'other salt')).equals(ofOtherSalt))
})

test('a file that is changed, cut off or moved does not open', () => {
  for (const master of [null, Buffer.alloc(32, 1)]) {
    const file = Buffer.concat(seal(master, 'a', Buffer.from('content')))
    assert.equal([`${unseal(master, 'a', file)}`, unseal(master, 'b', file)], ['content', null])
    for (const [at, byte] of file.entries()) {
      for (const damaged of [Buffer.from(file).fill(byte ^ 1, at, at + 1), file.subarray(0, at)])
        assert.is(unseal(master, 'a', damaged), null)
    }
  }
})

test('a newer format and a damaged configuration are named', async () => {
  for (const [text, wanted] of [
    ['{"format":3}', 'of format 3'],
    ['{"form', 'is damaged'],
    ['null', 'is damaged'],
  ] as const) {
    for (const name of CONFIG_FILES) writeFileSync(join(location, name), text)
    assert.match(await Repository.open({ location, key: KEY }).then(String, String), wanted)
  }
})

test('an interrupted prune leaves each listed backup whole, and the next one finishes', async () => {
  for (let steps = 0; steps < 4; steps++) {
    let left = steps
    const signal = { throwIfAborted: () => assert.ok(left-- > 0, 'interrupted') } as AbortSignal
    assert.match(await pruned(signal).then(String, String), 'interrupted')
    assert.equal(await contents(), CONTENTS.slice(Math.min(steps, 1)))
    await pruned()
    assert.equal(
      [(await repository.target.list('')).size, await contents()],
      [6, CONTENTS.slice(1)],
    )
    reset()
  }
})

test('a prune removes nothing if it cannot read what stays', async () => {
  const name = `${(await repository.names())[1]}`
  rmSync(join(location, PATHS.blobs(name)))
  await pruned()
  assert.equal(await contents(), CONTENTS, 'its state names the same blobs')
  rmSync(join(location, PATHS.state(name, 0)))
  const files = await repository.files()
  assert.match(await pruned().then(String, String), 'is missing')
  assert.equal(await repository.files(), files)
})

test('a backup that has lost a file does not displace the last whole one', async () => {
  const newest = await repository.backup(`${(await repository.names())[1]}`)
  const [chunk] = (await repository.blobsOf(newest)).flatMap(chunksOfExtent)
  for (const path of [
    PATHS.state(newest.name, 0),
    PATHS.chunk(`${chunk?.name}`),
    PATHS.manifest(newest.name),
  ]) {
    writeFileSync(join(location, path), 'cut off')
    assert.equal(await pruned(), { removed: [], freedBytes: 0, versionedBytes: 0 })
    reset()
  }
})

test('reading back takes a share each time, and comes round to every file', async () => {
  const paths = [...(await repository.files()).keys()].filter((path) => /^backups|\.0$/.test(path))
  for (const path of paths) writeFileSync(join(location, path), 'changed')
  const counts = [] as number[]
  const { signal } = new AbortController()
  const chunks = [...(await repository.target.list('chunks/')).keys()]
  for (const path of chunks) await repository.write(path, Buffer.alloc(33 * 1024 * 1024))
  for (let before: ReadBack | undefined; counts.length < 3; counts.push(before.damaged.length))
    before = await readBack(null as never, repository, {
      before,
      bytesPerSecond: undefined,
      signal,
    })
  assert.equal(counts, [2, 2, 4])
})

test.run()
