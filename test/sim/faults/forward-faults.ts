/** Answers that come to a node after it has started again. */
import type { SimMachine, SimProcess } from '../../../node/testing/sim-machine.ts'
import { PROBE } from '../wire.ts'
import type { FaultTools, FaultWorld } from './faults.ts'

const LOOK_US = 5000
const LOOKS_MAX = 1000

/**
 * A follower forwards a write, dies, and forwards another one in its next life. Until then the
 * leader hears of no other follower and can hardly commit the first. Its answer must not be taken
 * for that to the second (rule 27).
 */
export function answerLate({ world }: FaultTools): boolean {
  const { dice, leader, machines, network, options, timeline, visit } = world
  const probe = { type: 'command', command: PROBE, timeoutMs: 10_000 } as const
  const begin = (): boolean => {
    const leading = leader()
    const machine = dice.pick(machines)
    if (leading === null || machine === leading || !follows(machine.process)) return false
    for (const { index } of machines) {
      // Shorter than the time after which a leader without followers steps down.
      const silentUs = options.electionMs * 900
      if (index !== leading.index && index !== machine.index) {
        network.clog(index, leading.index, silentUs)
      }
    }
    liveAgain(world, machine, (process) => {
      process.request(probe, () => {})
      soon(world, () => {
        if (!follows(process)) return !process.isAlive
        const visited = () => visit(machine, 'write')
        // The write is on its way.
        timeline.after(dice.magnitude(1000, 50_000), () => {
          if (process.isAlive && !world.isKind()) liveAgain(world, machine, visited)
        })
        return true
      })
    })
    return true
  }
  soon(world, begin)
  return true
}

function follows(process: SimProcess | null): boolean {
  const replica = process?.runtime?.replica
  return replica?.committed != null && replica.raft.leader !== null
}

/** `request`: when this life takes requests. */
function liveAgain(
  world: FaultWorld,
  machine: SimMachine,
  request: (process: SimProcess) => void,
): void {
  machine.kill('killed')
  machine.start()
  const { process } = machine
  if (process === null) return
  soon(world, () => {
    if (!process.isAlive) return true
    if (process.runtime?.replica?.committed == null) return false
    request(process)
    return true
  })
}

/** Tries until it succeeds, for a few seconds. */
function soon(world: FaultWorld, attempt: () => boolean): void {
  const { timeline, isKind } = world
  const look = (left: number): void => {
    if (!isKind() && left > 0 && !attempt()) timeline.after(LOOK_US, () => look(left - 1))
  }
  look(LOOKS_MAX)
}
