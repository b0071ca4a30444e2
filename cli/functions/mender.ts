/**
 * Runs `functions mend` for a host whose instance has met a gap in a log. It gets a process of its
 * own, because SQLite would block the host for longer than its lease lasts.
 */

import { execFile } from 'node:child_process'
import { onCluster, plain } from '../../base/pure/advice.ts'
import { ownCommand } from '../own-command.ts'

/** Each call of the object meets the gap again, so a failure is repeated only this often. */
const PAUSE_MS = 60_000

export function menderOf(
  flags: readonly string[],
  log: (name: string, line: string) => void,
): (name: string, id: string) => void {
  const begun = new Set<string>()
  return (name, id) => {
    if (begun.has(name + id)) return
    begun.add(name + id)
    const [file, args] = ownCommand('functions', 'mend', name, id, '--yes', ...flags)
    execFile(file, args, (error, stdout, stderr) => {
      const hint = `The object does not open. Mend it with: ${plain(onCluster(`functions mend ${name} ${id}`))}`
      for (const line of `${stdout}${stderr}${error ? hint : ''}`.trim().split('\n'))
        log(name, line)
      setTimeout(() => begun.delete(name + id), PAUSE_MS).unref()
    })
  }
}
