/**
 * Finds workerd, an optional peer dependency. Its cluster mode and its stored data are
 * experimental, so only tested versions are used. docs/internals/workerd.md says how to change
 * them.
 */
import { createRequire } from 'node:module'
import { ARCHIVE_ROOT } from '../../base/archive-root.ts'

export const WORKERD_VERSION = '1.20270101.1'
/** A machine that has installed workerd separately still has this version after an upgrade. */
export const LAST_RELEASE_WORKERD = '1.20261211.1'
/**
 * The compatibility date of a project that names none, or a later one. Both versions must know it.
 */
export const WORKERD_DATE = '2026-12-11'

const INSTALL =
  ARCHIVE_ROOT !== null
    ? 'The archive of raft-p2p includes it: install that again, and restart the node'
    : `Install it beside raft-p2p: npm install workerd@${WORKERD_VERSION}, with -g if raft-p2p is global. Then restart the node`

/** Returns the path of the executable, or an error that says how to install it. */
export function findWorkerd(): string | Error {
  const { default: path, version: found } = installedWorkerd()
  if ([WORKERD_VERSION, LAST_RELEASE_WORKERD].includes(found)) return path
  return new Error(
    `the function needs workerd ${WORKERD_VERSION}, but this machine has ${found}. ${INSTALL}`,
  )
}

/** Whether the installed workerd reads and writes files of alarms (protocol/alarm-index.ts). */
export function usesAlarmFiles(): boolean {
  return installedWorkerd().version === LAST_RELEASE_WORKERD
}

function installedWorkerd(): { readonly default: string; readonly version: string } {
  try {
    return createRequire(import.meta.url)('workerd')
  } catch {
    // The package is missing, or has no executable for this platform.
    return { default: '', version: 'none' }
  }
}
