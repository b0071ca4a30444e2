/** Reads the command line of `run`. */
import { isIP } from 'node:net'
import { durationOf } from '../../client/locate/wanted.ts'
import { PATTERNS_MAX, type VolumeSettings } from '../../protocol/volume-records.ts'
import { checkVolumeName } from '../../volumes/name.ts'
import type { PortMapping } from '../../volumes/ports.ts'
import { type Invocation, switchFlag, textFlag, UsageError } from '../command.ts'

export interface RunArguments {
  readonly name: string
  readonly command: readonly string[]
  readonly folder: string
  readonly mappings: readonly PortMapping[]
  readonly settings: VolumeSettings
  readonly stopMs: number
  readonly health: string | null
  readonly keepsLinks: boolean
  readonly isService: boolean
}

/** The default is that of systemd. */
const STOP_MS = { default: 90_000, min: 1000, max: 86_400_000 }
const EXAMPLE = 'For example: run notes --volume ./data --port 8080:3000 -- ./notes-server'

export function argumentsOf(invocation: Invocation): RunArguments {
  const [given, ...command] = invocation.args
  const name = checkVolumeName(given)
  if (command.length === 0) throw new UsageError('run needs a command after --', EXAMPLE)
  const { argv = [] } = invocation
  if (argv.includes('--') && command.length > argv.length - argv.indexOf('--') - 1)
    throw new UsageError(
      `the command must follow --, but ${command[0]} stands before it`,
      'Put a pattern of --local in quotes',
    )
  const folder = textFlag(invocation, 'volume')
  if (folder === null) throw new UsageError("run needs --volume with the program's folder", EXAMPLE)
  const mappings = textFlag(invocation, 'port')?.split(',').map(mappingOf) ?? []
  for (const { host, listen, target } of mappings) {
    if (
      /^(127\.0\.0\.1|localhost|0\.0\.0\.0|::1?)$/.test(host) &&
      mappings.some((one) => one.target === listen)
    )
      throw new UsageError(`--port cannot listen on ${listen}, because the program needs that port`)
    if (mappings.some((one) => one.listen === listen && one.target !== target))
      throw new UsageError(`--port must give ${listen} one target, but gives it several`)
  }
  const isService = switchFlag(invocation, 'service')
  if (!isService && textFlag(invocation, 'run-as') !== null)
    throw new UsageError('--run-as needs --service')
  const stopMs = durationOf(invocation, 'stop-timeout') ?? STOP_MS.default
  if (stopMs < STOP_MS.min || stopMs > STOP_MS.max)
    throw new UsageError(
      `--stop-timeout must be between 1s and 24h, but is ${textFlag(invocation, 'stop-timeout')}, which means ${stopMs} ms`,
    )
  const settings = settingsOf(
    invocation,
    mappings.map(({ listen }) => listen),
  )
  const keepsLinks = switchFlag(invocation, 'keep-links')
  const health = healthOf(invocation) ?? null
  if (health !== null && mappings.length === 0) throw new UsageError('--health needs --port')
  return {
    name,
    health,
    command,
    folder,
    mappings,
    isService,
    settings,
    stopMs: Math.ceil(stopMs),
    keepsLinks,
  }
}

/** Reads `--health`. Returns null for `none`, and undefined without the flag. */
export function healthOf(invocation: Invocation): string | null | undefined {
  const path = textFlag(invocation, 'health') ?? undefined
  if (path === 'none') return null
  if (path === undefined || /^\/[!-~]*$/.test(path)) return path
  throw new UsageError(`--health takes a path such as /healthz, not ${JSON.stringify(path)}`)
}

export function mappingOf(text: string): PortMapping {
  const [, given = '127.0.0.1', ...ports] = /^(?:(.+):)?(\d+):(\d+)$/.exec(text) ?? []
  const host = given.replace(/^\[(.*)\]$/, '$1')
  const [listen = 0, target = 0] = ports.map(Number)
  const isHost = isIP(host) !== 0 || /^[a-z][\w.-]*$/i.test(host)
  if (isHost && [listen, target].every((port) => port >= 1 && port <= 65_535))
    return { host, listen, target }
  throw new UsageError(
    `--port takes [HOST:]LISTEN:TARGET, as in 8080:3000, not ${JSON.stringify(text)}`,
  )
}

/** Reads `--local` and `--fsync`. */
export function settingsOf(invocation: Invocation, ports: readonly number[]): VolumeSettings {
  const patterns = (invocation.flags.local ?? []) as readonly string[]
  const { count, chars } = PATTERNS_MAX
  if (patterns.length > count || patterns.some(({ length }) => length > chars))
    throw new UsageError(`--local takes at most ${count} patterns of ${chars} characters`)
  const fsync = textFlag(invocation, 'fsync') ?? 'cluster'
  if (fsync !== 'cluster' && fsync !== 'local')
    throw new UsageError(`--fsync takes cluster or local, not ${JSON.stringify(fsync)}`)
  const local = patterns.filter(Boolean).map((one) => one.replace(/^\.\//, '/'))
  return { local, ports: [...new Set(ports)], fsync }
}
