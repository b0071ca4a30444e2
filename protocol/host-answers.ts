/** What a node answers to the function host beside it. Types only. */

/** The node's ports and secrets for the host. All ports are on 127.0.0.1. */
export interface HostPorts {
  readonly s3: number
  /** Whether that port stores workerd's index of alarms (alarm-index.ts). 0.7.0 does not. */
  readonly storesAlarmIndex?: true
  /** Serves the client protocol as a named user, to a WebSocket with the path `/SECRET/USER`. */
  readonly clients: number
  /** Connects to a loopback address of another member's machine, over the members' link. */
  readonly tunnels: number
  /**
   * The secret with which the host opens connections to these ports. It changes with the admin
   * token, and with each start of the node.
   */
  readonly secret: string
  /** A key that all members derive from the topic. */
  readonly sharedKey: string
  readonly electionMs: number
  /** The secret for `loopbackKeysOf`. */
  readonly bucketSecret: string
  /** The folder in the node's data directory that is meant for working files. */
  readonly folder: string
  /** The members that are too far away for a LAN. */
  readonly distances: readonly (readonly [member: number, rttMs: number])[]
}

/** The admin tokens with which the records of functions were signed before the present one. */
export interface EarlierTokens {
  /**
   * Signatures by these tokens are still valid, because the nodes have not re-signed the records
   * yet.
   */
  readonly trusted: readonly string[]
  /**
   * These tokens still decrypt a record's secrets, but the code of a record that they signed must
   * not run.
   */
  readonly retired: readonly string[]
}
