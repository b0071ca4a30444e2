/**
 * The backups that 0.4.0 (test/fixtures/backup-1), 0.5.0 (test/fixtures/backup-2), 0.6.0
 * (test/fixtures/v6/backup) and 0.7.0 (test/fixtures/v7/backup) wrote are read whole, and this
 * build seals as those releases did. The tests of their levels in test/process/data/ restore them.
 */
import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { verifyBackups } from '../../../backup/calls/verify.ts'
import { otherCopyOf, PATHS, Repository } from '../../../backup/repository.ts'
import { settingsOn } from '../../../backup/settings.ts'
import type { Stage } from '../../../backup/state-copy.ts'
import { objectsIn } from '../../../backup/state-reader.ts'
import { encodeJson } from '../../../base/json.ts'
import { chunksOfExtent } from '../../../node/state/catalog/records.ts'
import { unpackFixture } from '../../fixtures/packed.ts'
import * as v4 from '../../fixtures/v4/contents.ts'
import * as v5 from '../../fixtures/v5/contents.ts'
import * as v6 from '../../fixtures/v6/contents.ts'
import * as v7 from '../../fixtures/v7/contents.ts'
import { filesIn, LAB_TOPIC, outputOf } from '../../support/backup-lab.ts'
import { HIDDEN_DAMAGES } from '../../support/damages.ts'
import { withMalformedField } from '../../support/malformed-fields.ts'
import { temporaryDirectory } from '../../support/storage/storage.ts'

const fixture = (path: string) => fileURLToPath(new URL(`../../fixtures/${path}`, import.meta.url))
const textsOf = ({ BUCKET, FILES }: typeof v5 | typeof v6 | typeof v7, keys = [...FILES.keys()]) =>
  Object.fromEntries(keys.map((key) => [`${BUCKET}/${key}`, `${FILES.get(key)}`]))

const stage: Stage = (_label, _total, work) => work(() => {})

const FILES_OF_4 = {
  'before/by-acl': 'by-acl',
  'before/kept/replaced': `${v4.bodyOf('replacement')}`,
  'before/multipart': 'part of multipart',
  'before/public/page': 'public/page',
}
const WRITTEN = [
  {
    ...{ release: '0.4.0', level: 4, folder: 'backup-1', key: v4.BACKUP_KEY, bucket: 'before' },
    item: ['before/key', 'before'],
    files: { encrypted: FILES_OF_4, plain: FILES_OF_4 },
    folders: ['backups', 'chunks', 'states'],
  },
  {
    ...{ release: '0.5.0', level: 5, folder: 'backup-2', key: v5.BACKUP_KEY, bucket: v5.BUCKET },
    item: ['own/key', 'value'],
    files: { encrypted: textsOf(v5, ['closed/first', 'inline']), plain: textsOf(v5) },
    folders: ['backups', 'chunks', 'segments', 'states'],
  },
  {
    ...{ release: '0.6.0', level: 6, folder: 'v6/backup', key: v6.BACKUP_KEY, bucket: v6.BUCKET },
    item: ['own/key', 'value'],
    files: { encrypted: textsOf(v6, ['packed']), plain: textsOf(v6) },
    folders: ['backups', 'chunks', 'segments', 'states'],
  },
  {
    release: '0.7.0',
    level: 7,
    folder: 'v7/backup',
    key: v7.BACKUP_KEY,
    bucket: v7.BUCKET,
    item: ['own/key', 'value'],
    files: { encrypted: textsOf(v7, ['packed']), plain: textsOf(v7) },
    folders: ['backups', 'chunks', 'segments', 'states'],
  },
] as const
type Written = (typeof WRITTEN)[number]

async function opened({ folder, key }: Written, kind: 'encrypted' | 'plain') {
  const location = temporaryDirectory()
  unpackFixture(fixture(`${folder}/${kind}`), location)
  const repository = await Repository.open({ location, key: kind === 'plain' ? null : key })
  const [name = ''] = await repository.names()
  return { repository, backup: await repository.backup(name) }
}

for (const written of WRITTEN) {
  const { release, level, bucket, item } = written
  const { clusterId } = JSON.parse(readFileSync(fixture(`v${level}/expected.json`), 'utf8'))

  for (const kind of ['encrypted', 'plain'] as const) {
    test(`${release}: the ${kind} backup has its keys, its files, and each chunk that its state names`, async () => {
      const { repository, backup } = await opened(written, kind)
      assert.equal([repository.owner, backup.clusterId, backup.missing], [clusterId, clusterId, []])
      const state = repository.stateOf(backup)
      assert.is(`${Buffer.from((await state.value('keys', item[0])) ?? [])}`, item[1])
      const blobs = await repository.blobsOf(backup)
      assert.equal(blobs, await state.blobs())
      const chunks = new Map<string, Buffer>()
      for (const { name } of blobs.flatMap(chunksOfExtent))
        chunks.set(name, await repository.read(PATHS.chunk(name)))
      assert.is(Buffer.concat([...chunks.values()]).length, backup.chunkBytes)

      const files: Record<string, string> = {}
      for await (const [path, object] of objectsIn(state, { bucket, key: '' })) {
        const parts = object.extents
          .flatMap(chunksOfExtent)
          .flatMap(({ name }) => chunks.get(name) ?? [])
        files[path] = `${Buffer.concat([object.inline, ...parts])}`
      }
      assert.equal(files, written.files[kind])
    })
  }

  test(`${release}: without encryption, this build writes each file as the release did`, async () => {
    const { repository } = await opened(written, 'plain')
    const paths = [...(await repository.target.list('')).keys()].filter((one) => one.includes('/'))
    assert.equal([...new Set(paths.map((one) => one.split('/')[0]))].sort(), written.folders)
    for (const path of paths) {
      const released = await repository.target.read(path)
      await repository.write(path, await repository.read(path))
      assert.equal(await repository.target.read(path), released, path)
    }
  })

  test(`${release}: each field of the manifest of a scheduled backup is read`, async () => {
    const { repository, backup } = await opened(written, 'encrypted')
    const path = PATHS.manifest(backup.name)
    const manifest = JSON.parse(`${await repository.read(path)}`)
    assert.type(manifest.tickMs, 'number')
    for (const [field, copy] of withMalformedField(manifest)) {
      if (field.includes('.')) continue
      await repository.write(path, encodeJson(copy))
      assert.match(
        await repository.backup(backup.name).then(String, String),
        'does not read',
        field,
      )
    }
  })
}

test('a restore writes packs, whatever the level of the backup', async () => {
  for (const written of WRITTEN) {
    const { location } = (await opened(written, 'plain')).repository
    const data = temporaryDirectory()
    await outputOf(`backup restore ${location} --no-encryption --topic ${LAB_TOPIC} --data ${data}`)
    const hasPacks = filesIn(data).some((path) => path.includes('/packs/'))
    assert.ok(hasPacks, written.release)
  }
})

for (const written of WRITTEN.slice(1))
  test(`${written.release}: the settings of the schedule are on its target`, async () => {
    const { repository } = await opened(written, 'encrypted')
    assert.equal(await settingsOn(repository), {
      cron: v5.FAR_CRON,
      keep: '1d:14d,7d:84d',
      isAppendOnly: true,
    })
  })

for (const [written, kind] of WRITTEN.slice(2).flatMap((one) => [
  [one, 'encrypted'] as const,
  [one, 'plain'] as const,
])) {
  test(`${written.release}: each file of the ${kind} backup but a chunk is read from its twin, and repaired`, async () => {
    const { repository, backup } = await opened(written, kind)
    const paths = filesIn(repository.location).filter((one) => !/^(chunks|raft-p2p)/.test(one))
    assert.equal(paths.map(otherCopyOf).sort(), paths)
    const verified = (repairs: boolean) => verifyBackups(repository, { repairs, stage })
    for (const damage of Object.values(HIDDEN_DAMAGES))
      for (const path of paths) {
        const file = join(repository.location, path)
        const content = await repository.read(path)
        damage(file)
        assert.equal(await repository.read(path), content, path)
        const { damaged, damagedCopies } = await verified(false)
        assert.equal([damaged, damagedCopies.length], [[], 1], path)
        assert.is((await verified(true)).repaired, 1, path)
        assert.equal(await repository.readOne(path), content, path)
      }
    // Without `hasTwins`, a missing twin would pass as that of an earlier release.
    rmSync(join(repository.location, `${otherCopyOf(PATHS.manifest(backup.name))}`))
    const { damagedCopies, singleCopies } = await verified(false)
    assert.equal([damagedCopies.length, singleCopies], [1, 0])
  })
}

test.run()
