/** A node is offered for hole punching exactly while its record says that it accepts that. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SeenNodes } from '../../../discovery/seen-nodes.ts'

test('a node that restarts without hole punching is withdrawn', () => {
  const events: string[] = []
  const seen = new SeenNodes({
    offer: (key) => events.push(`offer ${key}`),
    withdraw: (key) => events.push(`withdraw ${key}`),
  })
  for (const punches of [true, true, false, false, true]) {
    seen.note('a', { punches, nat: { address: null } } as never)
  }
  assert.equal(events, ['offer a', 'withdraw a', 'offer a'])
})

test.run()
