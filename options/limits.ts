/**
 * The limits and timeouts that no flag sets and that several files share. A limit that only one
 * component uses is defined in that component: TRANSPORT_LIMITS, GATEWAY_LIMITS, and the constants
 * of founding.ts and sessions.ts. This file holds only numbers and imports nothing.
 */

/** Sizes and times that protect the node. Only `snapshotEntries` can be overridden by a flag. */
export const LIMITS = {
  /**
   * The Raft core ticks at the heartbeat interval, clamped to these bounds. Ticks are the main cost
   * of an idle node, at 0.1 to 0.4 ms of CPU time per wake-up. A 100 ms tick leaves only ten values
   * for the random election timeout. That is enough, because the nodes tick at different moments
   * and so rarely campaign at once.
   */
  tickMsMin: 10,
  tickMsMax: 100,

  /**
   * The size limit of one group commit. From 1 MiB the cost of the fsync is negligible; beyond 4
   * MiB a slow disk would delay acknowledgements.
   */
  maxSaveBytes: 4 * 1024 * 1024,
  /**
   * The limit on the leader's uncommitted payload bytes. Beyond it writes fail with `overloaded`,
   * so that a hung disk cannot fill the heap.
   */
  unsavedBytesMax: 64 * 1024 * 1024,
  /**
   * The limit on the bytes of applied entries kept in memory. For a follower that needs older
   * entries, the leader reads them from its disk.
   */
  appliedBytesMax: 256 * 1024,

  /**
   * The size limit of one Append message, which is encrypted in one event-loop turn. At least one
   * entry is always sent, so that a large value gets through.
   */
  appendBytesMax: 256 * 1024,
  /**
   * The time budget for applying entries in one event-loop turn. Size does not predict cost: a
   * range delete has a few bytes, and a custom state machine may do anything. With 20 ms of other
   * work per turn, applying still gets half of the time.
   */
  applyMsMax: 20,
  /** The most entries applied in one event-loop turn, however quick they are. */
  applyCountMax: 4096,
  /**
   * The limit on unanswered Appends to one follower. 256 allow one Append per millisecond at a
   * round trip of 250 ms.
   */
  inflightAppendsMax: 256,
  /**
   * The bytes of unanswered Appends to one follower. This bounds the memory that a slow follower
   * costs the leader.
   */
  inflightBytesMax: 16 * 1024 * 1024,

  /** The timeout of a request when the client names none: long enough for several elections. */
  requestTimeoutMs: 10_000,
  /**
   * The limit on accepted but unanswered requests of all clients together. Further requests fail
   * with `overloaded`.
   */
  pendingRequestsMax: 20_000,
  pendingRequestBytesMax: 64 * 1024 * 1024,

  /**
   * The default of `--snapshot-entries`: a snapshot starts after this many applied entries. One
   * entry holds all writes of an event-loop turn.
   */
  snapshotEntries: 100_000,
  /**
   * `snapshotEntries` entries trigger a snapshot only if their bytes reach this share of the last
   * snapshot's size, so that the cost per write does not grow with the state. Four times as many
   * entries trigger one whatever their size.
   */
  snapshotLogShare: 0.5,
  /**
   * A snapshot also starts when the log's bytes reach this multiple of the state's size (thesis
   * 5.1.2), clamped to the two bounds below.
   */
  snapshotLogFactor: 8,
  snapshotLogBytes: 64 * 1024 * 1024,
  /**
   * Bounds the time of a restart, which reads the log into memory and applies it: a few seconds for
   * this many bytes.
   */
  snapshotLogBytesMax: 256 * 1024 * 1024,
  /**
   * Raises `snapshotLogBytesMax` to this multiple of the last snapshot's size, up to
   * `snapshotLargeLogBytesMax`. A snapshot of a large state is expensive, because it is written and
   * read back whole.
   */
  snapshotLargeLogFactor: 2,
  snapshotLargeLogBytesMax: 768 * 1024 * 1024,
  /**
   * How much of the log that a snapshot covers is kept anyway, so that a follower that was away
   * briefly (a second at full load) needs no snapshot.
   */
  snapshotTailEntries: 10_000,
  snapshotTailBytes: 16 * 1024 * 1024,
  /**
   * Compaction keeps the entries after the snapshot that a follower is fetching, as long as the
   * whole log is smaller than this.
   */
  snapshotPinnedBytesMax: 512 * 1024 * 1024,
  /**
   * The size of the chunk that a follower requests in one pull, which is a request for part of a
   * snapshot.
   */
  snapshotChunkBytes: 64 * 1024,
  /**
   * The limit on unanswered pulls. 32 saturate 100 Mbit/s at a 150 ms round trip, and bound what a
   * transfer adds to the leader's queues.
   */
  snapshotPullsMax: 32,
  /**
   * After this time without a chunk the pulls are sent again: a full queue may have dropped the
   * answers.
   */
  snapshotPullAgainMs: 2000,
  /**
   * After this time without a chunk, the follower stops the transfer and may fetch a snapshot from
   * another node.
   */
  snapshotPatienceMs: 10_000,
  /** Pause after a failed snapshot: a full disk stays full for a while. */
  snapshotRetryMs: 10_000,
  /** A snapshot file that is not pulled for this time is closed. */
  snapshotSendIdleMs: 30_000,
  /**
   * The sender keeps a snapshot file and the log after it until the receiving follower has caught
   * up, or has made no progress for this time.
   */
  snapshotHoldMs: 300_000,

  /**
   * How often the leader broadcasts its view of the members, which followers need for `status` and
   * readiness.
   */
  leaderViewMs: 1000,
  /**
   * The status shows the last 16 values of `stateHash`, taken at log indexes that are multiples of
   * 1,024.
   */
  hashEveryEntries: 1024,
  hashesKept: 16,
  /**
   * The deadline of a graceful shutdown. It leaves half a second for the process to exit, so that
   * it ends within 5 s of SIGTERM.
   */
  stopMsMax: 4500,
} as const
