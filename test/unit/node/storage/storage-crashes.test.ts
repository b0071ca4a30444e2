// long
/**
 * The process dies at every disk operation of the log, with and without a power cut, and the next
 * process at every operation of its recovery. Every acknowledged batch must survive, and nothing
 * else except the batch that was in flight.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { LogStorage, Save } from '../../../../node/storage/storage.ts'
import { dumpLog } from '../../../../node/storage/wal/dump.ts'
import { openWal } from '../../../../node/storage/wal/wal.ts'
import { Dice } from '../../../../node/testing/dice.ts'
import { SimDisk } from '../../../../node/testing/sim-disk.ts'
import { Timeline } from '../../../../node/testing/timeline.ts'
import {
  difference,
  EMPTY_LOG,
  type LogImage,
  lastOf,
  withBatch,
  withCompact,
} from '../../../support/storage/log-image.ts'
import {
  entries,
  hardState,
  SMALL_SEGMENT_BYTES,
  STORAGE_ID,
} from '../../../support/storage/storage.ts'

type Step = Partial<Save> | { readonly compact: number; readonly retires?: true }
type Death = 'killed' | 'powerCut'

/**
 * The script fills segments of two or three batches, overwrites entries in later terms, compacts in
 * between, and installs a snapshot.
 */
const SCRIPT: readonly Step[] = [
  { hardState: hardState(1, 0, 'n.s'), entries: entries(1, 2, 1, 700) },
  { entries: entries(3, 4, 1, 900) },
  { entries: entries(5, 6, 1, 900) },
  { hardState: hardState(2, 2, 'm.s'), entries: entries(4, 5, 2, 1200) },
  { entries: entries(6, 8, 2, 900) },
  { compact: 5 },
  { hardState: hardState(2, 7, 'm.s') },
  { entries: entries(9, 10, 2, 1500) },
  { compact: 8, retires: true },
  { entries: entries(10, 11, 3, 1500) },
  { base: { term: 5, index: 30 }, hardState: hardState(5, 30) },
  { entries: entries(31, 33, 5, 1000) },
  { base: { term: 6, index: 50 }, entries: entries(51, 52, 6, 900) },
  { hardState: hardState(7, 52, 'n.s'), entries: entries(53, 54, 7, 1700) },
  { compact: 53 },
  { entries: entries(55, 56, 7, 1900) },
]

/** One machine: its disk, its time, and what it has acknowledged. */
class Machine {
  readonly disk: SimDisk
  readonly #timeline = new Timeline()
  held: LogImage = EMPTY_LOG
  pending: Save | null = null
  /** The number of disk operations of the current process so far. */
  effects = 0
  died = false

  constructor(seed: number) {
    this.disk = new SimDisk(new Dice(seed))
  }

  /** Runs a process that dies at its `nth` disk operation, or never for 0. */
  process(nth: number, how: Death, run: () => void): void {
    let alive = true
    this.effects = 0
    this.died = false
    const disk = this.disk
    disk.attach({
      background: () => 100,
      immediate: () => 0,
      boundary: () => {
        if (alive && ++this.effects === nth) {
          alive = false
          this.died = true
          disk.detach(how)
        }
        return alive
      },
      later: (delayUs, later) => void this.#timeline.after(delayUs + 10, () => alive && later()),
    })
    try {
      run()
    } catch (error) {
      // A dead process may throw, because it has lost access to the disk.
      if (!this.died) throw error
    }
    this.#timeline.runUntil(this.#timeline.nowUs + 10_000_000)
    if (alive) disk.detach(how)
    alive = false
  }

  open(): LogStorage {
    return openWal({
      disk: this.disk,
      directory: '/d/wal',
      storageId: STORAGE_ID,
      segmentBytes: SMALL_SEGMENT_BYTES,
      create: this.held.entries.length === 0 && this.held.base.index === 0,
    })
  }

  /** Runs the script step by step, beginning at step `from`. */
  play(log: LogStorage, from: number): void {
    const step = SCRIPT[from]
    if (step === undefined || this.died) return
    if ('compact' in step) {
      if (step.retires) log.retire?.()
      log.compact(step.compact)
      this.held = withCompact(this.held, step.compact)
      return this.play(log, from + 1)
    }
    const batch: Save = { hardState: null, entries: [], ...step }
    this.pending = batch
    log.save(batch, (error) => {
      assert.is(error, null)
      this.held = withBatch(this.held, batch)
      this.pending = null
      this.play(log, from + 1)
    })
  }

  check(log: LogStorage, label: string): void {
    const kept = difference(this.held, log.recovered)
    const { pending } = this
    if (kept === null) return
    const more = pending === null ? kept : difference(withBatch(this.held, pending), log.recovered)
    assert.is(more, null, `${label}: ${kept}; with the batch under way: ${more}`)
    if (pending !== null) this.held = withBatch(this.held, pending)
    this.pending = null
  }
}

function effectsOfAll(): number {
  const machine = new Machine(1)
  machine.process(0, 'killed', () => machine.play(machine.open(), 0))
  assert.equal(lastOf(machine.held), { term: 7, index: 56 })
  return machine.effects
}

const crashes = suite('crashes of the log')

for (const how of ['killed', 'powerCut'] as const) {
  crashes(`at every effect: ${how}`, () => {
    const effects = effectsOfAll()
    assert.ok(effects > 60, `${effects} effects`)
    const found = { more: 0, compacted: 0, cut: 0 }
    for (let nth = 1; nth <= effects; nth++) {
      for (let seed = 1; seed <= 12; seed++) {
        const label = `seed ${seed}, effect ${nth}`
        const machine = new Machine(seed)
        machine.process(nth, how, () => machine.play(machine.open(), 0))
        assert.ok(machine.died, label)
        // Every other time the next process dies in its recovery, as often as there are effects in
        // it; the last one lives.
        for (let again = seed % 2 === 0 ? 8 : 1; ; again++) {
          let log: LogStorage | null = null
          machine.process(again < 8 ? again : 0, how, () => {
            log = machine.open()
          })
          if (machine.died) continue
          if (log === null) throw new Error('not opened')
          const { held } = machine
          const opened = log as LogStorage
          machine.check(opened, label)
          if (machine.held !== held) found.more++
          if (opened.recovered.base.index > held.base.index) found.compacted++
          if (opened.recovered.tornTailCut) found.cut++
          break
        }
        goesOn(machine, label)
      }
    }
    console.log(
      `${effects} effects: ${found.more} batches under way survived, ${found.cut} torn ones were cut`,
    )
    assert.ok(found.more > 0 && found.compacted > 0 && found.cut > 0, JSON.stringify(found))
  })
}

crashes('a killed process, and then the power goes at every effect of the next one', () => {
  const effects = effectsOfAll()
  for (let nth = 1; nth <= effects; nth++) {
    for (let seed = 1; seed <= 3; seed++) {
      for (let then = 1; ; then++) {
        const machine = new Machine(seed)
        const label = `seed ${seed}, effect ${nth}, then ${then}`
        machine.process(nth, 'killed', () => machine.play(machine.open(), 0))
        machine.process(then, 'powerCut', () => {
          const log = machine.open()
          if (machine.died) return
          machine.check(log, label)
          const { index } = lastOf(machine.held)
          const batch = { hardState: null, entries: entries(index + 1, index + 2, 9, 1900) }
          machine.pending = batch
          log.save(batch, (error) => {
            assert.is(error, null)
            machine.held = withBatch(machine.held, batch)
            machine.pending = null
          })
        })
        const isOver = !machine.died
        machine.process(0, 'killed', () => machine.check(machine.open(), `${label}, afterwards`))
        if (isOver) break
      }
    }
  }
})

/** Checks that the log still accepts batches, compacts, and can be reopened. */
function goesOn(machine: Machine, label: string): void {
  machine.process(0, 'powerCut', () => {
    const log = machine.open()
    const { index } = lastOf(machine.held)
    const batch = {
      hardState: hardState(9, index),
      entries: entries(index + 1, index + 3, 9, 1900),
    }
    log.save(batch, (error) => {
      assert.is(error, null)
      machine.held = withCompact(withBatch(machine.held, batch), index + 2)
      log.compact(index + 2)
    })
  })
  machine.process(0, 'killed', () => machine.check(machine.open(), `${label}, afterwards`))
  const damage = [...dumpLog(machine.disk, '/d/wal')].filter(({ type }) => type === 'damage')
  assert.equal(damage, [], label)
}

crashes.run()
