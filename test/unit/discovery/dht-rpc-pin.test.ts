/**
 * discovery/dht-nodes.ts overrides private parts of dht-rpc. They are the ones that it was written
 * for.
 */
import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { loadHyperDht } from '../../../discovery/dht-nodes.ts'
import { ROOT } from '../../support/process/harness.ts'

const require = createRequire(join(ROOT, 'package.json'))
const pin = suite('the pin of dht-rpc')

pin('package.json names the exact version that is installed', () => {
  const { dependencies } = require('./package.json')
  assert.is(dependencies['dht-rpc'], require('dht-rpc/package.json').version)
})

pin('the overridden methods, and the lines that use the private fields, are unchanged', () => {
  const { prototype } = require('dht-rpc')
  const uses = ['index.js', 'lib/query.js', 'lib/io.js']
    .flatMap((file) => readFileSync(require.resolve(`dht-rpc/${file}`), 'utf8').split('\n'))
    .filter((line) =>
      /_backgroundQuery|_filterNode|retries|bootstrapNodes|_onlyClosestNodes|firewalled|PING_NAT|RESPONSE_ID|const VERSION/.test(
        line,
      ),
    )
  const text = [prototype.query, prototype._backgroundQuery, prototype._request, ...uses].join('\n')
  assert.is(
    createHash('sha256').update(text).digest('hex').slice(0, 16),
    'a7c06c14e682935c',
    'dht-rpc has changed: check giveUpSoon, lookUpAt and the filter in dht-nodes.ts, and firewall-monitor.ts, then renew this hash',
  )
})

pin('hyperdht extends the pinned copy, also where it was given another', async () => {
  class Newer {}
  const HyperDht = require('hyperdht')
  Object.setPrototypeOf(HyperDht, Newer)
  Object.setPrototypeOf(HyperDht.prototype, Newer.prototype)
  const Loaded = await loadHyperDht()
  const node = new Loaded({ bootstrap: [], host: '127.0.0.1', port: [0, 0] })
  try {
    assert.instance(node, require('dht-rpc'))
    await node.bind()
    assert.is(node.address()?.host, '127.0.0.1')
  } finally {
    await node.destroy({ force: true })
  }
})

pin.run()
