/**
 * The gateway's limits. They bound the memory and time that a client can cost: beyond one it is
 * refused, slowed or cut off.
 */

import { LIMITS } from '../../options/config.ts'
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from '../../protocol/protocol.ts'
import { MESSAGE_BYTES_MAX, STEPS_MAX } from '../../protocol/request-limits.ts'
import { LONG_READ_LIMITS } from './requests/long-reads.ts'
import { READ_LIMITS } from './requests/read-scheduler.ts'
import { OPENING_LIMITS } from './requests/session-openings.ts'

/** The number of bytes of a backup that are read, and sent in one answer, at a time. */
export const BACKUP_PART_BYTES = 256 * 1024

export const GATEWAY_LIMITS = {
  ...READ_LIMITS,
  ...LONG_READ_LIMITS,
  ...OPENING_LIMITS,
  keyBytesMax: KEY_BYTES_MAX,
  valueBytesMax: VALUE_BYTES_MAX,
  /**
   * The most comparisons of a transaction, and the most steps (operations) in each of its two
   * branches.
   */
  stepsMax: STEPS_MAX.default,
  /**
   * Clients at a time: WebSockets, and HTTP or gRPC connections with a request under way. Links to
   * peers do not count.
   */
  clientsMax: 10_000,
  /**
   * Connections beyond `clientsMax`: links to peers, and connections that have not authenticated
   * yet. When all slots are taken, a new connection evicts an unauthenticated or idle one
   * (connections.ts).
   */
  sparesMax: 1280,
  /**
   * The spare slots that clients with the admin role may use once `clientsMax` is reached. It is
   * capped at a quarter of `sparesMax`.
   */
  reservedMax: 32,
  /**
   * The timeout of a request whose client gives none, and the longest timeout that a client may
   * give.
   */
  requestTimeoutMs: LIMITS.requestTimeoutMs,
  requestTimeoutMsMax: 300_000,
  /**
   * The time limits for the head of a request and for the whole request. They stop clients that
   * send very slowly.
   */
  headerTimeoutMs: 10_000,
  bodyTimeoutMs: 60_000,
  /** An idle HTTP connection is kept that long for the next request. */
  keepAliveMs: 30_000,
  /**
   * Requests that one HTTP connection may send ahead of their answers; they run one after the
   * other.
   */
  pipelinedMax: 64,
  /**
   * After a response that precedes the end of the request, the rest of the body is discarded for
   * this long, so that the client can read the response.
   */
  lingerMs: 1000,
  listItemsMax: 10_000,
  listItemsDefault: 1000,
  /**
   * The size limit of a WebSocket message, in which a client batches its requests, and of an etcd
   * request.
   */
  frameBytesMax: MESSAGE_BYTES_MAX,
  /**
   * Unanswered requests of one WebSocket client or gRPC connection. It exceeds the writes and reads
   * that the client library keeps open.
   */
  inFlightMax: 4096,
  /**
   * Open reads and writes of all WebSocket and gRPC clients together. Beyond it, only clients below
   * an equal share get more (request-shares.ts). It is half of the node's hard limit on pending
   * requests.
   */
  sharedRequestsMax: LIMITS.pendingRequestsMax / 2,
  /** Open watches of one WebSocket client or gRPC connection. */
  watchesMax: 1000,
  /**
   * Bytes of answers that a WebSocket client has not read. Above half of this, the node stops
   * reading its requests (backpressure).
   */
  queueBytesMax: 16 * 1024 * 1024,
  /**
   * A client that reads nothing for that long while answers wait, or answers no ping, is cut off.
   */
  silenceMsMax: 30_000,
  /**
   * Unanswered writes over HTTP and the etcd API, of all clients together. Writes with an
   * idempotency key are not counted.
   */
  pendingWritesMax: 10_000,
  /** `close` waits no longer than this for answers to leave. */
  closeMsMax: 2000,
}

export type GatewayLimits = Readonly<Record<keyof typeof GATEWAY_LIMITS, number>>
