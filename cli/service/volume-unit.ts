/**
 * The files of a volume's service. Every user can read the unit, so the token, the topic and the
 * environment, which may hold the program's own secrets, are in private files.
 */
import { dirname, join } from 'node:path'
import { namedCluster, topicOfFlags } from '../../client/locate/named-cluster.ts'
import { CLUSTER_FLAGS, LOCAL } from '../../client/locate/saved-contexts.ts'
import type { Env, Wanted } from '../../client/locate/wanted.ts'
import { isShellName } from '../../volumes/program/environment.ts'
import { textFlag } from '../command.ts'
import { PACKED_VARIABLE } from '../run/namespace.ts'
import { REPORT_FILE, REPORT_VARIABLE } from './start-report.ts'
import { type Systemd, UNIT } from './systemd.ts'
import { literal, textOf, type Unit } from './unit.ts'

/** These flags are for the installing command, or the service gets their values in another way. */
const NOT_PASSED = ['service', 'run-as', 'json', 'token', 'topic', 'topic-file', 'context']
/** These variables describe a login or a terminal. systemd sets those that a service needs. */
const OF_SESSION =
  /^(_|PWD|OLDPWD|SHLVL|SHELL|USER|LOGNAME|MAIL|(COLOR)?TERM|TERM_\w+|LS_COLORS|BASH_FUNC_.+|TMUX\w*|STY|(WAYLAND_)?DISPLAY|XAUTHORITY|GPG_TTY|(SSH|SUDO|DBUS|XDG_SESSION)_\w+|XDG_(RUNTIME_DIR|SEAT|VTNR)|INVOCATION_ID|JOURNAL_STREAM|NOTIFY_SOCKET|SYSTEMD_EXEC_PID|RAFT_P2P_(IN_SHELL|RUN_\w+))$/

/** After the program has stopped, `run` gets this long to store its last changes. */
const STORING_SECONDS = 60

type Paths = Pick<Systemd, 'name' | 'topicPath'>

export function environmentPathOf({ name, topicPath }: Paths): string {
  return join(dirname(topicPath), `${name}.env`)
}

/**
 * The unit has no sandboxing, as the line had none in the terminal. Most of those options hide
 * /dev/fuse, or forbid the namespaces and the mount.
 */
export function volumeUnitText(
  unit: Unit,
  paths: Paths,
  { uid, umask, stopMs }: Readonly<Record<'uid' | 'umask' | 'stopMs', number>>,
): string {
  return textOf(unit, {
    writer: 'run --service',
    description: `volume ${unit.volume}`,
    unit: [
      '# It starts after the node and stops before it, but outlasts a restart of the node alone.',
      // The node of a system's service may be a service of its user.
      `After=${UNIT}${unit.isSystem ? ` user@${uid}.service` : ''}`,
    ],
    service: [
      `EnvironmentFile=${literal(environmentPathOf(paths))}`,
      `UMask=${umask.toString(8).padStart(4, '0')}`,
      `RuntimeDirectory=${paths.name}`,
      'RuntimeDirectoryMode=0700',
      'RuntimeDirectoryPreserve=yes',
      `Environment=${REPORT_VARIABLE}=%t/${paths.name}/${REPORT_FILE}`,
      `SyslogIdentifier=${paths.name}`,
      '# After exit code 0 of the program, this machine must still come back as a replica.',
      'Restart=always',
      'RestartSec=3',
      '# Only `run` gets SIGTERM. It stops the program, and stores its last changes.',
      'KillMode=mixed',
      `TimeoutStopSec=${Math.ceil(stopMs / 1000) + STORING_SECONDS}`,
      'OOMPolicy=continue',
    ],
  })
}

/**
 * Returns the flags of the service's `run`. `wanted` must have the flags of its context, so that a
 * later change of the contexts does not lead the service to another cluster.
 */
export function flagWordsOf(wanted: Wanted, topicPath: string): string[] {
  const isNamed =
    CLUSTER_FLAGS.some((flag) => textFlag(wanted, flag) !== null) ||
    Object.values(namedCluster(wanted)).some((one) => one !== null)
  return [
    ...Object.entries(wanted.flags).flatMap(([flag, value]) =>
      value === undefined || NOT_PASSED.includes(flag)
        ? []
        : [value].flat().map((one) => (one === true ? `--${flag}` : `--${flag}=${one}`)),
    ),
    ...(topicOfFlags(wanted) === null ? [] : [`--topic-file=${topicPath}`]),
    ...(isNamed ? [] : [`--context=${LOCAL}`]),
  ]
}

/** Returns the variables of the service. `run` keeps those of raft-p2p from the program. */
export function environmentOf(wanted: Wanted): Env {
  // A saved context ignores the credentials in the environment, which may be another cluster's.
  const hasContext = (textFlag(wanted, 'context') ?? LOCAL) !== LOCAL
  const token = textFlag(wanted, 'token')
  const all = {
    ...wanted.io.env,
    ...(hasContext && { RAFT_P2P_TOKEN: undefined, RAFT_P2P_TLS_CA: undefined }),
    ...(token !== null && { RAFT_P2P_TOKEN: token }),
  }
  const kept = Object.entries(all).filter(
    ([name, value]) => value !== undefined && !OF_SESSION.test(name),
  )
  const odd = kept.filter(([name]) => !isShellName(name))
  return {
    ...Object.fromEntries(kept.filter(([name]) => isShellName(name))),
    ...(odd.length > 0 && { [PACKED_VARIABLE]: JSON.stringify(Object.fromEntries(odd)) }),
  }
}

/** Quotes by the rules of `EnvironmentFile=` in systemd.exec(5). */
export function environmentText(env: Env): string {
  return Object.keys(env)
    .sort()
    .map((name) => `${name}="${env[name]?.replace(/["\\`$]/g, '\\$&')}"\n`)
    .join('')
}
