/**
 * How the nodes of a demo notice that the demo has ended, even by kill -9: their stdin is a pipe
 * from the demo. The demo writes nothing to it, and the pipe closes when the demo ends.
 */

import { basename, dirname, join } from 'node:path'
import { DEMO_FOLDER_PREFIX } from '../../client/locate/demo-folders.ts'
import { nodeDisk } from '../../directory/node-disk.ts'

/**
 * The environment variable with the path of the demo's folder. Only `demo` and `dev` set it, for
 * the nodes that they start.
 */
export const LIFELINE_ENV = 'RAFT_P2P_DEMO_FOLDER'
/**
 * A file in the demo's folder with the process ids of its paused nodes, which cannot notice the end
 * themselves.
 */
export const PAUSED_FILE = 'paused'

/**
 * Calls `ended` with the demo's folder when the demo has ended. Does nothing in a node that no demo
 * started.
 */
export function onLifelineEnd(ended: (demoFolder: string) => void): void {
  const folder = process.env[LIFELINE_ENV]
  if (folder === undefined || folder === '') return
  const once = (): void => {
    process.stdin.destroy()
    ended(folder)
  }
  process.stdin.resume().once('end', once).once('error', once)
}

/**
 * Resumes the paused nodes and removes the folder of a demo that has ended. Does nothing if the
 * folder's name is not that of a demo.
 */
export function removeDemoData(folder: string): void {
  if (!basename(folder).startsWith(DEMO_FOLDER_PREFIX) || dirname(folder) === folder) return
  try {
    wakePaused(folder)
    nodeDisk.remove(folder)
  } catch {
    // Errors are ignored, because another node of the demo may be removing the folder too.
  }
}

/**
 * Resumes the paused nodes, so that they notice the end too. SIGCONT does nothing to a process that
 * runs, so an outdated pid does no harm.
 */
function wakePaused(folder: string): void {
  const text = new TextDecoder().decode(nodeDisk.read(join(folder, PAUSED_FILE)) ?? undefined)
  for (const pid of text.split('\n').map(Number)) {
    if (!Number.isSafeInteger(pid) || pid < 2) continue
    try {
      process.kill(pid, 'SIGCONT')
    } catch {
      // The process has exited.
    }
  }
}
