/**
 * Hard limits of requests. No node can be configured to accept more, so a client can refuse a
 * larger request before it encodes or sends it. Pure.
 */

/**
 * The largest WebSocket message from a client. One message holds its requests of one event-loop
 * turn.
 */
export const MESSAGE_BYTES_MAX = 8 * 1024 * 1024
/**
 * The most requests in one message. A client's unanswered calls and its watches together stay far
 * below it.
 */
export const MESSAGE_REQUESTS_MAX = 16_384
/**
 * The most comparisons of a transaction, and the most steps in each branch: the default of
 * `--max-steps`, and its ceiling.
 */
export const STEPS_MAX = { default: 128, ceiling: 10_000 } as const
