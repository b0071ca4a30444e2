/**
 * The limits and timeouts that no flag sets and that several files share. Those of a single component are defined there: TRANSPORT_LIMITS,
 * GATEWAY_LIMITS, and the constants of founding.ts and sessions.ts. This file holds only numbers and imports nothing.
 */

/** Sizes and times that protect the node. Only `snapshotEntries` can be overridden by a flag. */
export const LIMITS = {
  /**
   * The Raft core ticks once per heartbeat, within these bounds. Ticks are the main cost of an idle node, at 0.1 to 0.4 ms of CPU time per
   * wake-up. A 100 ms tick leaves only ten values for the random election timeout. That is enough, because the nodes tick at different moments
   * and so rarely campaign at once.
   */
  tickMsMin: 10,
  tickMsMax: 100,

  /** The size limit of one group commit. From 1 MiB the cost of the fsync is negligible; beyond 4 MiB a slow disk would delay acknowledgements. */
  maxSaveBytes: 4 * 1024 * 1024,
  /** The limit on bytes that are proposed but not yet durable. Beyond it writes fail with `overloaded`, so that a hung disk cannot fill the heap. */
  unsavedBytesMax: 64 * 1024 * 1024,
  /** The bytes of applied entries that stay in memory. A follower that is further behind gets its entries from the disk. */
  appliedBytesMax: 256 * 1024,

  /** The size limit of one Append message. At least one entry is always sent, so that a large value gets through. */
  appendBytesMax: 1024 * 1024,
  /**
   * The time budget for applying entries in one event-loop turn. Size does not predict cost: a range delete has a few bytes, and a custom state
   * machine may do anything. With 20 ms of other work per turn, applying still gets half of the time.
   */
  applyMsMax: 20,
  /** The most entries applied in one event-loop turn, however quick they are. */
  applyCountMax: 4096,
  /** Unanswered Appends to one follower: a window of 256 covers 1 ms batches over a 250 ms WAN. */
  inflightAppendsMax: 256,
  /** The bytes of unanswered Appends to one follower. This bounds the memory that a slow follower costs the leader. */
  inflightBytesMax: 16 * 1024 * 1024,

  /** The timeout of a request when the client names none: long enough for several elections. */
  requestTimeoutMs: 10_000,
  /** The limit on accepted but unanswered requests of all clients together. Further requests fail with `overloaded`. */
  pendingRequestsMax: 20_000,
  pendingRequestBytesMax: 64 * 1024 * 1024,

  /** The default of `--snapshot-entries`: a snapshot starts after this many applied entries. One entry holds all writes of an event-loop turn. */
  snapshotEntries: 100_000,
  /**
   * `snapshotEntries` entries trigger a snapshot only if their bytes reach this share of the last snapshot's size, so that the cost per write does
   * not grow with the state. Four times as many entries trigger one whatever their size.
   */
  snapshotLogShare: 0.5,
  /** A snapshot also starts when the log's bytes reach this multiple of the state's size (thesis 5.1.2), clamped to the two bounds below. */
  snapshotLogFactor: 8,
  snapshotLogBytes: 64 * 1024 * 1024,
  /** A restart reads the log into memory and applies it: a few seconds for this many bytes. */
  snapshotLogBytesMax: 256 * 1024 * 1024,
  /**
   * For a large state, the log may grow to this multiple of the last snapshot's size, up to the bound below, because a snapshot is written and
   * read back whole.
   */
  snapshotLargeLogFactor: 2,
  snapshotLargeLogBytesMax: 768 * 1024 * 1024,
  /** How much of the log that a snapshot covers is kept anyway, so that a follower that was away briefly (a second at full load) needs no snapshot. */
  snapshotTailEntries: 10_000,
  snapshotTailBytes: 16 * 1024 * 1024,
  /** The log is kept for a follower that catches up from a snapshot, as long as the whole log is smaller than this. */
  snapshotPinnedBytesMax: 512 * 1024 * 1024,
  /** The size of the chunk that a follower requests in one pull, which is a request for part of a snapshot. */
  snapshotChunkBytes: 64 * 1024,
  /** The limit on unanswered pulls. 32 saturate 100 Mbit/s at a 150 ms round trip, and bound what a transfer adds to the leader's queues. */
  snapshotPullsMax: 32,
  /** After this time without a chunk the pulls are sent again: a full queue may have dropped the answers. */
  snapshotPullAgainMs: 2000,
  /** Without a chunk for this time, the follower may take the snapshot of another node. */
  snapshotPatienceMs: 10_000,
  /** Pause after a failed snapshot: a full disk stays full for a while. */
  snapshotRetryMs: 10_000,
  /** A snapshot file that is not pulled for this time is closed. */
  snapshotSendIdleMs: 30_000,
  /** The snapshot file and the log are kept for a follower that is installing it, until it has caught up or made no progress for this time. */
  snapshotHoldMs: 300_000,

  /** How often the leader broadcasts its view of the members, which followers need for `status` and readiness. */
  leaderViewMs: 1000,
  /** The status shows the last 16 values of `stateHash`, taken at log indexes that are multiples of 1,024. */
  hashEveryEntries: 1024,
  hashesKept: 16,
  /** After SIGTERM the process ends within 5 s. Half a second of that is for the process itself. */
  stopMsMax: 4500,
} as const
