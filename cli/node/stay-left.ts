/**
 * `join --stay-left`, for a supervisor that restarts a process however it ended, as Docker's
 * `unless-stopped` does. After `leave` the process idles, and so does each later start under the
 * same host name. Otherwise it would come back as a new member. A node that was removed idles in
 * the same way, because each of its starts would fail.
 */
import { hostname } from 'node:os'
import { dirname, resolve } from 'node:path'
import { plainFields } from '../../base/pure/advice.ts'
import { dataRoot, hasLeft, listSlots, RETIRED_PREFIX } from '../../directory/directory.ts'
import { standingIn } from '../../directory/identity-file.ts'
import { revivalText } from '../../directory/launch-file.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import type { Log } from '../../options/log.ts'
import type { LocalNode } from '../../server/local-node.ts'
import { onEndingSignal } from '../signals.ts'

export function markIn(directory: string): string {
  return resolve(directory, RETIRED_PREFIX + encodeURIComponent(hostname()))
}

/**
 * Writes a marker file when the node stops after leaving its cluster, while it still holds the
 * directory's lock.
 */
export function markWhenLeft(node: LocalNode, log: Log): void {
  const { beforeStop, directory } = node
  node.beforeStop = () => {
    markIfOut(directory, log)
    return beforeStop()
  }
}

export function markIfOut(directory: string, log: Log): void {
  try {
    if (hasLeft(nodeDisk, directory) || standingIn(nodeDisk, directory) === 'removed')
      nodeDisk.replace(markIn(directory), new Uint8Array(0))
  } catch (error) {
    const reason = (error as Error).message
    log('warn', 'file.not-written', { name: 'the mark of --stay-left', reason })
  }
}

/** Lets a node start in this directory again. A container's mark has another host name. */
export function removeMarks(directory: string): void {
  for (const name of nodeDisk.list(directory))
    if (name.startsWith(RETIRED_PREFIX)) nodeDisk.remove(resolve(directory, name))
}

/**
 * If a marker file says that this host's node has left its cluster, waits for a signal and returns
 * true. `data` is the value of `--data`.
 */
export async function idleIfLeft(data: string | null, log: Log): Promise<boolean> {
  const directories = data === null ? await listSlots(nodeDisk, dataRoot()) : [{ path: data }]
  const mark = directories
    .map(({ path }) => markIn(path))
    .find((one) => nodeDisk.stat(one) !== null)
  if (mark === undefined) return false
  const directory = dirname(mark)
  const [detail, advice] =
    standingIn(nodeDisk, directory) === 'removed'
      ? ['this node idles', revivalText(nodeDisk, directory)]
      : [
          'this node has left its cluster',
          `to join again as a new member, remove ${mark} and restart`,
        ]
  log('warn', 'node.idle', plainFields({ detail, advice }))
  const keepAlive = setInterval(() => {}, 3_600_000)
  await new Promise((signalled) => onEndingSignal(signalled))
  clearInterval(keepAlive)
  return true
}
