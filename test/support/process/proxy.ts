/** Runs `raft-p2p proxy` as on a laptop, which has none of the nodes' files. */
import type { ProxyService } from '../../../protocol/proxy.ts'
import {
  DEADLINE_MS,
  eventually,
  Running,
  type RuntimeName,
  runtimeCommand,
  temporaryDirectory,
} from './harness.ts'

export type ProxyUrls = Readonly<Record<ProxyService, string>>

const FREE_PORTS = ['--api-port=0', '--s3-port=0', '--apps-port=0']

export async function startProxy(
  flags: readonly string[],
  { runtime = 'node' as RuntimeName, prefix = [] as readonly string[] } = {},
) {
  const running = new Running({
    command: [
      ...prefix,
      ...runtimeCommand(runtime),
      'proxy',
      '--json',
      '--timeout=60s',
      ...FREE_PORTS,
      ...flags,
    ],
    env: { RAFT_P2P_DATA_ROOT: temporaryDirectory() },
  })
  await nodeInUse(running)
  await eventually('its addresses', () => running.stdout.endsWith('}\n'))
  return { running, ...(JSON.parse(running.stdout) as ProxyUrls) }
}

/** Waits until the proxy uses a ready node other than `lost`, and returns its name. */
export function nodeInUse(proxy: Running, lost = ''): Promise<string> {
  return eventually(
    () => `a node in use\n${proxy.tail()}`,
    () => {
      if (proxy.exit !== null) throw new Error(proxy.tail())
      const name = /using the node (\S+)\n$/.exec(proxy.stderr)?.[1]
      return name !== lost && name
    },
    3 * DEADLINE_MS,
  )
}
