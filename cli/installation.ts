/** How units and printed commands name this installation of raft-p2p. */
import { existsSync, realpathSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { ARCHIVE_ROOT } from '../base/archive-root.ts'
import type { Command } from '../base/pure/advice.ts'
import { pastable } from '../options/data-flag.ts'
import type { Io } from './command.ts'
import { commandFromHost, composeCommand } from './container.ts'
import { runnerCommand } from './package-runner.ts'

/** sudo replaces the PATH, on RHEL by one without /usr/local/bin. */
const SUDO_PATH = '/usr/bin'
/** `deno run npm:raft-p2p` keeps the package in <DENO_DIR>/npm/<registry>/raft-p2p/<version>. */
const DENO_CACHE = /\/npm\/[^/]+\/raft-p2p\/\d[^/]*\//
/** scripts/archives/install.sh makes this layout. */
const VERSION_FOLDER = /\/lib\/raft-p2p\/versions\/[^/]+(?=\/|$)/

/** Returns the path under which a file of an installed archive is found after an upgrade too. */
export function lasting(path: string): string {
  return path.replace(VERSION_FOLDER, '/lib/raft-p2p/current')
}

/** Returns what starts an archive's command in a shell, or null if this is no archive. */
function archiveCommand(env: Io['env']): string | null {
  if (ARCHIVE_ROOT === null) return null
  const [link, launcher] = [ARCHIVE_ROOT.replace(VERSION_FOLDER, ''), lasting(ARCHIVE_ROOT)].map(
    (folder) => `${folder}/bin/raft-p2p`,
  ) as [string, string]
  const path = existsSync(link) ? link : launcher
  const found = onPath(env)
  const isFound = found && existsSync(path) && realpathSync(found) === realpathSync(path)
  return isFound ? 'raft-p2p' : pastablePath(path, env)
}

/** Returns what starts this program for an advised command, in the place where that runs. */
export function commandAt(command: Command, env: Io['env']): string {
  const { on } = command
  const fromHost = commandFromHost(command, env)
  if (on === 'machine') return composeCommand(fromHost ? env : {}) ?? commandElsewhere(env)
  return fromHost ?? (on === 'sudo' ? commandAfterSudo : typedCommand)(env)
}

/** Returns what starts this program in another terminal, however it was installed. */
export function typedCommand(env: Io['env']): string {
  const script = process.argv[1] ?? ''
  const ofArchive = archiveCommand(env)
  if (ofArchive !== null) return ofArchive
  const found = onPath(env)
  if (found !== undefined) return runnerCommand(found, script, env) ?? 'raft-p2p'
  return env.PATH === undefined ? 'raft-p2p' : commandByPath(script, env)
}

/** sudo has neither the user's package runner nor, for an archive, the user's PATH. */
export function commandAfterSudo(env: Io['env']): string {
  return (
    archiveCommand({ ...env, PATH: SUDO_PATH }) ??
    (typedCommand(env) === 'raft-p2p' ? 'raft-p2p' : commandByPath(process.argv[1] ?? '', env))
  )
}

function commandByPath(script: string, env: Io['env']): string {
  const path = pastablePath(script, env)
  if ('Deno' in globalThis) return `deno run -A ${DENO_CACHE.test(script) ? 'npm:raft-p2p' : path}`
  if ('Bun' in globalThis) return `bun ${path}`
  return script.endsWith('/raft-p2p') ? path : `node ${path}`
}

/**
 * Returns what starts this program on another machine. A path of this machine means nothing there,
 * except the one that the installer uses for every user.
 */
function commandElsewhere(env: Io['env']): string {
  const here = typedCommand(env)
  return here === '~/.local/bin/raft-p2p' || !/(^|[ ']|file:)[~/]/.test(here) ? here : 'raft-p2p'
}

/** Returns the words before the invitation in the line that adds a machine. */
export function addingCommand(env: Io['env']): string {
  return ARCHIVE_ROOT === null ? `${commandElsewhere(env)} start` : 'sh install.sh --join'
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
