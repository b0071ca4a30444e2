/** The user's home folder, also for a user who has none. */
import { homedir } from 'node:os'
import { join } from 'node:path'

/**
 * The home folder of a user who has none. By convention it never exists, and Debian gives it to
 * system accounts.
 */
const NO_HOME = '/nonexistent'

/**
 * A uid without HOME or a passwd entry, as in `docker run --user`, has no home folder, and gets
 * NO_HOME. No files are found there, and everything else works. An empty HOME stays empty, which
 * means the working directory.
 */
export function homeFolder(
  env: Readonly<Record<string, string | undefined>> = process.env,
): string {
  try {
    return env.HOME || homedir()
  } catch {
    return NO_HOME
  }
}

/** Returns the folder for the caches of all of this user's programs. It may not exist. */
export function cachesFolder(env: Readonly<Record<string, string | undefined>>): string {
  // The XDG specification says to ignore a relative path.
  if (env.XDG_CACHE_HOME?.startsWith('/')) return env.XDG_CACHE_HOME
  return join(homeFolder(env), process.platform === 'darwin' ? 'Library/Caches' : '.cache')
}
