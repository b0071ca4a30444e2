/**
 * Detects how a node is launched (by hand, by systemd or in a container), so that hints can say how
 * to start it again.
 */
import { Resolver } from 'node:dns/promises'
import { userInfo } from 'node:os'
import { dataRoot } from '../../directory/directory.ts'
import { storedLaunch } from '../../directory/launch-file.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { ownIPv4, systemText } from '../../discovery/addresses.ts'
import { LAUNCH_CHARS_MAX, type Launch } from '../../protocol/launch.ts'
import type { Io } from '../command.ts'
import { composeCommand, containerEngine, containerId } from '../container.ts'
import { commandAfterSudo, typedCommand } from '../installation.ts'
import { installedServices } from '../service/systemd.ts'
import { hasKeptFlags } from './kept-flags.ts'

/** Docker's DNS server in a Compose network. It knows each container's name. */
const DOCKER_DNS = '127.0.0.11'
const DNS_MS_MAX = 500

/**
 * Detects how this process was launched. The result is a function of the data directory, because
 * the node has not chosen that yet.
 */
export async function ownLaunch(
  command: 'join' | 'start',
  env: Io['env'],
): Promise<(directory: string) => Launch> {
  const supervised = (await ofContainer(env)) ?? ofOwnUnit(env)
  return (directory) => {
    const launch = ofService(env, directory) ?? supervised ?? { by: command }
    // Do not abbreviate the path with `~`, because the user who runs sudo may not be the node's
    // user.
    const program =
      launch.by === 'system-service'
        ? commandAfterSudo({ ...env, HOME: undefined })
        : (composeCommand(env) ?? typedCommand(env))
    return program.length > LAUNCH_CHARS_MAX ? launch : { ...launch, program }
  }
}

/**
 * Returns how the node of this directory was launched, or null if that is unknown.
 */
export function launchIn(env: Io['env'], directory: string): Launch | null {
  return (
    ofService(env, directory) ??
    storedLaunch(nodeDisk, directory)?.launch ??
    (hasKeptFlags(dataRoot(env), directory) ? { by: 'start' } : null)
  )
}

function ofService(env: Io['env'], directory: string): Launch | null {
  const unit = installedServices(env).find(({ data }) => data === directory)
  if (unit === undefined) return null
  return unit.isSystem ? { by: 'system-service' } : { by: 'user-service', user: unit.user }
}

/**
 * Detects a hand-written systemd unit that runs this process. SYSTEMD_EXEC_PID must be this pid,
 * because a terminal inherits that variable from its own unit.
 */
function ofOwnUnit(env: Io['env']): Launch | null {
  if (env.SYSTEMD_EXEC_PID !== `${process.pid}`) return null
  const [, above = '', name] =
    /^\d+:(?:name=systemd)?:(.*)\/([^/\n]+\.service)$/m.exec(systemText('/proc/self/cgroup')) ?? []
  if (name === undefined) return null
  return above.includes('/user@')
    ? { by: 'user-service', name, user: userInfo().username }
    : { by: 'system-service', name }
}

/**
 * Detects that the node is a container's main process. A node that was started from a shell in a
 * container does not count, because restarting the container would not start it.
 */
async function ofContainer(env: Io['env']): Promise<Launch | null> {
  if (composeCommand(env) !== null)
    return { by: 'compose', name: (await nameInDocker()) ?? containerId() }
  const isUnderInit = process.ppid === 1 && /^(docker|podman)-init/.test(systemText('/proc/1/comm'))
  if (process.pid !== 1 && !isUnderInit) return null
  return { by: containerEngine() ?? 'container', name: containerId() }
}

/** Returns the name that `docker compose ps` shows. The host name is only the container's id. */
async function nameInDocker(): Promise<string | undefined> {
  if (!systemText('/etc/resolv.conf').includes(`nameserver ${DOCKER_DNS}`)) return undefined
  const resolver = new Resolver({ timeout: DNS_MS_MAX, tries: 1 })
  const reversed = ownIPv4()[0]?.split('.').reverse().join('.')
  if (reversed === undefined) return undefined
  // Query the PTR record directly, because `reverse` would return the container's id from
  // /etc/hosts. The answer has the form <container>.<network>.
  const names = await resolver.resolvePtr(`${reversed}.in-addr.arpa`).catch(() => [])
  return names[0]?.split('.')[0]
}
