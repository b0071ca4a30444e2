/**
 * Inspects other processes on this machine through /proc, so it works only on Linux. When in doubt,
 * a process counts as alive.
 */

import { readdir, readFile, readlink } from 'node:fs/promises'
import { processExists } from '../../../base/process-exists.ts'

/** Identifies a process. The kernel may reuse a pid, but not with the same start time. */
export interface ProcessIdentity {
  readonly pid: number
  /** The start time, in clock ticks since boot. */
  readonly start: string
}

export interface Processes {
  /**
   * Returns whether the process is in this node's pid namespace and has the socket with this inode
   * open.
   */
  owns(pid: number, inode: number): Promise<boolean>
  /** Returns null when the kernel shows no such process. */
  identify(pid: number): Promise<ProcessIdentity | null>
  isGone(identity: ProcessIdentity): Promise<boolean>
}

const NAMESPACE = 'ns/pid'

export const SYSTEM_PROCESSES: Processes = {
  async owns(pid, inode) {
    try {
      // In a container, /proc may show the pids of the host. Then it says nothing about the pid
      // that the client named.
      if ((await readlink('/proc/self')) !== String(process.pid)) return false
      const own = await readlink(`/proc/self/${NAMESPACE}`)
      if ((await readlink(`/proc/${pid}/${NAMESPACE}`)) !== own) return false
      const wanted = `socket:[${inode}]`
      // Try the newest descriptors first: a client opens its connection shortly before it asks.
      for (const descriptor of (await readdir(`/proc/${pid}/fd`)).reverse()) {
        const target = await readlink(`/proc/${pid}/fd/${descriptor}`).catch(() => '')
        if (target === wanted) return true
      }
    } catch {
      // There is no such process, or it does not belong to this user.
    }
    return false
  },

  async identify(pid) {
    const status = await readStatus(pid)
    return status === null ? null : { pid, start: status.start }
  },

  async isGone({ pid, start }) {
    // Signal 0 comes first: the kernel may hide the status of other users' processes, but not
    // that they exist.
    if (!processExists(pid)) return true
    const status = await readStatus(pid)
    return status !== null && (status.start !== start || status.hasEnded)
  },
}

interface Status {
  readonly start: string
  /**
   * Whether the process is a zombie with no other thread. Another thread could still finish a write
   * after the main thread has ended.
   */
  readonly hasEnded: boolean
}

async function readStatus(pid: number): Promise<Status | null> {
  const text = await readFile(`/proc/${pid}/stat`, 'latin1').catch(() => '')
  // The name of the program stands in parentheses and may contain anything, so the fields are
  // counted from the last ")".
  const fields = text.slice(text.lastIndexOf(')') + 2).split(' ')
  const state = fields[0]
  const threads = fields[17]
  const start = fields[19]
  if (state === undefined || start === undefined) return null
  return { start, hasEnded: 'ZXx'.includes(state) && Number(threads) <= 1 }
}
