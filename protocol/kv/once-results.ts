/** How the key `once/KEY/run` holds the result of a function that `db.once` runs. Pure. */

export const RESULT_BYTES_MAX = 64 * 1024

/** The media types of the key. `started`: the function has begun, and has no result yet. With `json` an empty value stands for no result. */
export const ONCE_TYPES = {
  started: '',
  json: 'application/json',
  bytes: 'application/octet-stream',
} as const
