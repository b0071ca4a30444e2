/** `raft-p2p stop`: stops a node of this machine, which stays a member. */

import type { Text } from '../../base/pure/advice.ts'
import { callAdmin } from '../../client/admin/call.ts'
import { localNodes } from '../../client/locate/find-cluster.ts'
import type { NodeDirectory } from '../../directory/directory.ts'
import { isLocked } from '../../directory/lock.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { CommandError, type Run, report, switchFlag, UsageError } from '../command.ts'
import { openNode } from '../connect/with-client.ts'
import { chooseDirectory, nameOf } from '../data/local-data.ts'

export const ASK_MS_MAX = 3000
/**
 * How long `stop` waits for the node to end. The node hands over leadership, flushes and closes its
 * links, each step with its own timeout.
 */
const STOP_MS_MAX = 10_000
const POLL_MS = 25

/** Stops the node and waits until it has ended. Its data stays as it is. */
export const stop: Run = async (invocation) => {
  if (switchFlag(invocation, 'all') && invocation.args.length > 0) {
    throw new UsageError('stop takes a name or --all, but not both')
  }
  const nodes = switchFlag(invocation, 'all')
    ? (await localNodes(invocation)).filter((slot) => slot.live)
    : [await chooseDirectory(invocation, 'running node', (slot) => slot.live)]
  if (nodes.length === 0) {
    throw new CommandError('no-data', 'there is no running node on this machine')
  }
  await Promise.all(nodes.map(stopNode))
  const stopped = nodes.map((node) => node.path)
  return report(
    invocation,
    { stopped },
    stopped.map((path) => `stopped ${nameOf(path)}  (${path})`),
  )
}

/**
 * Stops the node by a request, not a signal: the pid in its directory may have been reused, or
 * belong to another container.
 */
export async function stopNode(node: NodeDirectory): Promise<void> {
  const client = await openNode(node, ASK_MS_MAX)
  try {
    await callAdmin(client, 'stop', {})
  } finally {
    client.close()
  }
  await waitUntilStopped(node, STOP_MS_MAX, `End it with: kill ${node.endpoint?.pid}`)
}

export async function waitUntilStopped(
  { path }: NodeDirectory,
  timeoutMs: number,
  hint: Text,
): Promise<void> {
  const endMs = performance.now() + timeoutMs
  while (await isLocked(nodeDisk, path)) {
    if (performance.now() > endMs) {
      const what = `the node of ${path} still runs after ${timeoutMs} ms`
      throw new CommandError('timeout', what, hint)
    }
    await new Promise((resolve) => setTimeout(resolve, POLL_MS))
  }
}
