/**
 * The two backups that 0.4.0 wrote (test/fixtures/backup-1) are read whole, and this build seals as
 * that release did. test/process/data/format-4.test.ts restores them.
 */
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { encodeJson } from '../../../base/json.ts'
import { objectsIn } from '../../../cli/backup/reading.ts'
import { PATHS, Repository } from '../../../node/backup/repository.ts'
import { chunksOfExtent } from '../../../objects/catalog/records.ts'
import { unpackFixture } from '../../fixtures/packed.ts'
import { BACKUP_KEY, bodyOf } from '../../fixtures/v4/contents.ts'
import { withMalformedField } from '../../support/malformed-fields.ts'
import { temporaryDirectory } from '../../support/storage/storage.ts'

const fixture = (path: string) => fileURLToPath(new URL(`../../fixtures/${path}`, import.meta.url))
const { clusterId } = JSON.parse(readFileSync(fixture('v4/expected.json'), 'utf8'))

async function opened(kind: 'encrypted' | 'plain') {
  const location = temporaryDirectory()
  unpackFixture(fixture(`backup-1/${kind}`), location)
  const repository = await Repository.open({ location, key: kind === 'plain' ? null : BACKUP_KEY })
  const [name = ''] = await repository.names()
  return { repository, backup: await repository.backup(name) }
}

for (const kind of ['encrypted', 'plain'] as const) {
  test(`the ${kind} backup has its keys, its files, and each chunk that its state names`, async () => {
    const { repository, backup } = await opened(kind)
    assert.equal([repository.owner, backup.clusterId, backup.missing], [clusterId, clusterId, []])
    const state = repository.stateOf(backup)
    assert.is(`${Buffer.from((await state.value('keys', 'before/key')) ?? [])}`, 'before')
    const blobs = await repository.blobsOf(backup)
    assert.equal(blobs, await state.blobs())
    const chunks = new Map<string, Buffer>()
    for (const { name } of blobs.flatMap(chunksOfExtent))
      chunks.set(name, await repository.read(PATHS.chunk(name)))
    assert.is(Buffer.concat([...chunks.values()]).length, backup.chunkBytes)

    const files: Record<string, string> = {}
    for await (const [path, object] of objectsIn(state, { bucket: 'before', key: '' })) {
      const parts = object.extents
        .flatMap(chunksOfExtent)
        .flatMap(({ name }) => chunks.get(name) ?? [])
      files[path] = `${Buffer.concat([object.inline, ...parts])}`
    }
    assert.equal(files, {
      'before/by-acl': 'by-acl',
      'before/kept/replaced': `${bodyOf('replacement')}`,
      'before/multipart': 'part of multipart',
      'before/public/page': 'public/page',
    })
  })
}

test('without encryption, this build writes each file as the release did', async () => {
  const { repository } = await opened('plain')
  const paths = [...(await repository.target.list('')).keys()].filter((one) => one.includes('/'))
  assert.equal([...new Set(paths.map((one) => one.split('/')[0]))].sort(), [
    'backups',
    'chunks',
    'states',
  ])
  for (const path of paths) {
    const released = await repository.target.read(path)
    await repository.write(path, await repository.read(path))
    assert.equal(await repository.target.read(path), released, path)
  }
})

test('each field of the manifest of a scheduled backup is read', async () => {
  const { repository, backup } = await opened('encrypted')
  const path = PATHS.manifest(backup.name)
  const manifest = JSON.parse(`${await repository.read(path)}`)
  assert.type(manifest.tickMs, 'number')
  for (const [field, copy] of withMalformedField(manifest)) {
    if (field.includes('.')) continue
    await repository.write(path, encodeJson(copy))
    assert.match(await repository.backup(backup.name).then(String, String), 'does not read', field)
  }
})

test.run()
