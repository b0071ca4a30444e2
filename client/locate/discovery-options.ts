/** Maps the options of a node or a command to those of discovery. */
import { dataRoot } from '../../directory/directory.ts'
import type { DiscoverOptions } from '../../discovery/all.ts'
import type { NodeOptions } from '../../options/config.ts'

export function discoveryOptions(options: NodeOptions, discoveryKey: string): DiscoverOptions {
  return {
    dht: options.dht,
    bootstrap: options.bootstrap.map(({ host, port }) => `${host}:${port}`),
    dhtPort: options.dhtPort,
    lan: options.lan,
    local: options.local ? `${dataRoot()}/raft-p2p/${discoveryKey.slice(0, 16)}` : null,
    seeds: [...options.peers],
  }
}
