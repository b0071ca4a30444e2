/**
 * Faults that break a minority of a healthy cluster and leave a connected majority. Clients still
 * reach every node.
 */
import { voteResult } from '../../../node/raft/quorum.ts'
import type { Raft } from '../../../node/raft/raft.ts'
import type { Dice } from '../../../node/testing/dice.ts'
import type { SimMachine } from '../../../node/testing/sim-machine.ts'
import type { SimNetwork } from '../../../node/testing/sim-network.ts'

/**
 * `link`: a follower or learner loses only its link to the leader. The others lose their links to
 * the whole majority.
 */
export const VICTIMS = ['leader', 'follower', 'link', 'leader and follower'] as const
/**
 * `reset`: both ends notice at once. `outbound` and `inbound` drop one direction, as the victims
 * see it.
 */
export const MANNERS = ['dropped', 'reset', 'outbound', 'inbound', 'frozen'] as const

export interface MinorityFault {
  readonly victims: readonly SimMachine[]
  readonly majority: readonly SimMachine[]
  /** The part of the majority that the victims lose. */
  readonly lost: readonly SimMachine[]
  readonly manner: (typeof MANNERS)[number]
  readonly description: string
}

export function raftOf({ process }: SimMachine): Raft | undefined {
  return process?.runtime?.replica?.raft
}

/** Null: some member is not ready, or the fault would leave no majority. */
export function planMinorityFault(
  machines: readonly SimMachine[],
  dice: Dice,
  who: (typeof VICTIMS)[number] = dice.pick(VICTIMS),
  manner: MinorityFault['manner'] = dice.pick(MANNERS),
): MinorityFault | null {
  const leader = machines.find((machine) => raftOf(machine)?.role === 'leader')
  const tracker = leader && raftOf(leader)?.tracker
  if (leader === undefined || tracker === undefined) return null
  const others = dice.shuffle(
    machines.filter((machine) => tracker.peers.includes(raftOf(machine)?.self ?? '')),
  )
  if (!others.every(({ process }) => process?.runtime?.readiness().ready)) return null
  const victims = [
    ...(who === 'leader' ? [] : others.slice(0, 1)),
    ...(who.startsWith('leader') ? [leader] : []),
  ]
  const majority = dice.shuffle([leader, ...others].filter((one) => !victims.includes(one)))
  const peers = majority.map((machine) => raftOf(machine)?.self)
  const isQuorum = voteResult(tracker.quorum, (peer) => peers.includes(peer)) === 'won'
  if (victims.length === 0 || !isQuorum) return null
  const description = `${who}, ${manner} (${victims.map(({ options }) => options.name).join(', ')})`
  return { victims, majority, lost: who === 'link' ? [leader] : majority, manner, description }
}

export function strikeMinority(
  network: SimNetwork,
  { victims, lost, manner }: MinorityFault,
): void {
  for (const { index, process } of victims) {
    if (manner === 'frozen') {
      process?.pause()
      continue
    }
    for (const { index: other } of lost) {
      if (manner === 'reset') network.reset(index, other)
      if (manner !== 'inbound') network.cut(index, other)
      if (manner !== 'outbound') network.cut(other, index)
    }
  }
}
