/**
 * The line that a Worker prints for an error that no caller can catch. workerd's own report looks
 * the same as for an error that leaves an RPC method.
 */
export const UNCAUGHT_LINE = 'raft-p2p uncaught error'

/**
 * The stack of an error that workerd calls uncaught, although it only leaves one of our methods.
 */
export const PASSED_ON_FRAME = '\n    at raft-p2p, which passes this error on'
