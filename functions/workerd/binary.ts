/**
 * Finds workerd, an optional peer dependency. Its cluster mode and its stored data are
 * experimental, so only the pinned version is used. docs/internals/workerd.md says what a later one
 * needs.
 */
import { createRequire } from 'node:module'
import { ARCHIVE_ROOT } from '../../base/archive-root.ts'

export const WORKERD_VERSION = '1.20261211.1'
/** The compatibility date of a project that names none, or a later one. */
export const WORKERD_DATE = '2026-12-11'

const INSTALL =
  ARCHIVE_ROOT !== null
    ? 'The archive of raft-p2p includes it: install that again, and restart the node'
    : `Install it beside raft-p2p: npm install workerd@${WORKERD_VERSION}, with -g if raft-p2p is global. Then restart the node`

/** Returns the path of the executable, or an error that says how to install it. */
export function findWorkerd(): string | Error {
  let found = 'none'
  try {
    const { default: path, version } = createRequire(import.meta.url)('workerd')
    if (version === WORKERD_VERSION) return path
    found = version
  } catch {
    // The package is missing, or has no executable for this platform.
  }
  return new Error(
    `the function needs workerd ${WORKERD_VERSION}, but this machine has ${found}. ${INSTALL}`,
  )
}
