/** The setting `access` (docs/operating/security.md), and the grants to call apps. Pure. */

/** With `open`, local programs of the node's OS user need no token. Nothing else depends on it. */
export const ACCESS_SETTINGS = ['strict', 'open'] as const
export type AccessSetting = (typeof ACCESS_SETTINGS)[number]

/** From this feature level on, a cluster that has not chosen a value is `strict`. */
export const STRICT_LEVEL = 8

/** What `open` allows. */
export const OPEN_ACCESS =
  "programs of the node's user, such as a reverse proxy or a tunnel, read and write without a token"

/**
 * A user that may read this prefix may call the app through `raft-p2p proxy`. No key is stored
 * there.
 */
export const CALLERS_PREFIX = 'functions/.callers/'

/** Returns the prefix whose readers may call this app. The app `*` stands for all apps. */
export function callerPrefixOf(app: string): string {
  return app === '*' ? CALLERS_PREFIX : `${CALLERS_PREFIX}${app}/`
}

export function needsCallGrant(app: string): string {
  return `this user needs a grant for the app: raft-p2p user grant USER --call ${app}`
}
