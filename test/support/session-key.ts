/**
 * The key of the sessions that tests open. `OTHER_KEY` is that of a client which guesses their ids.
 */
export const SESSION_KEY = Uint8Array.from({ length: 16 }, (_, at) => at + 1)
export const OTHER_KEY = SESSION_KEY.toReversed()
