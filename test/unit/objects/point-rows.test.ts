/** An undo finds the rows of a point by its index. They must be those that the stream has. */
import { createHash } from 'node:crypto'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { StateReader } from '../../../backup/state-reader.ts'
import { pointSource } from '../../../backup/undo/sources.ts'
import { callAdmin } from '../../../client/admin/call.ts'
import { ChunkReader } from '../../../objects/points/reading.ts'
import { BackupLab } from '../../support/backup-lab.ts'
import { SEED } from '../../support/seed.ts'

const noise = (seed: unknown, outputLength: number) =>
  createHash('shake128', { outputLength }).update(`${SEED} ${seed}`).digest()
const PREFIXES = ['', 'a', 'k/', 'k/0', 'k/1', 'k/17', 'k/2999', 'k/3', 'large/', 'large/1', 'z']

async function listed(state: StateReader, prefix: string): Promise<string[]> {
  const lines = []
  for await (const { key, value } of state.items('keys', prefix))
    lines.push(`${Buffer.from(key)} ${createHash('md5').update(value).digest('hex')}`)
  return lines
}

test('the rows of each prefix are those of the stream, and an undo of a file needs no stream', async () => {
  const lab = await BackupLab.start()
  const { read } = ChunkReader.prototype
  try {
    const client = await lab.node.client()
    const sizes = Array.from(noise('sizes', 3000), (byte) => 8 * byte)
    await Promise.all(sizes.map((size, at) => client.put(`k/${at}`, noise(at, size + 1))))
    for (const at of [0, 1, 2]) await client.put(`large/${at}`, noise(at, 700_000))
    await lab.raft('bucket create photos')
    await lab.put('photos/one', noise('one', 50_000))
    const point = await callAdmin(client, 'points.take', { reason: 'test' })
    const stateOf = (one: typeof point) => pointSource(client, [one], one, undefined).state
    const { snapshotBytes, ...withoutSegments } = point
    assert.ok(snapshotBytes)
    const all = await listed(stateOf(withoutSegments), '')
    assert.is(all.length, 3003)

    let chunks = 0
    ChunkReader.prototype.read = function (name) {
      chunks++
      return read.call(this, name)
    }
    for (const prefix of PREFIXES)
      assert.equal(
        await listed(stateOf(point), prefix),
        all.filter((line) => line.startsWith(prefix)),
      )
    await lab.raft('files rm photos/one')
    assert.match(await lab.raft('undo files photos/one --yes'), '1 to bring back')
    assert.is(chunks, 0)
  } finally {
    Object.assign(ChunkReader.prototype, { read })
    await lab.node.stop()
  }
})

test.run()
