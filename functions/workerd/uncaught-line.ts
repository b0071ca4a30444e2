/**
 * The line that a Worker prints for an error that no caller can catch. workerd's own report looks
 * the same as for an error that leaves an RPC method.
 */
export const UNCAUGHT_LINE = 'raft-p2p uncaught error'
