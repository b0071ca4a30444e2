/** What `serve` takes over from the node that starts it (cli/node/serve-beside.ts). */

export interface Handover {
  /**
   * The number of inherited sockets: the listener of the shared port, and perhaps one connection
   * that the node has accepted there.
   */
  readonly sockets: number
  /** Whether the node has seen the cluster while no app was deployed. */
  readonly wasEmpty: boolean
}

/** The environment variable that holds a Handover as JSON. */
export const HANDOVER_ENV = 'RAFT_P2P_HANDOVER'
/** The first descriptor of an inherited socket. Descriptor 3 is the IPC channel. */
const FIRST_FD = 4

/**
 * Reads the handover, and deletes its variable from the environment, because child processes do not
 * inherit the sockets.
 */
export function takeHandover(): Record<'listener' | 'caller', number | undefined> &
  Pick<Handover, 'wasEmpty'> {
  const { sockets = 0, wasEmpty = false }: Partial<Handover> = JSON.parse(
    process.env[HANDOVER_ENV] ?? '{}',
  )
  delete process.env[HANDOVER_ENV]
  const [listener, caller] = Array.from({ length: sockets }, (_, at) => FIRST_FD + at)
  return { listener, caller, wasEmpty }
}
