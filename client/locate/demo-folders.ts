/**
 * Where `raft-p2p demo` keeps its data, in the temporary folder, and how commands in another
 * terminal find its nodes. A demo writes nothing into the user's data folder, so that nothing stays
 * there after a kill -9.
 */
import { createHash } from 'node:crypto'
import { lstatSync, readdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

export const DEMO_FOLDER_PREFIX = 'raft-p2p-demo-'

import type { NodeDirectory } from '../../directory/directory.ts'
import { listNodes } from '../../directory/local-nodes.ts'
import { nodeDisk } from '../../directory/node-disk.ts'

/**
 * Returns the path prefix of demo folders. It has a hash of `root`, the user's data folder, so only
 * commands with the same `root` see the demo.
 */
export function demoPathPrefix(root: string): string {
  const digits = createHash('sha256').update(root).digest('hex').slice(0, 8)
  return join(tmpdir(), `${DEMO_FOLDER_PREFIX}${digits}-`)
}

/** The running nodes of this user's demos, of one topic or of all. */
export async function demoNodes(root: string, discoveryKey?: string): Promise<NodeDirectory[]> {
  const lists = demoFolders(root).map((folder) => listNodes(nodeDisk, folder, discoveryKey))
  return (await Promise.all(lists)).flat().filter(({ live }) => live)
}

function demoFolders(root: string): string[] {
  const prefix = demoPathPrefix(root)
  try {
    const paths = readdirSync(tmpdir()).map((name) => join(tmpdir(), name))
    return paths.filter((path) => path.startsWith(prefix) && isPrivate(path))
  } catch {
    // The temporary folder cannot be listed. A service, for example, may have none.
    return []
  }
}

/**
 * Whether the path is a real directory that this user owns and no one else may access. Another user
 * could create a folder or symlink of this name, to direct commands to their own node.
 */
function isPrivate(path: string): boolean {
  const stat = lstatSync(path, { throwIfNoEntry: false })
  return (
    stat?.isDirectory() === true && stat.uid === process.getuid?.() && (stat.mode & 0o077) === 0
  )
}
