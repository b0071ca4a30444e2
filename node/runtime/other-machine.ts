/** A node must run the state machine that the settings of its cluster name. */
import type { ConfigurationRecord } from '../raft/types.ts'

/**
 * Returns an error message if the cluster runs another state machine, so that applying its log
 * would diverge. Returns null otherwise.
 */
export function otherMachineIn(
  record: ConfigurationRecord | null,
  own: string | null = null,
): string | null {
  const theirs = record?.settings.machine ?? null
  return record === null || theirs === own ? null : anotherMachine(theirs, own)
}

function anotherMachine(theirs: unknown, own: string | null): string {
  const [cluster, node] = [theirs, own].map((name) =>
    name === null ? 'the key-value store' : `the state machine "${name}"`,
  )
  return (
    `The cluster runs ${cluster}, and this node ${node}. ` +
    'Start it with the same one: --machine FILE, --machine-exec CMD, or `machine` of createNode.'
  )
}
