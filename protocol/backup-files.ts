/**
 * How a target of backups is recognised: by its location, and by the files that mark it. `deploy`
 * also knows these files, so that it never publishes a backup.
 */

export const CONFIG_FILE = 'raft-p2p-backup.json'
export const CONFIG_FILES = [CONFIG_FILE, `${CONFIG_FILE}.copy`] as const

/**
 * Whether a target's stored location is a folder on a machine, rather than a URL. Commands store a
 * folder as an absolute path.
 */
export function isFolderLocation(location: string): boolean {
  return location.startsWith('/')
}
