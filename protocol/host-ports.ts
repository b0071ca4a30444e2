/**
 * What a node and the function host beside it (`raft-p2p serve`) agree on, for functions that run
 * on workerd.
 */

/** The admin operation that opens the ports, and answers with HostPorts. */
export const HOST_PORTS_OPERATION = 'functions.ports'
/**
 * A connection to the tunnel port begins with `SECRET MEMBER HOST:PORT`, padded with spaces to this
 * size.
 */
export const TUNNEL_HEAD_BYTES = 128

/** All ports are on 127.0.0.1. */
export interface HostPorts {
  readonly s3: number
  /** Serves the client protocol as a named user, to a WebSocket with the path `/SECRET/USER`. */
  readonly clients: number
  /** Connects to a loopback address of another member's machine, over the members' link. */
  readonly tunnels: number
  /** It changes with the admin token, and with each start of the node. */
  readonly secret: string
  /** A key that all members derive from the topic. */
  readonly sharedKey: string
  readonly electionMs: number
}
