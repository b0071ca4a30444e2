/** What `serve` takes over from the node that starts it (cli/node/serve-beside.ts). */

export interface Handover {
  /**
   * The number of inherited sockets: the listener of the shared port, and perhaps one connection
   * that the node has accepted there.
   */
  readonly sockets: number
  /** Whether the node has seen the cluster without functions. */
  readonly wasEmpty: boolean
}

/** The variable holds a Handover as JSON. */
export const HANDOVER_ENV = 'RAFT_P2P_HANDOVER'
/** The descriptors of the sockets follow that of the IPC channel. */
const FIRST_FD = 4

/** It removes the variable, because child processes get no socket. */
export function takeHandover(): Record<'listener' | 'caller', number | undefined> &
  Pick<Handover, 'wasEmpty'> {
  const { sockets = 0, wasEmpty = false }: Partial<Handover> = JSON.parse(
    process.env[HANDOVER_ENV] ?? '{}',
  )
  delete process.env[HANDOVER_ENV]
  const [listener, caller] = Array.from({ length: sockets }, (_, at) => FIRST_FD + at)
  return { listener, caller, wasEmpty }
}
