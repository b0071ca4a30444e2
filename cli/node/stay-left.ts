/**
 * `join --stay-left`, for a supervisor that restarts a process however it ended, as Docker's
 * `unless-stopped` does. After `leave` the process idles, and so does each later start under the
 * same host name. Otherwise it would come back as a new member. A node that was removed idles
 * too, because each of its starts would fail.
 */

import { hostname } from 'node:os'
import { dirname, resolve } from 'node:path'
import { advice, locally, plainFields, type Text } from '../../base/pure/advice.ts'
import { dataRoot, hasLeft, listSlots, RETIRED_PREFIX } from '../../directory/directory.ts'
import { standingIn } from '../../directory/identity-file.ts'
import { revivalText } from '../../directory/launch-file.ts'
import { isLocked } from '../../directory/lock.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { eraseSecrets } from '../../node/local/erase-secrets.ts'
import type { Log } from '../../options/log.ts'
import type { LocalNode } from '../../server/local-node.ts'
import type { Io } from '../command.ts'
import { onEndingSignal } from '../signals.ts'
import { eraseCopies } from './remains.ts'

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
    try {
      if (hasLeft(nodeDisk, directory)) nodeDisk.replace(markIn(directory), new Uint8Array(0))
    } catch (error) {
      const reason = (error as Error).message
      log('warn', 'file.not-written', { name: 'the mark of --stay-left', reason })
    }
    return beforeStop()
  }
}

/**
 * If a marker file says that this host's node has left its cluster, waits for a signal and returns
 * true. `data` is the value of `--data`.
 */
export async function idleIfLeft(data: string | null, env: Io['env'], log: Log): Promise<boolean> {
  const directories = data === null ? await listSlots(nodeDisk, dataRoot()) : [{ path: data }]
  const mark = directories
    .map(({ path }) => markIn(path))
    .find((one) => nodeDisk.stat(one) !== null)
  if (mark === undefined) return false
  await finishErasure(dirname(mark), env).catch(({ message }: Error) =>
    log('warn', 'file.not-written', { name: 'the erasure of the secret', reason: message }),
  )
  await idle(log, {
    detail: 'this node has left its cluster',
    advice: advice`to join again as a new member, remove ${mark} and restart. A service has erased its topic, and instead needs an invitation: ${locally('service install --topic-file FILE')}`,
  })
  return true
}

/** The node may have been killed before it had erased its secret. */
async function finishErasure(directory: string, env: Io['env']): Promise<void> {
  if (await isLocked(nodeDisk, directory)) return
  await eraseCopies(env, directory)
  eraseSecrets(directory)
}

/**
 * If the node of this directory was removed, waits for a signal and returns true. It writes no
 * marker file, because a marker would also stop the other nodes of this host, and would make a
 * recreated container skip the directory and join as a new member.
 */
export async function idleIfRemoved(directory: string, log: Log): Promise<boolean> {
  if (standingIn(nodeDisk, directory) !== 'removed') return false
  await idle(log, { detail: 'this node idles', advice: revivalText(nodeDisk, directory) })
  return true
}

async function idle(log: Log, fields: Readonly<Record<'detail' | 'advice', Text>>): Promise<void> {
  log('warn', 'node.idle', plainFields(fields))
  const keepAlive = setInterval(() => {}, 3_600_000)
  await new Promise((signalled) => onEndingSignal(signalled))
  clearInterval(keepAlive)
}
