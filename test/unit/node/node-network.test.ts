/** The alarm that a node makes of its flapping links. */

import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { plain } from '../../../base/pure/advice.ts'
import { NodeNetwork, type NodeNetworkParts } from '../../../node/local/node-network.ts'

function alarmAbout(isOftenAway: boolean): string | null {
  const network = new NodeNetwork({
    name: 'n1',
    flapping: () => [
      { nodeKey: 'k', name: 'n2', localAddress: 'fd77::1', remoteAddress: 'fd77::2' },
    ],
    status: () => ({ members: [{ nodeId: 'k', isOftenAway }] }),
    view: () => ({ seen: [] }),
    isMeshed: () => true,
  } as unknown as NodeNetworkParts)
  const shown: (string | null)[] = []
  network.tick()
  network.showAlarms({ show: (_, detail) => shown.push(detail && plain(detail)) })
  return shown[0] ?? null
}

test('it names the peer and a ping of the right size, unless the peer is often away', () => {
  assert.match(`${alarmAbout(false)}`, /n1 to n2 .* -s 1452 fd77::2`/)
  assert.is(alarmAbout(true), null)
})

test.run()
