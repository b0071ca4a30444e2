/** How much of the dropped history a node retains. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { EventBlock } from '../../../../node/state/kv/history/event-block.ts'
import { Retention } from '../../../../node/state/kv/history/retention.ts'

const MIB = 1024 * 1024

for (const historyMib of [16, 1]) {
  const historyBytes = historyMib * MIB
  const bytes = new Uint8Array((historyMib * MIB) / 16)

  /**
   * Each step adds blocks, which count as 1 MiB of the default history, and then waits. Returns the
   * most blocks that were retained.
   */
  const peakOf = (steps: (readonly [blocks: number, ms: number])[]) => {
    const retention = new Retention()
    let peak = 0
    for (const [blocks, ms] of steps) {
      for (let count = 0; count < blocks; count++) {
        retention.add(new EventBlock(bytes, 1))
        while (retention.takeSurplus(historyBytes) !== null);
        peak = Math.max(peak, retention.blocks.length)
      }
      retention.tick(ms, historyBytes)
    }
    return peak
  }

  test(`with a history of ${historyMib} MiB, steady and uneven writes are kept for a minute`, () => {
    assert.is(peakOf(Array(60).fill([2, 1000])), 120)
    assert.is(peakOf(Array(20).fill([6, 3000])), 120)
  })

  test(`with a history of ${historyMib} MiB, a flood after a pause takes little more`, () => {
    const flood = [500, 40_000] as const
    assert.equal([peakOf([flood]), peakOf([flood, flood])], [31, 38])
  })

  test(`with a history of ${historyMib} MiB, the limit grows only after a flood has ended`, () => {
    const flood = [[40, 30_000] as const, ...Array(100).fill([1, 100])]
    assert.is(peakOf(flood), 41)
    assert.ok(peakOf([...flood, ...Array(60).fill([2, 1000])]) >= 120)
  })
}

test.run()
