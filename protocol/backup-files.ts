/**
 * The files that mark a folder or a bucket as a target of backups. `deploy` also knows them, so
 * that it never publishes a backup.
 */

export const CONFIG_FILE = 'raft-p2p-backup.json'
export const CONFIG_FILES = [CONFIG_FILE, `${CONFIG_FILE}.copy`] as const
