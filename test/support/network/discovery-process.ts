/**
 * One process that runs one discovery, on any runtime: told by its first argument what to run, it
 * prints each event as a line of JSON on stderr and obeys words on stdin. It never calls
 * process.exit: ending by itself is what is tested.
 */
import { type CombinedDiscovery, createDiscovery, discover } from '../../../discovery/all.ts'
import { DhtDiscovery } from '../../../discovery/dht.ts'
import type { Discovery, DiscoveryEvents } from '../../../discovery/discovery.ts'
import { LanDiscovery } from '../../../discovery/lan.ts'
import { LocalDiscovery } from '../../../discovery/local.ts'
import { createSeedsDiscovery } from '../../../discovery/seeds.ts'
import { announcementOf, type Kind, type Orders } from './discovery-orders.ts'

function print(event: string, fields: object = {}): void {
  console.error(JSON.stringify({ event, ...fields }))
}

function make(what: Exclude<Kind, { kind: 'all' }>): Discovery {
  switch (what.kind) {
    case 'dht':
      return new DhtDiscovery({
        ...what.options,
        onAddress: (address) => print('address', { ...address }),
      })
    case 'lan':
      return new LanDiscovery({
        onDhtNode: (host, port) => print('dht-node', { host, port }),
        dhtAddress: () => what.dht,
      })
    case 'local':
      return new LocalDiscovery({
        directory: what.directory,
        onDhtNode: (host, port) => print('dht-node', { host, port }),
        dhtAddress: () => what.dht,
      })
    case 'seeds':
      return createSeedsDiscovery(what.urls)
  }
}

const orders = JSON.parse(process.argv[2] ?? '') as Orders

const { what } = orders
const discovery: CombinedDiscovery =
  what.kind === 'all' ? discover(what.options) : createDiscovery([make(what)])
const events: DiscoveryEvents = {
  hint: (hint) => print('hint', hint),
  swept: () => print('swept', {}),
  warning: (code, detail) => print('warning', { code, detail }),
}
const words: Record<string, () => unknown> = {
  announce: () => discovery.announce(announcementOf(orders), events),
  quiet: () => discovery.eager(false),
  eager: () => discovery.eager(true),
  async close() {
    process.stdin.destroy()
    const startMs = Date.now()
    await Promise.all([discovery.close(), discovery.close()])
    await discovery.close()
    print('closed', { ms: Date.now() - startMs })
  },
}
process.stdin.setEncoding('utf8')
process.stdin.on('data', (text: string) => {
  for (const word of text.split('\n')) words[word]?.()
})
print('started')
