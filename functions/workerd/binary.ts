/**
 * Finds workerd, an optional peer dependency. Its cluster mode and its stored data are
 * experimental, so only tested versions are used. docs/internals/workerd.md says how to change
 * them.
 */
import { readFileSync } from 'node:fs'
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

export function isLastReleaseWorkerd(): boolean {
  return installedWorkerd().version === LAST_RELEASE_WORKERD
}

function installedWorkerd(): { readonly default: string; readonly version: string } {
  try {
    const load = createRequire(import.meta.url)
    // The file is read each time, because npm may have replaced the executable since the start.
    const { version } = JSON.parse(readFileSync(load.resolve('workerd/package.json'), 'utf8'))
    return { default: load('workerd').default, version }
  } catch {
    // The package is missing, or has no executable for this platform.
    return { default: '', version: 'none' }
  }
}
