/**
 * This build writes and reads the same rows, volumes and frames as 0.7.0 did (test/fixtures/v7).
 * test/process/data/format-7.test.ts serves that directory from a real node.
 */

import { hash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { BACKUP_NOTES, isOutcome } from '../../../../backup/schedule.ts'
import { StateReader } from '../../../../backup/state-reader.ts'
import type { Catalog } from '../../../../node/state/catalog/catalog.ts'
import { decodeBatch, encodeBatch } from '../../../../node/transport/links/codec.ts'
import { DOMAIN_NOTE, isDomain } from '../../../../protocol/domains.ts'
import { kindOfPoint } from '../../../../protocol/points.ts'
import { decodeBase, primaryOf, runnersOf } from '../../../../protocol/volume-records.ts'
import {
  decodeRoute,
  encodeRoute,
  isVolumeFile,
  VOLUME_LINK_PROTOCOL,
  VOLUME_SERVICE,
  volumeBucketOf,
  volumeKeyOf,
  volumeKeysOf,
  volumePrefixOf,
} from '../../../../protocol/volumes.ts'
import { decodeChanges, encodeHead } from '../../../../volumes/copy/changes.ts'
import type { LocalCopy } from '../../../../volumes/copy/local-copy.ts'
import { type Inode, isFile, ROOT_ID } from '../../../../volumes/copy/tree.ts'
import { VolumeFolder } from '../../../../volumes/folder.ts'
import { writeBase } from '../../../../volumes/log/base-writer.ts'
import { BatchDecoder, BatchEncoder, batchesIn } from '../../../../volumes/log/batches.ts'
import { attributesOf, decodeManifest } from '../../../../volumes/log/manifest.ts'
import { restore } from '../../../../volumes/log/restore.ts'
import { rebuild } from '../../../../volumes/plain-folder.ts'
import { decodeEntry, encodeEntry, requireFormat, VolumeStore } from '../../../../volumes/store.ts'
import type { Term } from '../../../../volumes/term.ts'
import { DOMAIN, DOMAIN_PORT, FRAMES, ROUTES, VOLUME } from '../../../fixtures/v7/contents.ts'
import type { Listing } from '../../../fixtures/v7/listing.ts'
import { filesIn } from '../../../support/backup-lab.ts'
import { temporaryDirectory } from '../../../support/storage/storage.ts'
import { checkKnown, chunksIn, openFixture } from './released-data.ts'

const { data, expected, record, applied, checkState, replayChanges } = await openFixture(7)
const wire = JSON.parse(
  readFileSync(new URL('../../../fixtures/v7/wire.json', import.meta.url), 'utf8'),
)
const catalog = applied.changes?.catalog as Catalog
const notes = record?.access?.notes ?? {}
const snapshot = readFileSync(join(data, 'snapshots', `${filesIn(join(data, 'snapshots')).at(-1)}`))
const state = new StateReader(snapshot.length, async function* () {
  yield snapshot
})
const { signal } = new AbortController()
const { contentOf } = chunksIn(data, catalog)

const items = await Array.fromAsync(state.items('keys', volumePrefixOf(VOLUME)))
const itemsAt = (prefix: string) =>
  items.filter(({ key }) => `${Buffer.from(key)}`.startsWith(prefix))
const files = {
  bucket: volumeBucketOf(VOLUME),
  async read(file: string): Promise<Buffer> {
    const object = catalog.object(files.bucket, file)
    assert.ok(object && isVolumeFile(file), file)
    return Buffer.concat([object.inline, await contentOf(object.extents)])
  },
}

function imageOf() {
  const base = decodeBase(itemsAt(volumeKeysOf(VOLUME).base)[0]?.value ?? Buffer.of())
  assert.ok(base, 'the base')
  const keys = volumeKeysOf(VOLUME, base.generation)
  return { files, keys, base: requireFormat(VOLUME, base), log: itemsAt(keys.log).map(decodeEntry) }
}

function listingOf(copy: LocalCopy, inode = copy.tree.get(ROOT_ID), path = '.'): Listing {
  const { id, mode, links, atimeUs, mtimeUs, ctimeUs, size, target = '' } = inode
  const content = isFile(inode) ? hash('sha256', bytesOf(copy, id, size)) : target
  return Object.assign(
    { [path]: { id, mode, links, atimeUs, mtimeUs, ctimeUs, content } },
    ...Array.from(inode.entries ?? [], ([name, inner]) =>
      listingOf(copy, inner, `${path}/${Buffer.from(name, 'latin1')}`),
    ),
  )
}

const bytesOf = ({ contents }: LocalCopy, id: Inode['id'], size: number): Buffer =>
  size === 0 ? Buffer.of() : readFileSync(contents.pathOf(id))

test('random changes have the recorded results and hashes', () => {
  assert.is([...replayChanges()].length, 900)
})

test('the snapshot and the log give the recorded hash, and level 7 admits every command', async () => {
  assert.is(record?.featureLevel, 7)
  // Level 7 has no command of its own.
  await checkState(6)
})

test("the base and the log give the volume's files as the program saw them", async () => {
  const image = imageOf()
  assert.ok(Number(image.base.generation) > 0, 'an undo has begun a new log')
  const copy = await rebuild(image, temporaryDirectory(), signal)
  assert.equal(listingOf(copy), expected.volume.atEnd)
})

test('each entry, batch and change of the log is written as it was', async () => {
  const { keys, log } = imageOf()
  assert.equal(
    log.map(encodeEntry),
    itemsAt(keys.log).map(({ value }) => Buffer.from(value)),
  )
  const decoder = new BatchDecoder()
  const encoder = new BatchEncoder()
  const seen = new Set<string>()
  for (const entry of log) {
    seen.add('file' in entry ? 'in a file' : 'in a key')
    const bytes = 'file' in entry ? await files.read(entry.file) : entry.batches
    for (const batch of batchesIn(bytes)) {
      seen.add(`kind ${batch.kind}`)
      const records = await decoder.decode(batch)
      const changes = [...decodeChanges(records)]
      for (const { edit } of changes) seen.add(edit.type)
      assert.ok(
        Buffer.concat(
          changes.flatMap((one) => [encodeHead(one, one.bytes.length), one.bytes]),
        ).equals(records),
      )
      // The compressed bytes may differ between versions of Brotli.
      if (batch.kind === 1) encoder.reset()
      const [written] = batchesIn(await encoder.encode(batch.sequence, records, 0))
      assert.equal({ ...written, payload: null }, { ...batch, payload: null })
    }
  }
  decoder.close()
  encoder.reset()
  assert.is(
    [...seen].sort().join(),
    'create,in a file,in a key,kind 0,kind 1,kind 2,link,remove,rename,set,write',
  )
})

test('the next base has format 2, uses the packs again, and gives the same files', async () => {
  const image = imageOf()
  const copy = await rebuild(image, temporaryDirectory(), signal)
  const uploaded = new Map<string, Buffer>()
  const term = {
    store: new VolumeStore(null as never, VOLUME),
    ended: signal,
    unnamed: new Set(),
    commit: async () => {},
    upload: async (kind: string, bytes: Buffer) =>
      [...uploaded.set(`${kind}/new-${uploaded.size}`, bytes).keys()].at(-1),
  } as unknown as Term
  const manifest = await decodeManifest(await files.read(image.base.file))
  const log = { cut: () => copy.sequence, stored: async () => {} }
  const earlier = { manifest, format: 1, entries: () => image.log, lost: new Set<string>() }
  const { base, files: needed } = await writeBase({ term, copy, log }, image.base, earlier)
  assert.equal([image.base.format, base.format], [1, 2])
  assert.ok(needed.some((file) => !uploaded.has(file)))
  const read = async (file: string) => uploaded.get(file) ?? files.read(file)
  const next = { files: { ...files, read }, base, log: [] }
  assert.equal(listingOf(await rebuild(next, temporaryDirectory(), signal)), listingOf(copy))
})

test("the base's attributes are written as they were", async () => {
  const image = imageOf()
  const { tree } = await rebuild({ ...image, log: [] }, temporaryDirectory(), signal)
  assert.is(tree.sizeBytes, image.base.sizeBytes)
  const { rows } = await decodeManifest(await files.read(image.base.file))
  for (const [attributes] of rows()) assert.equal(attributesOf(tree.get(attributes[0])), attributes)
})

test('each key of the volume is known, with all its fields', () => {
  const { keys, base } = imageOf()
  for (const { key } of items) assert.is(volumeKeyOf(key)?.name, VOLUME, `${Buffer.from(key)}`)
  const itemOf = (value: unknown) => ({
    key: Buffer.from('id'),
    value: Buffer.from(JSON.stringify(value)),
    createRevision: 1,
  })
  const valueAt = (key: string) => JSON.parse(`${Buffer.from(itemsAt(key)[0]?.value ?? [])}`)
  checkKnown('the base', base, (one) => decodeBase(itemOf(one).value) !== null)
  checkKnown('the primary', valueAt(keys.primary), (one) => primaryOf(itemOf(one)) !== null)
  const runner = { ...valueAt(keys.runners), problem: 'a problem', failure: 'a failure' }
  checkKnown('a runner', runner, (one) => runnersOf([itemOf(one)]).size === 1)
  assert.is(itemsAt(keys.step).length, 1)
  // These two exist only during a move and during an import.
  assert.equal([keys.next, keys.importing], ['volumes/notes/next', 'volumes/notes/importing'])
})

test("the release's folder of `run` is taken as a copy of this volume, and of no other", async () => {
  const { base } = imageOf()
  const folder = await VolumeFolder.open(join(data, '../run'), VOLUME)
  try {
    assert.throws(() => folder.requireUnused())
    assert.is(await folder.join(base.volumeId, signal), false)
    const { tree } = await restore({ store: files, contents: folder.contents, signal }, base)
    assert.is(tree.sizeBytes, base.sizeBytes)
  } finally {
    await folder.close()
  }
})

test('each note is read with all its fields, also those that the directory lacks', () => {
  const domain = JSON.parse(notes[DOMAIN_NOTE + DOMAIN] ?? 'null')
  assert.equal([domain.kind, domain.to, domain.port], ['volume', VOLUME, DOMAIN_PORT])
  checkKnown('the domain', domain, isDomain)
  const outcome = JSON.parse(notes[BACKUP_NOTES.outcome] ?? 'null')
  checkKnown('the outcome', { ...outcome, isVersioned: true }, isOutcome)
  const reasons = ['before the delete of a', "before a script's delete of a"]
  assert.equal(reasons.map(kindOfPoint), ['confirmed', 'script'])
})

test('frames between nodes and the routes of volumes are read and written as they were', () => {
  for (const [at, frame] of FRAMES.entries()) {
    assert.is(encodeBatch(null, [frame]).toHex(), wire.frames[at], frame.type)
    assert.equal(decodeBatch(Uint8Array.fromHex(wire.frames[at])).frames, [frame])
  }
  assert.equal([ROUTES.map(encodeRoute), wire.routes.map(decodeRoute)], [wire.routes, ROUTES])
  assert.equal([VOLUME_LINK_PROTOCOL, VOLUME_SERVICE], wire.volumeLink)
})

test.run()
