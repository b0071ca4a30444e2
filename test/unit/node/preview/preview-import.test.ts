/**
 * Data that the real preview wrote (test/fixtures/preview) is imported as the preview listed it;
 * damage and other versions are told apart.
 */
import { cpSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { nodeDisk } from '../../../../directory/node-disk.ts'
import { StorageError } from '../../../../directory/storage-error.ts'
import { machineOf } from '../../../../node/machines/define-machine.ts'
import { Deduplication } from '../../../../node/preview/deduplication.ts'
import { isPreviewDirectory } from '../../../../node/preview/directory.ts'
import { importDirectory } from '../../../../node/preview/import.ts'
import { PREVIEW_SEGMENTS } from '../../../../node/preview/log.ts'
import { isPreviewSnapshot } from '../../../../node/preview/snapshot.ts'
import { type OldState, writeCluster } from '../../../../node/snapshots/reseed.ts'
import { KvMachine } from '../../../../node/state/kv/kv.ts'
import type { StateMachine } from '../../../../node/state/machine.ts'
import { readIdentity } from '../../../../node/storage/identity.ts'
import { storageIn } from '../../../../node/storage/open-storage.ts'
import { dumpLog } from '../../../../node/storage/wal/dump.ts'
import { Dice } from '../../../../node/testing/dice.ts'
import { ByteWriter } from '../../../../protocol/bytes.ts'
import { decodeKvList, encodeKvQuery } from '../../../../protocol/protocol.ts'
import {
  filesIn,
  listAll,
  listedByPreview,
  PREVIEW_FIXTURES,
  previewBackup,
  previewDirectory,
  refusal,
} from '../../../support/storage/preview.ts'
import { STORAGE_ID, temporaryDirectory } from '../../../support/storage/storage.ts'

const tally = (await import(join(PREVIEW_FIXTURES, 'tally.mjs'))).default

function imported(path: string, machine: StateMachine = new KvMachine()): Promise<OldState> {
  const { storageId = '', clusterId } = readIdentity(nodeDisk, path) ?? {}
  const options = { machine, hashEveryEntries: 1024, hashesKept: 16 }
  return importDirectory(nodeDisk, { path, storageId, clusterId: clusterId ?? '' }, options)
}

async function listed(path: string): Promise<string[]> {
  const { applied } = await imported(path)
  const all = { type: 'list', prefix: new Uint8Array(0), after: null, limit: 1000 } as const
  return listAll({
    list: async (_, options) =>
      decodeKvList(applied.query(encodeKvQuery({ ...all, keysOnly: false, ...options }))),
  })
}

function flip(path: string, at: number): void {
  const bytes = readFileSync(path)
  bytes[at] = (bytes[at] as number) ^ 1
  writeFileSync(path, bytes)
}

function recordsIn(path: string): { file: string; offset: number; bytes: number }[] {
  return [...dumpLog(nodeDisk, path, PREVIEW_SEGMENTS)].filter((line) => line.type === 'record')
}

function pathsIn(folder: string): string[] {
  return filesIn(folder).map((name) => join(folder, name))
}

const directories = suite('directories of the preview')

for (const name of ['log-only', 'follower', 'uncommitted', 'seeded', 'empty']) {
  directories(`${name}: every key, value and revision`, async () => {
    const path = previewDirectory(name)
    assert.ok(isPreviewDirectory(nodeDisk, path))
    assert.equal(await listed(path), listedByPreview(name))
  })
}

directories('the fixtures hold what their names say', () => {
  const key = Buffer.from('uncommitted').toString('hex')
  const hasIt = (name: string) => listedByPreview(name).some((line) => line.startsWith(key))
  assert.equal([hasIt('follower'), hasIt('uncommitted')], [false, true])
  assert.ok(listedByPreview('seeded').length > 200)
})

directories("settings are kept, the preview's feature level is not", async () => {
  const { record } = await imported(previewDirectory('follower'))
  assert.is(record.settings.maxVoters, 7)
  assert.is(record.settings.historyBytes, 16 * 1024 * 1024)
  assert.is(record.featureLevel, undefined)
})

directories('a torn last batch is left out, and stays on the disk', async () => {
  const path = previewDirectory('log-only')
  const { file, offset, bytes } = recordsIn(path).findLast(({ bytes }) => bytes > 100) ?? {}
  const torn = readFileSync(file as string).fill(0, (offset as number) + (bytes as number) - 20)
  writeFileSync(file as string, torn)
  const lost = Buffer.from('last-0').toString('hex')
  const rest = listedByPreview('log-only').filter((line) => !line.startsWith(`${lost} `))
  assert.is(rest.length, listedByPreview('log-only').length - 1)
  assert.equal(await listed(path), rest)
  assert.ok(readFileSync(file as string).equals(torn))
})

directories('any other damage of the log is refused', async () => {
  const damages: ((segment: string, path: string) => void)[] = [
    (segment) => flip(segment, 20),
    (segment) => flip(segment, 4096 + 10),
    (segment) => flip(segment, 4096 + 100),
    (segment) => truncateSync(segment, 6000),
    (segment) => rmSync(segment),
    (segment, path) => cpSync(pathsIn(`${path}/wal`)[0] as string, segment),
  ]
  for (const damage of damages) {
    const path = previewDirectory('seeded')
    damage(pathsIn(`${path}/wal`)[15] as string, path)
    assert.is((await refusal(imported(path))).code, 'corrupt-log', `${damage}`)
  }
})

directories(
  'a flipped bit anywhere before the last batch is refused, or does no harm',
  async () => {
    const dice = new Dice(1)
    const path = previewDirectory('follower')
    const last = recordsIn(path).at(-1)
    const files = ['wal', 'snapshots'].flatMap((folder) => pathsIn(join(path, folder)))
    const outcomes = new Set<string>()
    for (let round = 0; round < 20; round++) {
      const file = dice.pick(files)
      const at = dice.magnitude(1, file === last?.file ? last.offset : statSync(file).size) - 1
      flip(file, at)
      isPreviewDirectory(nodeDisk, path)
      isPreviewSnapshot(nodeDisk, file)
      const lines = await listed(path).catch((error) => error)
      if (lines instanceof StorageError) outcomes.add(lines.code)
      else assert.equal(lines, listedByPreview('follower'))
      flip(file, at)
    }
    assert.ok(outcomes.has('corrupt-log'))
  },
)

directories('an older snapshot or the log stands in for a damaged snapshot', async () => {
  for (const name of ['follower', 'seeded']) {
    const path = previewDirectory(name)
    flip(pathsIn(`${path}/snapshots`).at(-1) as string, 3000)
    assert.equal(await listed(path), listedByPreview(name))
  }
  const path = previewDirectory('seeded')
  for (const file of pathsIn(`${path}/snapshots`)) flip(file, 3000)
  assert.is((await refusal(imported(path))).code, 'corrupt-snapshot')
  rmSync(`${path}/snapshots`, { recursive: true })
  assert.is((await refusal(imported(path))).code, 'corrupt-snapshot')
})

for (const name of ['own-machine', 'own-machine-log-only']) {
  directories(`${name}: is imported only with its state machine`, async () => {
    const path = previewDirectory(name)
    assert.match((await refusal(imported(path))).message, 'name its state machine with --machine')
    const { applied, record } = await imported(path, machineOf(tally) as StateMachine)
    assert.is(Buffer.from(applied.query(Buffer.of())).toString(), 'abcdefghijklmnopqrstuvwxyz')
    assert.is(record.settings.machine, 'unnamed')
  })
}

directories('keys are not given to another state machine', async () => {
  for (const name of ['log-only', 'empty']) {
    const refused = await refusal(imported(previewDirectory(name), tally()))
    assert.match(refused.message, 'leave out --machine')
  }
})

const detection = suite('telling the preview from releases')

detection('what this version writes is never taken for the preview', async () => {
  const old = await imported(previewDirectory('follower'))
  const path = temporaryDirectory()
  const { openLog, openSnapshots } = storageIn(nodeDisk, path, { storageId: STORAGE_ID })
  const self = { nodeKey: 'a'.repeat(64), storageId: STORAGE_ID, name: 'n1', urls: [] }
  const parts = { clusterId: 'b'.repeat(32), self, reason: '' }
  const createLog = () => openLog('create')
  await writeCluster({ snapshots: openSnapshots(), createLog, ...parts }, old)
  assert.not.ok(isPreviewDirectory(nodeDisk, path))
  assert.not.ok(isPreviewSnapshot(nodeDisk, pathsIn(`${path}/snapshots`)[0] as string))
  // The version number alone does not make it a log of the preview: the header's checksum must
  // hold.
  const [segment = ''] = pathsIn(`${path}/wal`)
  writeFileSync(segment, readFileSync(segment).fill(2, 9, 10))
  assert.not.ok(isPreviewDirectory(nodeDisk, path))
})

detection('a node that never joined has nothing to import', () => {
  assert.not.ok(isPreviewDirectory(nodeDisk, previewDirectory('never-joined')))
})

detection('a backup is recognised by its first piece', () => {
  for (const name of ['empty', 'follower']) {
    const file = previewBackup(name)
    assert.ok(isPreviewSnapshot(nodeDisk, file))
    flip(file, readFileSync(file).indexOf('logTimeMs'))
    assert.not.ok(isPreviewSnapshot(nodeDisk, file))
  }
})

const limits = suite("the preview's limits")

function commandRuns(deduplication: Deduplication, kind: number, numbers: number[]): boolean {
  const [session = 0, sequence = 0, index = 0] = numbers
  const payload = Buffer.alloc(kind === 1 ? 26 : 26 + 64 + 1)
  payload.set([1, kind])
  payload.writeUInt32BE(session, 6)
  payload.writeUInt32BE(sequence, 14)
  let runs = 0
  deduplication.command(payload, index, () => runs++)
  return runs === 1
}

limits('session 16,385 evicts the least recently used one', () => {
  const all = new Deduplication()
  for (let index = 1; index <= 16_384; index++) commandRuns(all, 1, [0, 0, index])
  assert.ok(commandRuns(all, 2, [1, 1]))
  commandRuns(all, 1, [0, 0, 20_000])
  assert.equal(
    [1, 2, 3].map((session) => commandRuns(all, 2, [session, 2])),
    [true, false, true],
  )
})

limits('reply 4,097 of a session raises its floor', () => {
  const all = new Deduplication()
  commandRuns(all, 1, [0, 0, 1])
  for (let sequence = 10; sequence < 10 + 4095; sequence++) commandRuns(all, 2, [1, sequence])
  assert.equal(
    [3, 2, 1].map((sequence) => commandRuns(all, 2, [1, sequence])),
    [true, true, false],
  )
})

limits('an idempotency key is forgotten ten minutes after the next time entry', () => {
  const runsAgainAt = (timeMs: number): boolean => {
    const all = new Deduplication()
    commandRuns(all, 4, [0, 0])
    all.advance(1)
    all.advance(timeMs)
    return commandRuns(all, 4, [0, 2])
  }
  assert.equal([600_000, 600_001].map(runsAgainAt), [false, true])
})

limits("a snapshot's session that was used since the last time entry outlives the next one", () => {
  const all = new Deduplication()
  for (const [id, used] of [
    [1, 0],
    [2, 1],
  ] as const) {
    all.restoreSessions(new ByteWriter().u8(1).u64(id).u64(0).u64(5).u8(used).finish())
  }
  all.advance(5 + 3_600_000)
  assert.equal([commandRuns(all, 2, [1, 1]), commandRuns(all, 2, [2, 1])], [false, true])
})

directories.run()
detection.run()
limits.run()
