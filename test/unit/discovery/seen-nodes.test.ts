/** A node is offered for hole punching exactly while its record says that it accepts that. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { decodeRecord } from '../../../discovery/dht-record.ts'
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

test('a new generation is offered once, although some DHT nodes return the old record', () => {
  let offers = 0
  const seen = new SeenNodes({ offer: () => offers++, withdraw: () => {} })
  for (const generation of [1, 2, 1, 2, 1]) {
    seen.note('a', decodeRecord([{ host: '0.0.0.0', port: 256 * generation + 1 }]))
  }
  assert.is(offers, 2)
})

test.run()
