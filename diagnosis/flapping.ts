/**
 * The text of the alarm `link-flapping`, for a link that keeps going down and coming back. It
 * includes the commands to run, so that they appear in the log too. The finding parses its steps
 * out of that text.
 */
import type { NodeStatus } from '../protocol/status.ts'
import { type Finding, listed, shellWord, step } from './finding.ts'

/**
 * The minimum MTU of IPv6, which every path supports. Linux turns IPv6 off on an interface with
 * less.
 */
const SAFE_MTU = 1280
const NAMES_SHOWN_MAX = 3
const COMMANDS =
  /^(.*) Test: `(ping -c 3 (?:-M do|-D) -s \d+ (?:[\da-f.:]+|<address>))`\. Fix: `(sudo (?:ip link set dev|ifconfig) (?:[\w.@:+-]+|<interface>) mtu \d+)`\.$/

/**
 * The network path to the first of the peers whose links flap. A field is null if it is unknown.
 */
export interface FlappingPath {
  readonly address: string | null
  readonly interfaceName: string | null
  readonly mtu: number | null
  readonly isLinux: boolean
}

export function flappingText(name: string, peers: readonly string[], path: FlappingPath): string {
  const { address, interfaceName, isLinux } = path
  const shown = peers.slice(0, NAMES_SHOWN_MAX)
  if (peers.length > shown.length) shown.push(`${peers.length - shown.length} more`)
  const mtu = path.mtu ?? 1500
  const problem = `The link from ${name} to ${listed(shown)} stalls and returns again and again.`
  if (mtu <= SAFE_MTU)
    return `${problem} The MTU of ${name} is ${mtu}. If you have just lowered it, this finding ends by itself. Otherwise look for packet loss, an overloaded machine, or a tunnel with a still smaller MTU.`
  const size = mtu - (address?.includes(':') ? 48 : 28)
  const device = shellWord(interfaceName ?? '', '<interface>')
  return (
    `${problem} Probably the path drops large packets: its MTU is below ${mtu}, as in a VPN or tunnel. ` +
    `Test: \`ping -c 3 ${isLinux ? '-M do' : '-D'} -s ${size} ${address ?? '<address>'}\`. ` +
    `Fix: \`sudo ${isLinux ? 'ip link set dev' : 'ifconfig'} ${device} mtu ${SAFE_MTU}\`.`
  )
}

/** Returns the problem and the steps for the alarm of the member `name`. */
export function flappingAdvice(
  name: string,
  detail: string,
): Partial<Pick<Finding, 'problem' | 'steps'>> {
  const [, problem, test, fix] = COMMANDS.exec(detail) ?? []
  if (problem === undefined) return { problem: detail }
  return {
    problem,
    steps: [
      step(`On ${name}, send large packets. If only a plain ping is answered, it is the MTU`, test),
      step(
        `Then lower the MTU on ${name}, and in its saved network settings. One end of a link is enough, and no node needs a restart`,
        fix,
      ),
      step('If large packets pass, look for packet loss or an overloaded machine'),
    ],
  }
}

/** Whether this node or another member has the alarm. */
export function hasFlappingLink({ alarms, reports = [] }: NodeStatus): boolean {
  return [...alarms, ...reports.flatMap((report) => report.alarms)].some(
    ({ kind }) => kind === 'link-flapping',
  )
}
