/**
 * Works out how systemd units and printed commands must call this installation of raft-p2p. An
 * "archive" is the standalone bundle that scripts/archives/install.sh installs.
 */
import { existsSync, realpathSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { ARCHIVE_ROOT } from '../base/archive-root.ts'
import type { Command } from '../base/pure/advice.ts'
import { pastable } from '../options/data-flag.ts'
import type { Io } from './command.ts'
import { commandFromHost, composeCommand } from './container.ts'
import { runnerCommand } from './package-runner.ts'

/** The PATH that can be relied on under sudo. On RHEL, sudo's PATH lacks /usr/local/bin. */
const SUDO_PATH = '/usr/bin'
/** `deno run npm:raft-p2p` keeps the package in <DENO_DIR>/npm/<registry>/raft-p2p/<version>. */
const DENO_CACHE = /\/npm\/[^/]+\/raft-p2p\/\d[^/]*\//
/** scripts/archives/install.sh makes this layout. */
const VERSION_FOLDER = /\/lib\/raft-p2p\/versions\/[^/]+(?=\/|$)/

/**
 * Replaces the version folder in an archive's path by `current`, so that the path survives an
 * upgrade. Other paths are unchanged.
 */
export function lasting(path: string): string {
  return path.replace(VERSION_FOLDER, '/lib/raft-p2p/current')
}

/**
 * Returns the shell command that starts raft-p2p, or null if it was not installed from an archive.
 */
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

/**
 * Returns the words that start raft-p2p in a suggested command. They depend on where that command
 * is to be run: here, under sudo, or on another machine.
 */
export function commandAt(command: Command, env: Io['env']): string {
  const { on } = command
  const fromHost = commandFromHost(command, env)
  if (on === 'machine') return composeCommand(fromHost ? env : {}) ?? commandElsewhere(env)
  return fromHost ?? (on === 'sudo' ? commandAfterSudo : typedCommand)(env)
}

/** Returns the words that start this program in another terminal, such as `npx raft-p2p`. */
export function typedCommand(env: Io['env']): string {
  const script = process.argv[1] ?? ''
  const ofArchive = archiveCommand(env)
  if (ofArchive !== null) return ofArchive
  const found = onPath(env)
  if (found !== undefined) return runnerCommand(found, script, env) ?? 'raft-p2p'
  return env.PATH === undefined ? 'raft-p2p' : commandByPath(script, env)
}

/**
 * Returns the words that start this program after `sudo`, which has neither the user's package
 * runner (such as npx) nor the user's PATH.
 */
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
 * Returns the words that start this program on another machine. A local path means nothing there,
 * except ~/.local/bin/raft-p2p, where the installer puts it for every user.
 */
function commandElsewhere(env: Io['env']): string {
  const here = typedCommand(env)
  return here === '~/.local/bin/raft-p2p' || !/(^|[ ']|file:)[~/]/.test(here) ? here : 'raft-p2p'
}

/** Returns the command that adds a machine, up to the invitation that follows it. */
export function addingCommand(env: Io['env']): string {
  return ARCHIVE_ROOT === null ? `${commandElsewhere(env)} start` : 'sh install.sh --join'
}

/** Completes "run this ..." in the sentence that introduces the command of `addingCommand`. */
export const ADDING_PLACE =
  ARCHIVE_ROOT === null ? 'on it' : 'on it, beside the archive, install.sh and SHA256SUMS'

/**
 * Quotes a path for a shell, with `~` for the home folder, so that it also works on a machine where
 * the user has another name.
 */
export function pastablePath(path: string, { HOME }: Io['env']): string {
  const isAtHome = HOME && path.startsWith(`${HOME}/`)
  return isAtHome ? `~/${pastable(path.slice(HOME.length + 1))}` : pastable(path)
}

function onPath({ PATH = '' }: Io['env']): string | undefined {
  const folders = PATH.split(delimiter).filter(Boolean)
  return folders.map((folder) => join(folder, 'raft-p2p')).find((path) => existsSync(path))
}
