/** Which ends of a link count as flaps, and for how long. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Flaps } from '../../../../node/transport/links/flaps.ts'
import type { Hello } from '../../../../node/transport/links/hello.ts'
import type { Carrier } from '../../../../protocol/carriers.ts'

/** Lets a link fall again and again. Returns whether it is listed `laterMs` after its return. */
function isListed({
  falls = 3,
  livesMs = 6000,
  awayMs = 100,
  unansweredMs = 2000,
  restarts = false,
  carriers = ['direct'] as Carrier[],
  laterMs = 0,
}): boolean {
  const flaps = new Flaps()
  const linkOf = (at: number) => ({
    hello: { nodeKey: 'k', name: 'n2', bootId: restarts ? `${at}` : '' } as Hello,
    carrier: carriers[at % carriers.length] as Carrier,
    ...{ upMs: at * (livesMs + awayMs), rttMs: 1, unansweredMs },
  })
  for (let at = 0; at < falls; at++) {
    flaps.down(linkOf(at), {}, linkOf(at).upMs + livesMs)
    // Both ends dial.
    flaps.up(linkOf(at + 1))
    flaps.up(linkOf(at + 1))
  }
  return flaps.list(linkOf(falls).upMs + laterMs).length > 0
}

test('a link flaps if it stalls three times, and returns with the next dial', () => {
  assert.ok(isListed({}))
  assert.ok(isListed({ livesMs: 3000, awayMs: 3000 }))
  assert.ok(isListed({ carriers: ['punched'], awayMs: 2000 }))
})

test('outages, sleep, restarts, a proxy that closes links and other carriers are no flaps', () => {
  assert.not(isListed({ falls: 2 }))
  assert.not(isListed({ awayMs: 2000 }))
  assert.not(isListed({ livesMs: 3_600_000 }))
  assert.not(isListed({ restarts: true }))
  assert.not(isListed({ unansweredMs: 0 }))
  assert.not(isListed({ carriers: ['direct', 'punched'] }))
  assert.not(isListed({ carriers: ['relayed'] }))
})

test('it ends after a calm that is longer than the time between its flaps', () => {
  assert.not(isListed({ laterMs: 20_000 }))
  assert.ok(isListed({ livesMs: 60_000, laterMs: 100_000 }))
  assert.not(isListed({ livesMs: 60_000, laterMs: 130_000 }))
})

test.run()
