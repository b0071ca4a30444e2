/** How the key `once/KEY/run` holds the result of a function that `db.once` runs. Pure. */

export const RESULT_BYTES_MAX = 64 * 1024

/**
 * The key's media type tells the state of the run. `started`: the function has begun, and has no
 * result yet. `json` and `bytes`: it has finished, and the value is its result. An empty `json`
 * value means that it returned undefined.
 */
export const ONCE_TYPES = {
  started: '',
  json: 'application/json',
  bytes: 'application/octet-stream',
} as const
