/**
 * The limits and timeouts that no flag sets and that more than one file or the runtime needs. Those of one part alone stand with
 * it: TRANSPORT_LIMITS, GATEWAY_LIMITS, the constants of founding.ts and sessions.ts. Numbers only: this file imports nothing.
 */

/** What never comes from a flag: sizes and times that protect the node, each with its reason. */
export const LIMITS = {
  /**
   * The core's clock ticks once a heartbeat, within these bounds. An idle wake-up costs 0.1 to 0.4 ms of processor time, so that
   * ticks are what an idle node pays for. Ten election timeouts to draw from are enough: the nodes' clocks tick at
   * different moments, which keeps two of them from campaigning at once.
   */
  tickMsMin: 10,
  tickMsMax: 100,

  /** One group commit: at 1 MiB the fsync is noise, beyond 4 MiB a slow disk would hold up acknowledgements. */
  maxSaveBytes: 4 * 1024 * 1024,
  /** Proposed but not yet durable. Beyond it writes answer `overloaded`, so that a hung disk cannot fill the heap. */
  unsavedBytesMax: 64 * 1024 * 1024,
  /** Applied entries that stay in memory. A follower that is further behind gets its entries from the disk. */
  appliedBytesMax: 256 * 1024,

  /** One Append message; at least one entry is always sent, so that a large value passes. */
  appendBytesMax: 1024 * 1024,
  /**
   * A turn starts no further entry after this time. Only the clock knows what an entry costs: a range delete has a few bytes, and a command
   * of a user's machine may do anything. A loop with 20 ms of other work in each turn still has half of its time for applying.
   */
  applyMsMax: 20,
  /** Entries applied before other work has its turn, however quick they are. */
  applyCountMax: 4096,
  /** Unanswered Appends to one follower: a window of 256 covers 1 ms batches over a 250 ms WAN. */
  inflightAppendsMax: 256,
  /** ... and their bytes, the bound on what one slow follower costs the leader. */
  inflightBytesMax: 16 * 1024 * 1024,

  /** The timeout of a request when the client names none: long enough for several elections. */
  requestTimeoutMs: 10_000,
  /** Requests accepted and not yet answered, all clients together. Beyond it `overloaded`. */
  pendingRequestsMax: 20_000,
  pendingRequestBytesMax: 64 * 1024 * 1024,

  /** Entries applied since the last snapshot that start the next one. Each holds all writes of a turn. A flag sets it. */
  snapshotEntries: 100_000,
  /** But they must also have this part of the last snapshot's bytes, so that a write does not get dearer as the state grows. */
  snapshotLogShare: 0.5,
  /** Fewer entries start one when they have this many times the bytes of the state (thesis 5.1.2), within the two bounds below. */
  snapshotLogFactor: 8,
  snapshotLogBytes: 64 * 1024 * 1024,
  /** A restart reads the log into memory and applies it: a few seconds for this many bytes. */
  snapshotLogBytesMax: 256 * 1024 * 1024,
  /** Beyond that, the log may have this many times the bytes of the last snapshot, up to the bound: a snapshot is written and read back whole. */
  snapshotLargeLogFactor: 2,
  snapshotLargeLogBytesMax: 768 * 1024 * 1024,
  /** Newest entries that stay in the log after a snapshot covers them: a follower that was briefly away, a second under full load, needs no snapshot. */
  snapshotTailEntries: 10_000,
  snapshotTailBytes: 16 * 1024 * 1024,
  /** The log is kept for a follower that catches up from a snapshot, as long as the whole log is smaller than this. */
  snapshotPinnedBytesMax: 512 * 1024 * 1024,
  /** What one pull asks for. */
  snapshotChunkBytes: 64 * 1024,
  /** Unanswered pulls: 32 fill 100 Mbit/s at 150 ms, and are all that the transfer ever adds to a leader's queues. */
  snapshotPullsMax: 32,
  /** After this time without a chunk the pulls are sent again: a full queue may have dropped the answers. */
  snapshotPullAgainMs: 2000,
  /** Without a chunk for this time, the follower may take the snapshot of another node. */
  snapshotPatienceMs: 10_000,
  /** Pause after a failed snapshot: a full disk stays full for a while. */
  snapshotRetryMs: 10_000,
  /** A file that is not pulled for this time is closed. */
  snapshotSendIdleMs: 30_000,
  /** File and log are kept for a follower that has begun a snapshot, until it has caught up or made no progress for this time. */
  snapshotHoldMs: 300_000,

  /** The leader tells its view of the members this often, for `status` and readiness on followers. */
  leaderViewMs: 1000,
  /** The status shows the last 16 values of `stateHash`, taken at log indexes that are multiples of 1,024. */
  hashEveryEntries: 1024,
  hashesKept: 16,
  /** After SIGTERM the process ends within 5 s. Half a second of that is for the process itself. */
  stopMsMax: 4500,
} as const
