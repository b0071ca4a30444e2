/** Opens a fixture of test/fixtures/ in this process, for the checks that each level repeats. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import * as assert from 'uvu/assert'
import { nodeDisk } from '../../../../directory/node-disk.ts'
import { newestRecord } from '../../../../node/raft/configuration.ts'
import { readState } from '../../../../node/snapshots/reseed.ts'
import type { Catalog } from '../../../../node/state/catalog/catalog.ts'
import { type Chunk, chunksOfExtent, type Extent } from '../../../../node/state/catalog/records.ts'
import { readCommandBatch } from '../../../../node/state/command-batch.ts'
import { KvMachine } from '../../../../node/state/kv/kv.ts'
import { openSnapshots } from '../../../../node/storage/snapshots/snapshot-folder.ts'
import { openWal } from '../../../../node/storage/wal/wal.ts'
import { OwnCopies } from '../../../../objects/chunks/own-copies.ts'
import { LIMITS } from '../../../../options/config.ts'
import { decodeCommand } from '../../../../protocol/protocol.ts'
import { unpackFixture } from '../../../fixtures/packed.ts'
import { filesIn } from '../../../support/backup-lab.ts'
import { withMalformedField } from '../../../support/malformed-fields.ts'
import { temporaryDirectory } from '../../../support/storage/storage.ts'
import { FakeHost } from '../../objects/fake-host.ts'

const jsonIn = (...path: string[]) => JSON.parse(readFileSync(join(...path), 'utf8'))

export async function openFixture(level: number) {
  const fixture = fileURLToPath(new URL(`../../../fixtures/v${level}`, import.meta.url))
  const folder = temporaryDirectory()
  const { data } = unpackFixture(fixture, folder)
  const expected = jsonIn(fixture, 'expected.json')
  const { clusterId, stateHash, points } = expected
  const { storageId } = jsonIn(data, 'identity.json')
  const log = openWal({ disk: nodeDisk, directory: join(data, 'wal'), storageId })
  const entries = log.recovered.entries.filter(({ index }) => index <= stateHash.index)
  await new Promise<void>((resolve) => log.close(resolve))
  const commands = entries
    .flatMap(({ kind, payload }) => (kind === 'command' ? readCommandBatch(payload) : []))
    .map(decodeCommand)

  /** Applies the log to the newest snapshot in this folder, or to an empty state. */
  async function stateFrom(directory: string) {
    const recovered = { ...log.recovered, entries }
    const snapshots = openSnapshots({ disk: nodeDisk, directory })
    const options = { machine: new KvMachine(), ...LIMITS }
    return (await readState({ recovered }, snapshots, clusterId, options)).applied
  }

  const applied = await stateFrom(join(data, 'snapshots'))

  /** Checks the recorded hash and points, and the level that the commands need. */
  async function checkState(commandLevel = level): Promise<void> {
    assert.is(applied.hash(), stateHash.hash)
    assert.is((await stateFrom(temporaryDirectory())).hash(), stateHash.hash, 'the log alone')
    // A new leader must take whatever a follower of the release forwards.
    assert.is(Math.max(...commands.map((one) => applied.levelOf(one))), commandLevel)
    assert.equal(
      applied.changes?.catalog
        ?.points()
        .map(({ blob, stored }) => [blob, stored?.id, stored?.reason]),
      points.map(({ blob, id, reason }: Record<string, unknown>) => [blob, id, reason]),
    )
  }

  /** Applies the recorded changes, and yields each once its result and hash are checked. */
  function* replayChanges() {
    const machine = new KvMachine()
    machine.useLevel(level)
    for (const [text, ...recorded] of jsonIn(folder, 'changes.json')) {
      const operation = Buffer.from(text, 'latin1')
      const result = machine.apply(operation)
      assert.equal([result.join(), machine.hash()], recorded, text)
      assert.ok(machine.levelOf(operation) <= level, text)
      yield { machine, operation, result }
    }
  }

  const record = newestRecord(entries, null)
  return { data, expected, entries, commands, record, applied, checkState, replayChanges }
}

/** Reads the chunks in a data directory, as its node would. */
export function chunksIn(data: string, catalog: Catalog) {
  const folder = join(data, 'objects.d')
  const host = new FakeHost()
  const paths = filesIn(folder)
  for (const path of paths) host.files.set(path, readFileSync(join(folder, path)))
  const store = `${paths.find((path) => path.includes('/packs/'))?.split('/')[0]}`
  const own = new OwnCopies(host)
  const read = async (chunks: readonly Pick<Chunk, 'name' | 'size' | 'crc'>[]) =>
    Buffer.concat(await Promise.all(chunks.map((chunk) => own.read({ ...chunk, store }))))
  const contentOf = (extents: readonly Extent[]) =>
    read(
      extents
        .flatMap(chunksOfExtent)
        .map(({ name, size }) => ({ name, size, crc: catalog.chunk(name)?.crc ?? 0 })),
    )
  return { files: host.files, read, contentOf }
}

/** Returns the patterns that occur in none of the operations. */
export function unusedIn(operations: readonly Uint8Array[], patterns: readonly RegExp[]): RegExp[] {
  return patterns.filter((one) => !operations.some((bytes) => one.test(`${Buffer.from(bytes)}`)))
}

export function checkKnown(name: string, value: object, fits: (value: unknown) => boolean): void {
  assert.ok(fits(value), name)
  const unknown = [...withMalformedField(value)]
    .filter(([, copy]) => fits(copy))
    .map(([path]) => path)
  assert.equal(unknown, [], `${name} has fields that this build does not read`)
}
