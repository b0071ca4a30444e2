/**
 * Detects whether this process runs in a container, and builds the command with which a user on the
 * host runs raft-p2p in that container.
 */
import { existsSync } from 'node:fs'
import { hostname } from 'node:os'
import type { Command } from '../base/pure/advice.ts'
import { systemText } from '../discovery/addresses.ts'
import { pastable } from '../options/data-flag.ts'
import type { Io } from './command.ts'

export function containerEngine(): 'docker' | 'podman' | null {
  return existsSync('/run/.containerenv') ? 'podman' : existsSync('/.dockerenv') ? 'docker' : null
}

/**
 * Returns the container's id, which is its default host name. Returns undefined if the container
 * was given another host name, or uses the host's network.
 */
export function containerId(): string | undefined {
  return /^[\da-f]{12}$/.test(hostname()) && containerEngine() !== null ? hostname() : undefined
}

/**
 * Returns the `docker compose exec` command for this service, or null. Compose does not tell a
 * container its service name, so docker-compose.yml sets a variable.
 */
export function composeCommand(env: Io['env']): string | null {
  const service = env.RAFT_P2P_COMPOSE_SERVICE
  return service ? `docker compose exec ${pastable(service)} raft-p2p` : null
}

/**
 * Returns the command that starts this program from the host, or null unless the user called it
 * from the host. A command that concerns this very node prefers the container's id, because `docker
 * compose exec` picks the service's first container.
 */
export function commandFromHost({ on, words }: Command, env: Io['env']): string | null {
  // The parent's pid is 0 if the parent is outside the container, and not if it is a shell inside.
  if (process.ppid !== 0) return null
  const service = env.RAFT_P2P_COMPOSE_SERVICE
  // If the hint names a folder that `docker compose run -v` has mounted, it needs the same mount.
  // The folder's path on the host is unknown here, so the hint has a placeholder.
  const mounted = process.argv
    .slice(3)
    .find((one) => isMountOfRun(one) && words.split(' ').includes(one))
  if (service && mounted)
    return `docker compose run --rm -v <folder>:${mounted} ${pastable(service)}`
  const isOfThisNode = on === 'local' || on === 'node'
  // As pid 1, this process is that of `docker run`. Its container ends with it, so a hint cannot
  // use the container's id.
  const id = process.pid === 1 ? undefined : containerId()
  const exact =
    id && `${containerEngine()} exec ${process.stdout.isTTY ? '-it ' : ''}${id} raft-p2p`
  return (isOfThisNode ? (exact ?? composeCommand(env)) : (composeCommand(env) ?? exact)) ?? null
}

function isMountOfRun(path: string): boolean {
  if (process.pid !== 1 || !path.startsWith('/') || ['/data', '/backups'].includes(path))
    return false
  return systemText('/proc/self/mountinfo')
    .split('\n')
    .some((line) => line.split(' ')[4] === path)
}
