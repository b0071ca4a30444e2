/** Builds the steps that start stopped members, each in the way in which it was last launched. */
import { onMachine } from '../base/pure/advice.ts'
import { type LastLaunch, runsInContainer, startAdvice } from '../protocol/launch.ts'
import type { MemberStatus, NodeStatus } from '../protocol/status.ts'
import { listed, type Step, shellWord, step } from './finding.ts'

function lastLaunchOf(
  { lastLaunches }: NodeStatus,
  { memberId }: MemberStatus,
): LastLaunch | undefined {
  return lastLaunches?.find((one) => one.memberId === memberId)
}

/**
 * Whether all these members run in containers. `doctor` is not suggested then, because it cannot
 * run in a stopped container.
 */
export function areInContainers(status: NodeStatus, down: readonly MemberStatus[]): boolean {
  return down.every((member) => runsInContainer(lastLaunchOf(status, member) ?? { by: '' }))
}

/**
 * Returns the member's name, with its container's name if that differs. A node in a container is
 * named after the container's id by default, which `docker compose ps` does not show.
 */
export function withContainer(status: NodeStatus, member: MemberStatus): string {
  const launch = lastLaunchOf(status, member)
  const container = launch && runsInContainer(launch) ? launch.name : undefined
  return container === undefined || member.name.startsWith(container)
    ? member.name
    : `${member.name} (container ${container})`
}

/** Returns the steps for the members whose last launch this node knows. */
export function knownStartSteps(status: NodeStatus, down: readonly MemberStatus[]): Step[] {
  return down.flatMap((member) => {
    const launch = lastLaunchOf(status, member)
    if (launch === undefined) return []
    const data = `--data ${shellWord(launch.directory, '<data directory>')}`
    const { how, command } = startAdvice(launch, data)
    const place = runsInContainer(launch) ? `the host of ${member.name}` : member.name
    return step(`On ${place}, start the node as before${how}`, command)
  })
}

/**
 * Returns the steps for all these members, with a general one for those whose launch is unknown.
 * This node forgets a launch when it restarts.
 */
export function startSteps(status: NodeStatus, down: readonly MemberStatus[]): Step[] {
  const names = listed(down.filter((one) => !lastLaunchOf(status, one)).map(({ name }) => name))
  const text = `On ${names}, start the node as before. Outside a container, this says how`
  return [
    ...knownStartSteps(status, down),
    ...(names === '' ? [] : [step(text, onMachine(names, 'doctor'))]),
  ]
}
