/** How units and printed commands name this installation of raft-p2p. */
import { existsSync, realpathSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { ARCHIVE_ROOT } from '../base/archive-root.ts'
import { pastable } from '../options/data-flag.ts'
import type { Io } from './command.ts'

/** scripts/archives/install.sh makes this layout. */
const VERSION_FOLDER = /\/lib\/raft-p2p\/versions\/[^/]+(?=\/|$)/

/** Returns the path under which a file of an installed archive is found after an upgrade too. */
export function lasting(path: string): string {
  return path.replace(VERSION_FOLDER, '/lib/raft-p2p/current')
}

/** Returns what starts an archive's command in a shell, or null if this is no archive. */
export function archiveCommand(env: Io['env']): string | null {
  if (ARCHIVE_ROOT === null) return null
  const [link, launcher] = [ARCHIVE_ROOT.replace(VERSION_FOLDER, ''), lasting(ARCHIVE_ROOT)].map(
    (folder) => `${folder}/bin/raft-p2p`,
  ) as [string, string]
  const path = existsSync(link) ? link : launcher
  const found = onPath(env)
  const isFound = found && existsSync(path) && realpathSync(found) === realpathSync(path)
  return isFound ? 'raft-p2p' : pastablePath(path, env)
}

/** Returns what starts this program in another terminal, however it was installed. */
export function typedCommand(env: Io['env']): string {
  const ofArchive = archiveCommand(env)
  if (ofArchive !== null) return ofArchive
  const found = onPath(env)
  if (found === undefined) return pastablePath(process.argv[1] ?? 'raft-p2p', env)
  // npx adds this folder to the PATH of its own command only.
  return found.includes('/node_modules/.bin/') ? 'npx raft-p2p' : 'raft-p2p'
}

/**
 * Returns what starts this program on another machine, given what does so here. A path of this
 * machine means nothing there, except the one that the installer uses for every user.
 */
export function commandElsewhere(here: string): string {
  return ['npx raft-p2p', '~/.local/bin/raft-p2p'].includes(here) ? here : 'raft-p2p'
}

/** Returns the words before the invitation in the line that adds a machine. */
export function addingCommand(env: Io['env']): string {
  return ARCHIVE_ROOT === null
    ? `${commandElsewhere(typedCommand(env))} start`
    : 'sh install.sh --join'
}

/** Says where the line of `addingCommand` runs. */
export const ADDING_PLACE =
  ARCHIVE_ROOT === null ? 'on it' : 'on it, beside the archive, install.sh and SHA256SUMS'

/** With `~`, the path also fits another machine on which the user has another name. */
export function pastablePath(path: string, { HOME }: Io['env']): string {
  const isAtHome = HOME && path.startsWith(`${HOME}/`)
  return isAtHome ? `~/${pastable(path.slice(HOME.length + 1))}` : pastable(path)
}

function onPath({ PATH = '' }: Io['env']): string | undefined {
  const folders = PATH.split(delimiter).filter(Boolean)
  return folders.map((folder) => join(folder, 'raft-p2p')).find((path) => existsSync(path))
}
