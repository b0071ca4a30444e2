/** The text of the systemd unit. It holds no secret, because every user can read it. */

import { decodeJson } from '../../base/json.ts'
import { type Checked, objectOf, optional, text } from '../../base/pure/shapes.ts'
import { JOIN_FLAGS } from '../../options/config.ts'
import { UsageError } from '../command.ts'

/** The unit of a `run` has the name of its `volume`, and its `data` is the volume's folder. */
const isInstalled = objectOf({ data: text(4096), user: text(256), volume: optional(text(256)) })
export type Installed = Checked<typeof isInstalled>

export interface Unit extends Installed {
  readonly isSystem: boolean
  readonly command: readonly string[]
  readonly env: Readonly<Record<string, string>>
  readonly workingDirectory: string | null
  readonly hasLowPort: boolean
}

/**
 * The key under which the unit records its data directory and user. systemd ignores keys that begin
 * with `X-`.
 */
const OWN_KEY = 'X-RaftP2P='
/**
 * glibc otherwise keeps a heap for each thread, which costs a node about 12 MiB. It reads the
 * variable only when a process starts, so the node cannot set it itself.
 */
const ONE_HEAP = 'MALLOC_ARENA_MAX=1'

/** The lines in which the units of a node and of a volume differ. */
export interface OwnLines {
  /** The command that writes the unit. */
  readonly writer: string
  readonly description: string
  readonly unit: readonly string[]
  readonly service: readonly string[]
}

/** Returns the unit of a node. */
export function unitText(unit: Unit): string {
  return textOf(unit, {
    writer: 'service install',
    description: 'node',
    unit: [],
    service: [
      'SyslogIdentifier=raft-p2p',
      'Restart=on-failure',
      'RestartSec=3',
      '# The node itself ends and restarts the processes of functions and state machines.',
      'KillMode=mixed',
      'OOMPolicy=continue',
      'NoNewPrivileges=yes',
    ],
  })
}

export function textOf(
  { isSystem, data, user, volume, command, env, workingDirectory, hasLowPort }: Unit,
  own: OwnLines,
): string {
  const ofSystem = (...lines: string[]): string[] => (isSystem ? lines : [])
  return [
    `# \`raft-p2p ${own.writer}\` replaces this file. Add your own settings with \`systemctl edit\`.`,
    '[Unit]',
    `Description=raft-p2p ${own.description}`,
    OWN_KEY + JSON.stringify({ data, user, volume }),
    ...ofSystem(
      'Wants=network-online.target',
      'After=network-online.target',
      `RequiresMountsFor=${word(data)}`,
    ),
    ...own.unit,
    '# An address or a disk may appear late, so the starts never end.',
    'StartLimitIntervalSec=0',
    '',
    '[Service]',
    `ExecStart=${command.map((one) => word(one).replaceAll('$', '$$$$')).join(' ')}`,
    // The program of a volume would inherit the limit, and `run` sets it for itself.
    ...(volume === undefined ? [`Environment=${ONE_HEAP}`] : []),
    ...Object.entries(env).map(([name, value]) => `Environment=${word(`${name}=${value}`)}`),
    ...(workingDirectory === null ? [] : [`WorkingDirectory=${literal(workingDirectory)}`]),
    ...own.service,
    ...ofSystem(
      `User=${literal(user)}`,
      ...(hasLowPort ? ['AmbientCapabilities=CAP_NET_BIND_SERVICE'] : []),
    ),
    '',
    '[Install]',
    `WantedBy=${isSystem ? 'multi-user' : 'default'}.target`,
    '',
  ].join('\n')
}

/** Returns null for a unit that `textOf` has not made. */
export function installedIn(unit: string): Installed | null {
  const line = unit.split('\n').find((one) => one.startsWith(OWN_KEY)) ?? ''
  const value = decodeJson(Buffer.from(line.slice(OWN_KEY.length)))
  return isInstalled(value) ? value : null
}

/**
 * Reads back what `textOf` has written, in this or an earlier version. Of repeated settings the
 * last one counts, so the text may continue with that of drop-in files.
 */
export function unitIn(unit: string): Unit | null {
  const installed = installedIn(unit)
  if (installed === null) return null
  const lines = unit
    .replaceAll('\\\n', ' ')
    .replaceAll('%%', '%')
    .split('\n')
    .map((one) => one.trim())
  const valuesOf = (key: string): string[] =>
    lines.filter((one) => one.startsWith(`${key}=`)).map((one) => one.slice(key.length + 1))
  return {
    ...isInstalled.pick(installed),
    isSystem: valuesOf('User').length > 0,
    command: wordsIn(valuesOf('ExecStart').at(-1) ?? '').map((one) => one.replaceAll('$$', '$')),
    env: Object.fromEntries(
      valuesOf('Environment')
        .flatMap(wordsIn)
        .filter((one) => one !== ONE_HEAP)
        .map((one) => one.split(/=(.*)/, 2)),
    ),
    workingDirectory: valuesOf('WorkingDirectory').at(-1) || null,
    hasLowPort: valuesOf('AmbientCapabilities').length > 0,
  }
}

/** Returns the runtime, its flags and the script. */
export function programOf({ command, volume }: Unit): readonly string[] {
  return command.slice(0, Math.max(1, command.indexOf(volume === undefined ? 'join' : 'run')))
}

/** Returns the flags of the unit's `join` by name. A switch has the text `true`. */
export function joinFlagsOf(unit: Unit): Record<string, string> {
  const words = unit.command.slice(programOf(unit).length)
  const flags = {} as Record<string, string>
  for (const [at, one] of words.entries()) {
    const [, name, value] = /^--([^=]+)(?:=(.*))?$/.exec(one) ?? []
    if (name === undefined) continue
    // An operator's own edit may have a space in place of `=`, and may repeat the flag of a list.
    const given = value ?? (/^[^-]/.test(words[at + 1] ?? '') ? `${words[at + 1]}` : 'true')
    const isList = JOIN_FLAGS.some(({ flag, takes }) => flag === name && takes?.endsWith(',...'))
    flags[name] = isList && name in flags ? `${flags[name]},${given}` : given
  }
  return flags
}

function wordsIn(line: string): string[] {
  return (line.match(/(?:"(?:\\.|[^"\\])*"|'[^']*'|[^\s"'])+/g) ?? []).map((one) =>
    one.replace(
      /"((?:\\.|[^"\\])*)"|'([^']*)'/g,
      (_, double, single) => single ?? double.replace(/\\(.)/g, '$1'),
    ),
  )
}

/** Quotes by the rules of systemd.syntax(7). */
function word(given: string): string {
  return /^[\w/.,:=@+-]+$/.test(given) ? given : `"${literal(given).replace(/["\\]/g, '\\$&')}"`
}

export function literal(given: string): string {
  if (/\p{Cc}/u.test(given))
    throw new UsageError(
      `a value in a unit must have no control characters, but is ${JSON.stringify(given)}`,
    )
  return given.replaceAll('%', '%%')
}
