/** The gateway's limits, each with its reason. A client that exceeds one gets an error, and the node keeps its memory. */

import { LIMITS } from '../../options/config.ts'
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from '../../protocol/protocol.ts'
import { MESSAGE_BYTES_MAX, STEPS_MAX } from '../../protocol/request-limits.ts'
import { READ_LIMITS } from './requests/read-scheduler.ts'
import { OPENING_LIMITS } from './requests/session-openings.ts'

/** What is read from the file of a backup at once, and the size of one answer. */
export const BACKUP_PART_BYTES = 256 * 1024

export const GATEWAY_LIMITS = {
  ...READ_LIMITS,
  ...OPENING_LIMITS,
  keyBytesMax: KEY_BYTES_MAX,
  valueBytesMax: VALUE_BYTES_MAX,
  /** Comparisons and steps of a transaction: all of them run in one turn of every member. */
  stepsMax: STEPS_MAX.default,
  /** Clients at a time: WebSockets, and HTTP connections with a request under way. Links to peers do not count. */
  clientsMax: 10_000,
  /**
   * Connections beyond `clientsMax`: links to peers, and newcomers that have still to prove themselves. When all are taken, a newcomer
   * takes the place of one that has proved nothing (connections.ts).
   */
  sparesMax: 1280,
  /** Of these, the places for clients with the admin role once `clientsMax` is reached. At most a quarter of `sparesMax` counts. */
  reservedMax: 32,
  /** What a request may wait when the client names no timeout, and the most it may name. */
  requestTimeoutMs: LIMITS.requestTimeoutMs,
  requestTimeoutMsMax: 300_000,
  /** Time for the head of a request, and for all of it: against connections that only trickle. */
  headerTimeoutMs: 10_000,
  bodyTimeoutMs: 60_000,
  /** An idle HTTP connection is kept that long for the next request. */
  keepAliveMs: 30_000,
  /** Requests that one HTTP connection may send ahead of their answers; they run one after the other. */
  pipelinedMax: 64,
  /** After an early answer the rest of a body is thrown away this long, so that the client can read the answer. */
  lingerMs: 1000,
  listItemsMax: 10_000,
  listItemsDefault: 1000,
  /** One WebSocket message of a client: all requests of one turn of its event loop. */
  frameBytesMax: MESSAGE_BYTES_MAX,
  /** Requests of one WebSocket client without an answer; above a client's session window and its reads. */
  inFlightMax: 4096,
  /** Open reads and writes of all WebSocket clients, beyond which each gets an equal share. A burst may still reach the node's limit. */
  sharedRequestsMax: LIMITS.pendingRequestsMax / 2,
  /** Of one WebSocket client, at a time. */
  watchesMax: 1000,
  /** Answers a WebSocket client has not read. Beyond half of it no more of its requests are read. */
  queueBytesMax: 16 * 1024 * 1024,
  /** A client that reads nothing for that long while answers wait, or answers no ping, is cut off. */
  silenceMsMax: 30_000,
  /** HTTP writes without an answer, all clients together. */
  pendingWritesMax: 10_000,
  /** `close` waits no longer than this for answers to leave. */
  closeMsMax: 2000,
}

export type GatewayLimits = Readonly<Record<keyof typeof GATEWAY_LIMITS, number>>
