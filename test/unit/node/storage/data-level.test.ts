/** Stored data says its feature level, and a build refuses a level beyond its own. */
import { createHash } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { StateReader } from '../../../../backup/state-reader.ts'
import { decodeAsciiJson } from '../../../../base/pure/ascii-json.ts'
import { nodeDisk } from '../../../../directory/node-disk.ts'
import { FEATURE_LEVEL } from '../../../../node/members/feature-level.ts'
import { nextRecord } from '../../../../node/raft/change.ts'
import {
  decodeConfigurationRecord,
  encodeConfigurationRecord,
} from '../../../../node/raft/configuration.ts'
import { readState } from '../../../../node/snapshots/reseed.ts'
import { KvMachine } from '../../../../node/state/kv/kv.ts'
import { noteFeatureLevel, openIdentity, readIdentity } from '../../../../node/storage/identity.ts'
import { openSnapshots } from '../../../../node/storage/snapshots/snapshot-folder.ts'
import {
  encodeSnapshotHeader,
  snapshotVersion,
} from '../../../../node/storage/snapshots/snapshot-format.ts'
import { promised } from '../../../../node/storage/storage.ts'
import { dumpLog } from '../../../../node/storage/wal/dump.ts'
import { readIntactRuns } from '../../../../node/storage/wal/intact-runs.ts'
import {
  decodeSegmentHeader,
  encodeSegmentHeader,
  segmentNumber,
} from '../../../../node/storage/wal/segment.ts'
import { createWal, openWal } from '../../../../node/storage/wal/wal.ts'
import { LIMITS } from '../../../../options/config.ts'
import { newKeyPair } from '../../../../options/key-pair.ts'
import { configurationOf } from '../../../support/raft/raft-cluster.ts'
import { temporaryDirectory } from '../../../support/storage/storage.ts'

const levels = suite('the feature level of stored data')

const clusterId = 'c'.repeat(32)
const FIRST = { clusterId, foundingSet: [], settings: {}, configuration: configurationOf(3) }
const payloadOf = (featureLevel: number) => encodeConfigurationRecord({ ...FIRST, featureLevel })
const formatOf = (json: Uint8Array) => (decodeAsciiJson(json) as { format: number }).format
const isTooNew = (error: { code: string; message: string }) =>
  error.code === 'version' && error.message.includes(`feature level ${FEATURE_LEVEL + 1}`)

levels('a configuration that raises the level has a new format number', () => {
  const first = encodeConfigurationRecord(FIRST)
  assert.is(formatOf(first), 1)
  const decoded = decodeConfigurationRecord(first)
  assert.ok(decoded)
  const raised = nextRecord(decoded, [{ type: 'featureLevel', level: 2 }], 'raised')
  assert.ok(raised.ok)
  assert.is(formatOf(encodeConfigurationRecord(raised.record)), 2)
})

levels('the format version of a snapshot is the level of its configuration', () => {
  for (const level of [1, 2]) {
    const configuration = { index: 1, payload: payloadOf(level) }
    const { bytes } = encodeSnapshotHeader({ clusterId, index: 1, term: 1, configuration })
    assert.is(snapshotVersion(bytes), level)
  }
})

levels('the format of an identity rises with the level, and never falls', () => {
  const directory = temporaryDirectory()
  const open = () => openIdentity(nodeDisk, directory, { makeKeyPair: newKeyPair })
  const format = () => JSON.parse(readFileSync(`${directory}/identity.json`, 'utf8')).format
  noteFeatureLevel(open(), 1)
  assert.is(format(), 1)
  noteFeatureLevel(open(), 2)
  assert.is(format(), 2)
  noteFeatureLevel(open(), 1)
  assert.is(format(), 2)
})

levels('the identity of a later version is refused as such, and is not changed', () => {
  const directory = temporaryDirectory()
  const path = `${directory}/identity.json`
  const content = { format: FEATURE_LEVEL + 1, fields: 'that this version does not know' }
  const checksum = createHash('sha256').update(JSON.stringify(content)).digest('hex').slice(0, 32)
  const text = JSON.stringify({ ...content, checksum })
  writeFileSync(path, text)
  assert.throws(() => openIdentity(nodeDisk, directory, { makeKeyPair: newKeyPair }), isTooNew)
  assert.is(readFileSync(path, 'utf8'), text)
  writeFileSync(path, text.replace('fields', 'damage'))
  assert.throws(() => readIdentity(nodeDisk, directory), /checksum/)
})

levels('a log of a later level is not replayed, whatever its identity says', async () => {
  const replay = (level: number) => {
    const entry = { term: 1, index: 1, kind: 'configuration', payload: payloadOf(level) } as const
    const base = { term: 0, index: 0 }
    const recovered = { hardState: null, base, firstIndex: 1, entries: [entry], tornTailCut: false }
    const snapshots = openSnapshots({ disk: nodeDisk, directory: temporaryDirectory() })
    return readState({ recovered }, snapshots, clusterId, { machine: new KvMachine(), ...LIMITS })
  }
  assert.is((await replay(FEATURE_LEVEL)).last.index, 1)
  assert.is(await replay(FEATURE_LEVEL + 1).then(() => 'replayed', isTooNew), true)
})

levels('a snapshot of a later level is refused as such, in a folder and in a backup', async () => {
  const configuration = { index: 1, payload: payloadOf(FEATURE_LEVEL + 1) }
  const { bytes } = encodeSnapshotHeader({ clusterId, index: 1, term: 1, configuration })
  const directory = temporaryDirectory()
  writeFileSync(`${directory}/${'1'.padStart(16, '0')}-${'a'.repeat(64)}.snapshot`, bytes)
  assert.throws(() => openSnapshots({ disk: nodeDisk, directory }), isTooNew)
  const reader = new StateReader(bytes.length, async function* () {
    yield* [bytes.subarray(0, 9), bytes.subarray(9)]
  })
  assert.is(await reader.blobs().then(String, isTooNew), true)
})

levels('a log segment of a later format is neither opened, dumped nor salvaged', async () => {
  const directory = temporaryDirectory()
  const storageId = 'd'.repeat(32)
  const options = { disk: nodeDisk, directory, storageId }
  const wal = createWal(options)
  await promised((done) =>
    wal.save(
      { hardState: { term: 1, vote: null, commit: 1 }, base: { term: 1, index: 1 }, entries: [] },
      done,
    ),
  )
  await new Promise<void>((done) => wal.close(done))
  const path = `${directory}/${nodeDisk.list(directory).find((one) => segmentNumber(one) !== null)}`
  const bytes = readFileSync(path)
  const header = decodeSegmentHeader(bytes)
  assert.ok(typeof header === 'object')
  bytes.set(encodeSegmentHeader({ ...header, version: 3 }))
  writeFileSync(path, bytes)
  for (const read of [
    () => openWal(options),
    () => [...dumpLog(nodeDisk, directory)],
    () => readIntactRuns(nodeDisk, directory, storageId),
  ])
    assert.throws(read, ({ code }: { code: string }) => code === 'version')
  assert.ok(bytes.equals(readFileSync(path)))
})

levels.run()
