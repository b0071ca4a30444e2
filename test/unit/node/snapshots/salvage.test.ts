/**
 * Whatever is damaged in the directory of a single node, what is salvaged is a state that the node
 * once had, and as new as the damage allows.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { appliedOptions } from '../../../../node/runtime/replica-options.ts'
import { salvageState } from '../../../../node/snapshots/salvage.ts'
import { KvMachine } from '../../../../node/state/kv/kv.ts'
import { openSnapshots } from '../../../../node/storage/snapshots/snapshot-folder.ts'
import { dumpLog } from '../../../../node/storage/wal/dump.ts'
import { readIntactRuns } from '../../../../node/storage/wal/intact-runs.ts'
import { Dice } from '../../../../node/testing/dice.ts'
import { SimDisk } from '../../../../node/testing/sim-disk.ts'
import { SimMachine } from '../../../../node/testing/sim-machine.ts'
import { CALM, SimNetwork } from '../../../../node/testing/sim-network.ts'
import { Timeline } from '../../../../node/testing/timeline.ts'
import { LIMITS } from '../../../../options/limits.ts'
import { encodeOperation, keyedCommand } from '../../../sim/operations.ts'

/** A stopped node with several segments, and the hash of its state at each index. */
function history(snapshotEntries: number) {
  const timeline = new Timeline()
  const dice = new Dice(1)
  const network = new SimNetwork(timeline, dice, CALM, { recode: null })
  const hooks = { crashed: (_: unknown, error: unknown) => assert.unreachable(`${error}`) }
  const machine = new SimMachine({ timeline, network, hooks }, dice, {
    ...{ index: 0, name: 'n1', expect: 1, mayFound: true, heartbeatMs: 100, electionMs: 1000 },
    ...{ turnUs: 10, clockPpm: 1_000_000, makeStateMachine: () => new KvMachine() },
    limits: { snapshotEntries, snapshotLogShare: 0, snapshotTailEntries: 20 },
  })
  const hashes = new Map<number, string>()
  machine.start()
  timeline.runUntil(10_000_000)
  const { runtime, storageId = '' } = machine.process ?? {}
  for (let number = 1; number <= 100; number++) {
    const name = { client: 0, number, accepted: runtime?.timeMoves() ?? 0 }
    const { command } = keyedCommand(
      name,
      encodeOperation('put', `${number}`, 'x'.repeat(600), null),
    )
    machine.process?.request({ type: 'command', command, timeoutMs: 1000 }, ({ ok }) =>
      assert.ok(ok),
    )
    timeline.runUntil(timeline.nowUs + 20_000, () => {
      const { index = 0, hash = '' } = runtime?.replica?.stateHash ?? {}
      return void hashes.set(index, hash) as never
    })
  }
  const { lastIndex = 0, snapshotIndex = 0 } = runtime?.status() ?? {}
  machine.kill('killed')
  return { disk: machine.disk, storageId, hashes, lastIndex, snapshotIndex }
}

function copyOf(original: SimDisk): SimDisk {
  const disk = new SimDisk(new Dice(1))
  original.copyTo(disk)
  const later = (_: number, run: () => void): void => void setImmediate(run)
  disk.attach({ background: () => 0, immediate: () => 0, boundary: () => true, later })
  return disk
}

async function salvaged(disk: SimDisk, storageId: string | null) {
  const log = readIntactRuns(disk, '/data/wal', storageId)
  const snapshots = openSnapshots({ disk, directory: '/data/snapshots' })
  const { applied, last } = await salvageState(
    log,
    snapshots,
    appliedOptions(new KvMachine(), LIMITS),
  )
  return { index: last.index, hash: applied.hash(), highestIndex: log.highestIndex }
}

function flip(disk: SimDisk, path: string, at: number): void {
  const bytes = disk.rot(path) as Uint8Array
  bytes[at] = (bytes[at] ?? 0) ^ 4
}

for (const snapshotEntries of [60, 1000]) {
  test(`a damaged entry ends the state, unless a snapshot covers it (one every ${snapshotEntries})`, async () => {
    const { disk, storageId, hashes, lastIndex, snapshotIndex } = history(snapshotEntries)
    const entries = [...dumpLog(disk, '/data')].filter((line) => line.type === 'entry')
    assert.ok(entries.length > 50 && snapshotIndex > 0 === (snapshotEntries === 60))
    for (const { file, offset, index } of entries.filter((one) => one.index > 5)) {
      const damaged = copyOf(disk)
      flip(damaged, file, offset)
      const kept = await salvaged(damaged, storageId)
      assert.is(kept.index, index <= snapshotIndex ? lastIndex : index - 1, `entry ${index}`)
      assert.is(kept.hash, hashes.get(kept.index), `entry ${index}`)
      if (index < lastIndex) assert.is(kept.highestIndex, lastIndex)
    }
  })
}

test('a damaged segment header and a lost identity cost nothing, and a lost segment what follows it', async () => {
  const { disk, storageId, lastIndex } = history(1000)
  const [, second = ''] = disk.paths().filter((path) => path.endsWith('.wal'))
  assert.is((await salvaged(copyOf(disk), null)).index, lastIndex)
  const damaged = copyOf(disk)
  flip(damaged, second, 20)
  assert.is((await salvaged(damaged, storageId)).index, lastIndex)
  damaged.erase(second)
  const first = [...dumpLog(disk, '/data')].find(
    (line) => line.type === 'entry' && line.file === second,
  )
  assert.is((await salvaged(damaged, storageId)).index + 1, first?.type === 'entry' && first.index)
})

test('without a snapshot and the beginning of the log there is nothing to keep', async () => {
  const { disk, storageId } = history(60)
  const damaged = copyOf(disk)
  flip(damaged, disk.paths().find((path) => path.endsWith('.snapshot')) ?? '', 2000)
  const error = await salvaged(damaged, storageId).catch((thrown) => thrown)
  assert.match(error.message, /Nothing can be salvaged.*snapshot restore/)
})

test.run()
