/** Revisions, lease ids and session ids rise with every restore, whichever backup it reads. */
import * as fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { REVISION_GAP } from '../../../../node/snapshots/reseed.ts'
import { FLOOR_MAX, floorAt } from '../../../../node/snapshots/revision-floor.ts'
import { AppliedState } from '../../../../node/state/applied-state.ts'
import { encodeCommandBatch } from '../../../../node/state/command-batch.ts'
import { KvMachine } from '../../../../node/state/kv/kv.ts'
import { toPut } from '../../../../protocol/kv/transaction.ts'
import {
  decodeKvResult,
  decodeLeaseResult,
  decodeOutcome,
  decodeSessionId,
  encodeCommand,
  encodeKvOperation,
  encodeMultiKeyOperation,
  isSharedLease,
} from '../../../../protocol/protocol.ts'
import { SESSION_KEY } from '../../../support/session-key.ts'

const START_MS = Date.UTC(2027, 0, 1)
const OPENING = encodeCommandBatch([
  encodeCommand({
    kind: 'openSession',
    session: 0,
    sessionKey: SESSION_KEY,
    sequence: 0,
    firstOutstanding: 0,
    operation: new Uint8Array(0),
  }),
])

/**
 * Models a backup as the steps applied to an empty state: a number is a restore at that time, and
 * null is a round of client writes.
 */
type History = readonly (number | null)[]

/** The revision, the lease id and the session id of the last use. */
function replay(history: History): { numbers: number[]; isAtFloor: boolean } {
  const machine = new KvMachine()
  const applied = new AppliedState({ machine, hashEveryEntries: 1024, hashesKept: 16 })
  const last = { numbers: [0, 0, 0], isAtFloor: true }
  for (const step of history) {
    if (step !== null) {
      last.isAtFloor = applied.skip(REVISION_GAP, floorAt(step))
      continue
    }
    const entry = { index: applied.index + 1, term: 1, kind: 'command', payload: OPENING } as const
    const [outcome = new Uint8Array(0)] = applied.apply(entry) ?? []
    const opened = decodeOutcome(outcome)
    last.numbers = [
      decodeKvResult(machine.apply(encodeKvOperation(toPut('key', 'value')))).revision,
      decodeLeaseResult(machine.apply(encodeMultiKeyOperation({ type: 'grantLease', ttlMs: 1000 })))
        .lease,
      'body' in opened ? decodeSessionId(opened.body) : 0,
    ]
  }
  return last
}

const floors = suite('numbers after a restore')

floors('they are above all that any earlier restore has issued', async () => {
  const restore = fc.record({
    backup: fc.nat(),
    pauseMs: fc.integer({ min: 1, max: 1e9 }),
    uses: fc.nat(4),
  })
  const property = fc.property(fc.array(restore, { maxLength: 12 }), (restores) => {
    const backups: History[] = [[null]]
    let issued = replay([null]).numbers
    let nowMs = START_MS
    for (const { backup, pauseMs, uses } of restores) {
      nowMs += pauseMs
      const restored = [...(backups[backup % backups.length] ?? []), nowMs, null]
      const { numbers, isAtFloor } = replay(restored)
      assert.ok(isAtFloor)
      assert.ok(
        numbers.every((number, at) => number > (issued[at] ?? 0)),
        `${numbers} after ${issued}`,
      )
      const used = [...restored, ...new Array<null>(uses).fill(null)]
      backups.push(restored, used)
      issued = replay(used).numbers
    }
  })
  await fc.assert(property, { seed: 25, numRuns: 30 })
})

floors('with a wrong clock they rise by the gap, and the caller is told', () => {
  const before: History = [null, START_MS, null]
  const { numbers } = replay(before)
  for (const clockMs of [0, START_MS - 1000, Date.UTC(2400, 0, 1)]) {
    assert.equal(replay([...before, clockMs, null]), {
      numbers: numbers.map((number) => number + REVISION_GAP + 1),
      isAtFloor: false,
    })
  }
  assert.is(replay([null, 60_000, null]).numbers[0], REVISION_GAP + 2, 'a clock of 1970')
})

floors('they depend on the date, not on the number of restores, and stay safe integers', () => {
  const daily = Array.from({ length: 10_000 }, (_, day) => START_MS + day * 86_400_000)
  assert.equal(replay([...daily, null]), replay([...daily.slice(-1), null]))
  assert.is(String(floorAt(Date.UTC(2051, 0, 1))).length, 15)
  assert.ok(floorAt(Date.UTC(2200, 0, 1)) <= FLOOR_MAX)
  const highest = FLOOR_MAX + 2999 * REVISION_GAP
  assert.ok(Number.isSafeInteger(highest) && !isSharedLease(highest))
})

floors.run()
