/** Findings about members with little memory, and the remedies for a full state. */
import { onCluster } from '../base/pure/advice.ts'
import type { MemberStatus, NodeStatus } from '../protocol/status.ts'
import { type Finding, finding, listed, type Step, sizeText, step } from './finding.ts'

const WARNED_FROM = 0.8
const MORE = 'more memory, and raise any --memory'
const MIB = 1024 * 1024
/** At least this share of `max-state` is available for data. */
const DATA_SHARE = 3 / 4

function stateLimitOf({ memory }: MemberStatus): number {
  return memory?.stateBytesMax ?? Number.POSITIVE_INFINITY
}

/**
 * Warns of members whose memory is too small for the cluster's limit on the state. For the other
 * members, the alarms `limit-state` and `quota` come in time.
 */
export function memoryFindings({ state, members }: NodeStatus): Finding[] {
  return members.flatMap((member) => {
    const { name, role, memory } = member
    const limit = stateLimitOf(member)
    if (!state || !memory || limit >= state.bytesMax || state.bytes < WARNED_FROM * limit) return []
    const effect =
      role === 'voter'
        ? `Writes go on up to ${sizeText(state.bytesMax)}, and it may run out of memory.`
        : 'Beyond that it gets no vote, and stops once it cannot hold the state.'
    return finding('memory-low', {
      members: [name],
      problem: `${name} has ${sizeText(memory.bytes)} of memory, enough for a state of ${sizeText(limit)}. The state takes ${sizeText(state.bytes)}. ${effect}`,
      steps: [step(`Delete keys or files, or give ${name} ${MORE}`)],
    })
  })
}

/**
 * Returns the step that doubles `max-state`, as far as the voters' memory allows. `first` is the
 * alternative remedy, with which the sentence begins.
 */
export function raiseStateStep({ state, members }: NodeStatus, first: string): Step {
  if (state === null) return step(first)
  const voters = members.filter(({ role }) => role === 'voter')
  const small = voters.filter((one) => DATA_SHARE * (stateLimitOf(one) - MIB) <= state.bytesMax)
  if (small.length > 0)
    return step(`${first}, or give ${listed(small.map(({ name }) => name))} ${MORE}`)
  const size = Math.min(
    Math.ceil((2 * state.bytesMax) / MIB),
    ...voters.map((one) => Math.floor(stateLimitOf(one) / MIB)),
  )
  const doubt = voters.every(({ memory }) => memory) ? '' : ' if every member has the memory'
  return step(`${first}, or raise the limit${doubt}`, onCluster(`config set max-state=${size}MiB`))
}

/**
 * Whether the automatic `max-state` is higher than what fits into the memory of the member from
 * which it is derived (`limitedBy`). That happens if the state was already that large when the
 * limit was set.
 */
function exceedsMemory({ state, members }: NodeStatus): boolean {
  return members.some(
    (one) => one.memberId === state?.limitedBy && stateLimitOf(one) < state.bytesMax,
  )
}

function limitingName({ state, members }: NodeStatus): string | undefined {
  return members.find(({ memberId }) => memberId === state?.limitedBy)?.name
}

export function stateLimitText(status: NodeStatus): string {
  const name = limitingName(status)
  return name === undefined ? 'max-state' : `the memory of ${name}`
}

/**
 * Describes a state that is full or nearly full. The alarm's own text is not used, because it
 * contains the remedy, which the steps would repeat.
 */
export function fullStateAdvice(
  status: NodeStatus,
): Partial<Pick<Finding, 'members' | 'problem' | 'steps'>> {
  const { state } = status
  if (state === null) return {}
  const name = limitingName(status)
  const cause = stateLimitText(status)
  const origin = exceedsMemory(status)
    ? `that it may fill, which is already more than ${cause} has room for`
    : `that ${cause} leaves for data`
  return {
    members: name === undefined ? [] : [name],
    problem: `The state takes ${sizeText(state.bytes)} of the ${sizeText(state.bytesMax)} ${origin}. At that limit, writes that would grow it are refused.`,
    steps: [raiseStateStep(status, 'Delete keys or files')],
  }
}
