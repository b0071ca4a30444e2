/** What a process can tell of the container that it runs in, and how the host reaches into that. */
import { existsSync } from 'node:fs'
import { hostname } from 'node:os'
import type { Command } from '../base/pure/advice.ts'
import { systemText } from '../discovery/addresses.ts'
import { pastable } from '../options/data-flag.ts'
import type { Io } from './command.ts'

export function containerEngine(): 'docker' | 'podman' | null {
  return existsSync('/run/.containerenv') ? 'podman' : existsSync('/.dockerenv') ? 'docker' : null
}

/** The id is the host name, unless the container was given one, or has the host's network. */
export function containerId(): string | undefined {
  return /^[\da-f]{12}$/.test(hostname()) && containerEngine() !== null ? hostname() : undefined
}

/** Compose tells a container nothing of itself, so docker-compose.yml sets the variable. */
export function composeCommand(env: Io['env']): string | null {
  const service = env.RAFT_P2P_COMPOSE_SERVICE
  return service ? `docker compose exec ${pastable(service)} raft-p2p` : null
}

/**
 * Returns what starts this program from the host, or null unless the caller is there. A command for
 * this node must run in this container, while `docker compose exec` takes the first one.
 */
export function commandFromHost({ on, words }: Command, env: Io['env']): string | null {
  // A parent outside the container has no pid in it. A shell inside has one.
  if (process.ppid !== 0) return null
  const service = env.RAFT_P2P_COMPOSE_SERVICE
  // After `docker compose run -v`, no other container has that folder. Only the user knows its
  // source.
  const mounted = process.argv
    .slice(3)
    .find((one) => isMountOfRun(one) && words.split(' ').includes(one))
  if (service && mounted)
    return `docker compose run --rm -v <folder>:${mounted} ${pastable(service)}`
  const isOfThisNode = on === 'local' || on === 'node'
  // The container of `docker run` ends with its first process.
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
