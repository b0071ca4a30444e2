/**
 * The time that a deadline must leave for looking up a host name. The system's resolver waits 5 s
 * for each name server that is off, and again for each search domain.
 */

export const NAME_SERVER_MS = 5000
export const LOOK_UP_MS_MAX = 6 * NAME_SERVER_MS

/** Whether connecting to this host may ask a name server. An IPv6 address may be in brackets. */
export function needsLookUp(host: string): boolean {
  return !/:|^[\d.]*$|^localhost$|\.invalid$/i.test(host)
}
