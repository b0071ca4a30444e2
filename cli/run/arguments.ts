/** Reads the command line of `run`. */
import { isIP } from 'node:net'
import ignore from 'ignore'
import { checkVolumeName } from '../../volumes/name.ts'
import type { PortMapping } from '../../volumes/ports.ts'
import { type Invocation, switchFlag, textFlag, UsageError } from '../command.ts'

export interface RunArguments {
  readonly name: string
  readonly command: readonly string[]
  readonly folder: string
  readonly mappings: readonly PortMapping[]
  /** Takes a path whose bytes the string holds as Latin-1. */
  readonly isLocal: (path: string) => boolean
  readonly isService: boolean
}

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
  return { name, command, folder, mappings, isService, isLocal: matcherOf(invocation) }
}

function mappingOf(text: string): PortMapping {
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

function matcherOf({ flags }: Invocation): RunArguments['isLocal'] {
  const patterns = ((flags.local ?? []) as readonly string[]).map((one) =>
    one.replace(/^\.\//, '/'),
  )
  if (patterns.length === 0) return () => false
  const matcher = ignore({ ignorecase: false, allowRelativePaths: true }).add(patterns)
  return (path) => matcher.ignores(`${Buffer.from(path, 'latin1')}`)
}
