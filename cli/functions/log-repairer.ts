/**
 * Runs `functions mend` when an app on this host finds a gap in the log of a database. The repair
 * runs in a child process, because SQLite would block the host's event loop until its lease
 * expires.
 */

import { execFile } from 'node:child_process'
import { onCluster, plain } from '../../base/pure/advice.ts'
import { ownCommand } from '../own-command.ts'

/**
 * The minimum pause between two repairs of one object. Each call of the object reports the gap
 * again, so a failing repair would otherwise be repeated constantly.
 */
const PAUSE_MS = 60_000

export function logRepairer(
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
