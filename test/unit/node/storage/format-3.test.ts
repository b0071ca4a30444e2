/**
 * This build writes the same rows as 0.3.0 did (test/fixtures/v3). The state hash covers the key
 * and the bytes of every row, so it shows any change to either.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { nodeDisk } from '../../../../directory/node-disk.ts'
import { readState } from '../../../../node/snapshots/reseed.ts'
import { readCommandBatch } from '../../../../node/state/command-batch.ts'
import { KvMachine } from '../../../../node/state/kv/kv.ts'
import { openSnapshots } from '../../../../node/storage/snapshots/snapshot-folder.ts'
import { openWal } from '../../../../node/storage/wal/wal.ts'
import { LIMITS } from '../../../../options/config.ts'
import { decodeCommand } from '../../../../protocol/protocol.ts'
import { unpackFixture } from '../../../fixtures/packed.ts'
import { temporaryDirectory } from '../../../support/storage/storage.ts'

const FIXTURES = fileURLToPath(new URL('../../../fixtures/v3', import.meta.url))
const jsonIn = (...path: string[]) => JSON.parse(readFileSync(join(...path), 'utf8'))
const folder = temporaryDirectory()
const { data } = unpackFixture(FIXTURES, folder)

test('random catalog changes that write every kind of row have the recorded results and hashes', () => {
  const machine = new KvMachine()
  machine.useLevel(3)
  const letters = new Set<string>()
  for (const [operation, ...recorded] of jsonIn(folder, 'changes.json')) {
    const result = machine.apply(Buffer.from(operation, 'latin1'))
    assert.equal([result.join(), machine.hash()], recorded, operation)
    for (const { key } of machine.catalog?.table.scan('') ?? []) letters.add(key.charAt(0))
  }
  assert.is([...letters].sort().join(''), 'bcghiknopqrsuvwx')
})

test('the snapshot and the log give the recorded hash, and level 3 admits every command', async () => {
  const { clusterId, stateHash } = jsonIn(FIXTURES, 'expected.json')
  const { storageId } = jsonIn(data, 'identity.json')
  const log = openWal({ disk: nodeDisk, directory: join(data, 'wal'), storageId })
  const entries = log.recovered.entries.filter(({ index }) => index <= stateHash.index)
  const recovered = { ...log.recovered, entries }
  await new Promise<void>((resolve) => log.close(resolve))
  const snapshots = openSnapshots({ disk: nodeDisk, directory: join(data, 'snapshots') })
  const options = { machine: new KvMachine(), ...LIMITS }
  const { applied } = await readState({ recovered }, snapshots, clusterId, options)
  assert.is(applied.hash(), stateHash.hash)
  // A new leader must take whatever a follower of 0.3.0 forwards.
  const levels = entries
    .flatMap(({ kind, payload }) => (kind === 'command' ? readCommandBatch(payload) : []))
    .map((bytes) => applied.levelOf(decodeCommand(bytes)))
  assert.is(Math.max(...levels), 3)
})

test.run()
