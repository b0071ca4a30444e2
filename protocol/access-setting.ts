/**
 * The setting `access` (docs/operating/security.md#strict-access), and the security gaps that each
 * of its values leaves open. Pure.
 */

/**
 * The value `certificates` closes only the gap of that name in GAPS. It is the first step of a
 * migration from an etcd with authentication.
 */
export const ACCESS_SETTINGS = ['open', 'certificates', 'strict'] as const
export type AccessSetting = (typeof ACCESS_SETTINGS)[number]

/** What `open` allows, and `strict` refuses. */
export const GAPS = {
  'local-programs':
    "programs of the node's user, such as a reverse proxy or a tunnel, read and write without a token",
  certificates: 'a client certificate that names no user reads and writes all keys',
  'built-in-apps': 'apps on the built-in engine read and write all keys',
  'app-keys': 'a write token can remove an app, or bring back an earlier version',
  'roaming-users': 'every roaming user can call every app',
} as const
export type Gap = keyof typeof GAPS

/**
 * A user that may read this prefix may call the app through `raft-p2p proxy`, even if the setting
 * is `strict`. No key is stored there.
 */
export const CALLERS_PREFIX = 'functions/.callers/'

/** Returns the prefix whose readers may call this app. The app `*` stands for all apps. */
export function callerPrefixOf(app: string): string {
  return app === '*' ? CALLERS_PREFIX : `${CALLERS_PREFIX}${app}/`
}

export function needsCallGrant(app: string): string {
  return `this user needs a grant for the app: raft-p2p user grant USER --call ${app}`
}
