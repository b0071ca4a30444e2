/** What Linux can imitate of macOS: there is no /proc, and a full backlog refuses connections. */
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { ROOT } from '../../support/process/harness.ts'

/** Put before a command. It keeps the process id. */
export const WITHOUT_PROC = [
  ...['unshare', '--mount', 'sh', '-c'],
  ...['mount -t tmpfs none /proc && exec "$@"', 'sh'],
]

export const MACOS_ERRORS = {
  NODE_OPTIONS: `--require ${join(ROOT, 'test/fixtures/macos-errors.cjs')}`,
}

/** Prints the reason to skip when it is false. */
export function mayHideProc(): boolean {
  const [file = '', ...args] = WITHOUT_PROC
  if (spawnSync(file, [...args, 'true']).status === 0) return true
  console.log('SKIP tmpfs mount: not permitted here')
  return false
}
