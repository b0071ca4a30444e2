/** The text of the systemd unit. It holds no secret, because every user can read it. */
import { decodeJson } from '../../base/json.ts'
import { type Checked, objectOf, text } from '../../base/pure/shapes.ts'
import { UsageError } from '../command.ts'

const isInstalled = objectOf({ data: text(4096), user: text(256) })
export type Installed = Checked<typeof isInstalled>

export interface Unit extends Installed {
  readonly isSystem: boolean
  readonly command: readonly string[]
  readonly env: Readonly<Record<string, string>>
  readonly workingDirectory: string | null
  readonly hasLowPort: boolean
}

/** systemd ignores a key that begins with `X-`. */
const OWN_KEY = 'X-RaftP2P='

export function unitText({
  isSystem,
  data,
  user,
  command,
  env,
  workingDirectory,
  hasLowPort,
}: Unit): string {
  const ofSystem = (...lines: string[]): string[] => (isSystem ? lines : [])
  return [
    '# `raft-p2p service install` replaces this file. Add your own settings with `systemctl edit`.',
    '[Unit]',
    'Description=raft-p2p node',
    OWN_KEY + JSON.stringify({ data, user }),
    ...ofSystem(
      'Wants=network-online.target',
      'After=network-online.target',
      `RequiresMountsFor=${word(data)}`,
    ),
    '# An address or a disk may appear late, so the starts never end.',
    'StartLimitIntervalSec=0',
    '',
    '[Service]',
    `ExecStart=${command.map((one) => word(one).replaceAll('$', '$$$$')).join(' ')}`,
    ...Object.entries(env).map(([name, value]) => `Environment=${word(`${name}=${value}`)}`),
    ...(workingDirectory === null ? [] : [`WorkingDirectory=${literal(workingDirectory)}`]),
    'SyslogIdentifier=raft-p2p',
    'Restart=on-failure',
    'RestartSec=3',
    '# The node itself ends and restarts the processes of functions and state machines.',
    'KillMode=mixed',
    'OOMPolicy=continue',
    'NoNewPrivileges=yes',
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

/** Returns null for a unit that `unitText` has not made. */
export function installedIn(unit: string): Installed | null {
  const line = unit.split('\n').find((one) => one.startsWith(OWN_KEY)) ?? ''
  const value = decodeJson(Buffer.from(line.slice(OWN_KEY.length)))
  return isInstalled(value) ? value : null
}

/** Quotes by the rules of systemd.syntax(7). */
function word(given: string): string {
  return /^[\w/.,:=@+-]+$/.test(given) ? given : `"${literal(given).replace(/["\\]/g, '\\$&')}"`
}

function literal(given: string): string {
  if (/\p{Cc}/u.test(given))
    throw new UsageError(
      `a value in a unit must have no control characters, but is ${JSON.stringify(given)}`,
    )
  return given.replaceAll('%', '%%')
}
