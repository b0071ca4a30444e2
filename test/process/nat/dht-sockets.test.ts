/** The sockets that dht-rpc and HyperDHT get from this project do what those libraries expect. */
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { sourceCommand } from '../../support/network/discovery-orders.ts'
import { cleanUp, ROOT, Running } from '../../support/process/harness.ts'

const PROGRAM = join(ROOT, 'test/support/network/dht-sockets.ts')

test.after(cleanUp)

for (const runtime of ['node', 'bun', 'deno'] as const)
  test(`${runtime}: the firewall probe ignores requests, and HyperDHT offers a local address`, async () => {
    const running = new Running({ command: sourceCommand(runtime, PROGRAM) })
    assert.is((await running.ended()).code, 0, running.tail())
    assert.equal(JSON.parse(running.stdout), {
      offered: [{ host: '127.0.0.1', port: 1 }],
      // An answer would open a firewall to its receiver, and so spoil the probe.
      probe: { hasPassed: true, answers: 0 },
    })
  })

test.run()
