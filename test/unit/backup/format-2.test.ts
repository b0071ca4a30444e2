/** The fixture of backup format 2, whose two backups share segments, and its prunes. */
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { planPrune, prune } from '../../../backup/prune.ts'
import { readBack } from '../../../backup/read-back.ts'
import { copiesOf, PATHS, Repository, type StoredBackup } from '../../../backup/repository.ts'
import { objectsIn } from '../../../backup/state-reader.ts'
import { chunksOfExtent } from '../../../node/state/catalog/records.ts'
import { unpackFixture } from '../../fixtures/packed.ts'
import { temporaryDirectory } from '../../support/storage/storage.ts'

const location = temporaryDirectory()
const reset = () =>
  void unpackFixture(
    fileURLToPath(new URL('../../fixtures/backup-2/target', import.meta.url)),
    location,
  )
reset()
test.after.each(reset)
const repository = await Repository.open({ location, key: 'the key of the fixture' })
const [first, second] = (await repository.backups(await repository.names())) as [
  StoredBackup,
  StoredBackup,
]
const pathsOf = async (backup: StoredBackup) =>
  (await repository.segmentsOf(backup)).map(({ id }) => PATHS.segment(id))
const older = await pathsOf(first)
const newer = await pathsOf(second)
const pruned = async (isAlone = true, signal = new AbortController().signal) =>
  prune(repository, await planPrune(repository, [{ everyMs: 1, count: 1 }], { isAlone }), {
    signal,
  })
const storedSegments = async () => [...(await repository.target.list('segments/')).keys()].sort()

/** Also checks the files of each backup. */
async function greetings(): Promise<string[]> {
  const all = []
  for (const backup of await repository.backups(await repository.names())) {
    const state = repository.stateOf(backup)
    assert.equal(await repository.blobsOf(backup), await state.blobs())
    let bytes = 0
    for await (const [path, { size, inline, extents }] of objectsIn(state)) {
      const chunks = extents
        .flatMap(chunksOfExtent)
        .map(({ name }) => repository.read(PATHS.chunk(name)))
      const content = Buffer.concat([inline, ...(await Promise.all(chunks))])
      assert.ok(content.equals(Buffer.alloc(size, path.slice('bucket/'.length))), path)
      bytes += size
    }
    assert.is(bytes, 138_000)
    all.push(`${Buffer.from((await state.value('keys', 'greeting')) ?? [])}`)
  }
  return all
}

test('the fixture opens whole', async () => {
  assert.equal(await greetings(), ['hello', 'goodbye'])
  assert.ok(older.filter((path) => newer.includes(path)).length >= 2)
})

for (const isAlone of [true, false])
  test(`a prune ${isAlone ? 'with' : 'without'} the lock keeps what is shared, wherever it stops`, async () => {
    for (let steps = 0, isDone = false; !isDone; steps++) {
      reset()
      let left = steps
      const signal = { throwIfAborted: () => assert.ok(left-- > 0, 'interrupted') } as AbortSignal
      isDone = !(await pruned(isAlone, signal).then(String, String)).includes('interrupted')
      assert.equal(await greetings(), ['hello', 'goodbye'].slice(Math.min(steps, 1)))
    }
    assert.equal(await storedSegments(), newer.toSorted())
  })

test('a backup that lacks a segment or its manifest displaces none, and keeps its segments', async () => {
  for (const path of [`${newer[0]}`, PATHS.manifest(second.name)]) {
    writeFileSync(join(location, path), 'cut off')
    assert.equal(await pruned(), { removed: [], freedBytes: 0, versionedBytes: 0 })
    reset()
  }
})

test('each copy of an index repairs the other, and without both nothing is pruned', async () => {
  const reading = {
    before: undefined,
    bytesPerSecond: undefined,
    signal: new AbortController().signal,
  }
  for (const path of copiesOf(PATHS.index(second.name))) {
    writeFileSync(join(location, path), 'changed')
    assert.equal(await greetings(), ['hello', 'goodbye'])
    assert.equal((await readBack(null as never, repository, reading)).damaged, [])
    await repository.read(path)
  }
  for (const path of copiesOf(PATHS.index(second.name))) rmSync(join(location, path))
  for (const isAlone of [true, false])
    assert.match(await pruned(isAlone).then(String, String), 'is missing')
})

test('a manifest or index of a later version is not called damaged, and stops a prune', async () => {
  for (const path of [PATHS.manifest(first.name), PATHS.index(first.name)]) {
    await repository.write(path, Buffer.from('{"later":true}'))
    const files = await repository.files()
    for (const reading of [greetings, pruned])
      assert.match(await reading().then(String, String), `${path} is whole, but has a format`)
    assert.equal(await repository.files(), files)
    reset()
  }
})

test.run()
