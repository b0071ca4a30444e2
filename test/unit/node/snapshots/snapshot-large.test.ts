/** A large snapshot is hashed on another thread, and checked like any other. */
import { createHash } from 'node:crypto'
import { linkSync, readdirSync, readFileSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import threads from 'node:worker_threads'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { nodeDisk } from '../../../../directory/node-disk.ts'
import { StorageError } from '../../../../directory/storage-error.ts'
import { cutIntoPieces, PieceJoiner } from '../../../../node/state/pieces.ts'
import { openSnapshots } from '../../../../node/storage/snapshots/snapshot-folder.ts'
import { THREADED_BYTES_MIN } from '../../../../node/storage/snapshots/snapshot-read.ts'
import type { SnapshotInfo } from '../../../../node/storage/snapshots/snapshots.ts'
import { temporaryDirectory } from '../../../support/storage/storage.ts'

const folder = temporaryDirectory()
const storage = openSnapshots({ disk: nodeDisk, directory: folder })
const { Worker } = threads
let info = {} as SnapshotInfo
let path = ''

const load = (checksum: string) =>
  new Promise<StorageError | null>((done) => {
    storage.load({ ...info, checksum }, { borrows: true, piece() {}, done })
  })

function useThreads(construct: (_: unknown, args: unknown[]) => object): void {
  Object.assign(threads, { Worker: new Proxy(Worker, { construct }) })
  syncBuiltinESMExports()
}

test.before(async () => {
  const configuration = { index: 1, payload: Uint8Array.of(1) }
  const writer = storage.write({ clusterId: 'c'.repeat(32), index: 2, term: 1, configuration })
  for (let count = 0; count < 16; count++)
    await new Promise((done) => writer.append(Buffer.alloc(THREADED_BYTES_MIN / 16, count), done))
  info = await new Promise((done) => writer.finish((_, made) => done(made as SnapshotInfo)))
  const names = readdirSync(folder, { recursive: true, encoding: 'utf8' })
  path = join(folder, `${names.find((name) => name.endsWith('.snapshot'))}`)
  linkSync(path, path.replace(info.checksum, '0'.repeat(64)))
})
test.after.each(() => useThreads((_, args) => Reflect.construct(Worker, args)))

test("the thread gives the file's SHA-256, and a file of another name is refused", async () => {
  const answers: string[] = []
  useThreads((_, args) => Reflect.construct(Worker, args).on('message', answers.push.bind(answers)))
  assert.is(await load(info.checksum), null)
  assert.equal(answers, [createHash('sha256').update(readFileSync(path)).digest('hex')])
  assert.is((await load('0'.repeat(64)))?.code, 'corrupt-snapshot')
})

test('a snapshot loads if the thread is refused, fails or ends early', async () => {
  for (const program of [null, 'throw 1', '']) {
    useThreads(() => new Worker(program as string, { eval: true }))
    assert.is(await load(info.checksum), null)
  }
})

test('a reader that is closed ends its thread', async () => {
  useThreads(() => new Worker('for (;;);', { eval: true }))
  const reader = nodeDisk.reader(path)
  const hashing = reader.sha256?.()
  reader.close()
  assert.instance(await hashing, StorageError)
})

test('large records share a buffer only if they are borrowed', () => {
  const records = [200_000, 70_000, 5, 131_063].map((size, at) => Buffer.alloc(size, `${at}ab`))
  for (const borrows of [false, true]) {
    const joined = [] as Uint8Array[]
    const buffers = new Set()
    const joiner = new PieceJoiner((record) => {
      joined.push(borrows ? record.slice() : record)
      buffers.add(record.buffer)
    }, borrows)
    for (const piece of cutIntoPieces(1, records)) joiner.write(piece.slice(1))
    joiner.finish()
    assert.ok(records.every((one, at) => one.equals(joined[at] as Uint8Array)))
    assert.is(buffers.size, borrows ? 2 : 4)
  }
})

test.run()
