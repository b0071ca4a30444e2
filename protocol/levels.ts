/**
 * The feature levels at which applying an entry changed (docs/internals/levels.md). A data
 * directory can still hold a log or a snapshot of any of them, so each branch on one of these
 * constants must stay. Nothing but the replay of stored data may depend on them.
 *
 * Three tables also give each of their rows and fields a level, and the replay ignores or refuses
 * what its level lacks: OPERATIONS in kv/operation-table.ts, USER_CHANGE in users.ts, and CHANGES
 * in node/state/catalog/changes.ts.
 */

/** Below it, the state of `defineMachine` is changed by immer's patches, with other hashes. */
export const TREE_LEVEL = 2
/** Below it, a put or a delete may change the key of a claim. */
export const CLAIMS_LEVEL = 2
/** Below it, no put has `ttlMs`. */
export const KEY_TTL_LEVEL = 2
/** Below it, a request of etcd's API is malformed. */
export const ETCD_LEVEL = 2

/** Below it, there is no catalog, and a snapshot ends after the keys and leases. */
export const OBJECTS_LEVEL = 3
/** Below it, there are no users, and a user's envelope is malformed. */
export const USERS_LEVEL = 3
/** Below it, a time entry reports no outage. */
export const OUTAGE_LEVEL = 3

/** Below it, a bucket's limits have no effect, and a new store ignores the members' capacities. */
export const LAYOUT_LEVEL = 4

/** Below it, every renewal of a lease is in the log, and a time entry carries none. */
export const UNLOGGED_LEVEL = 5
/**
 * Below it, the state had no limit from memory. Such data is loaded even if it seems too large,
 * because an estimate must not keep it from opening.
 */
export const MEMORY_LIMIT_LEVEL = 5

/** Below it, an append may make a value of at most 64 KiB. */
export const LONG_APPEND_LEVEL = 6
/** Below it, the note of a purge does not drop the history of changes. */
export const PURGE_LEVEL = 6

/** Below it, a wide range also deletes the keys of apps and volumes (own-keys.ts). */
export const OWN_KEYS_LEVEL = 8
/** Below it, the row of an object does not keep the fence of the write that has stored it. */
export const KEPT_FENCE_LEVEL = 8
