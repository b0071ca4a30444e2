/**
 * The sockets that `serve` inherits from the node that starts it (cli/node/serve-beside.ts): the
 * listener of the shared port, and perhaps one connection that the node has accepted there.
 */

/** The variable holds the number of sockets. Their descriptors follow that of the IPC channel. */
export const INHERITED_SOCKETS = 'RAFT_P2P_INHERITED_SOCKETS'
const FIRST_FD = 4

/** Returns the descriptors, and removes the variable, because child processes get no socket. */
export function takeInherited(): Record<'listener' | 'caller', number | undefined> {
  const length = Number(process.env[INHERITED_SOCKETS] ?? 0)
  delete process.env[INHERITED_SOCKETS]
  const [listener, caller] = Array.from({ length }, (_, at) => FIRST_FD + at)
  return { listener, caller }
}
