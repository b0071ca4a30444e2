/**
 * One simulated machine of a scenario, with getters for display and checks. Reading them must never
 * change a run.
 */
import type { Consistency } from '../../../protocol/protocol.ts'
import type { NodeStatus } from '../../../protocol/status.ts'
import type { Raft } from '../../raft/raft.ts'
import {
  type Configuration,
  type Entry,
  type Index,
  peerIdOf,
  type Term,
} from '../../raft/types.ts'
import { KvMachine } from '../../state/kv/kv.ts'
import type { Dice } from '../dice.ts'
import { type MachineOptions, SimMachine, type World } from '../sim-machine.ts'
import { counterIn, READ } from './counter.ts'

export const SLOW_DISK_MS = 300
const SLOW_DISK = { writeUsMin: SLOW_DISK_MS * 1000, writeUsMax: SLOW_DISK_MS * 1000 }
const FAST_DISK = { writeUsMin: 10_000, writeUsMax: 16_000 }

export class StageNode {
  readonly machine: SimMachine
  readonly name: string
  /**
   * Whether the node is on the far side of the partition. The nodes on that side reach each other.
   */
  isApart = false
  /** The consistency that clients request when they read through this node. */
  reads: Consistency = 'linearizable'
  /** The Raft core of the last process that ended. It shows the log while no process runs. */
  endedRaft: Raft | null = null

  constructor(world: World, dice: Dice, options: Omit<MachineOptions, 'makeStateMachine'>) {
    const makeStateMachine = (): KvMachine => new KvMachine()
    this.machine = new SimMachine(world, dice, { ...options, makeStateMachine })
    this.name = options.name
    this.setSlow(false)
  }

  get isUp(): boolean {
    return this.machine.process !== null
  }

  get isFrozen(): boolean {
    return this.machine.process?.isRunning === false
  }

  get isSlow(): boolean {
    return this.machine.mood.writeUsMin === SLOW_DISK.writeUsMin
  }

  get raft(): Raft | null {
    return this.machine.process?.runtime?.replica?.raft ?? this.endedRaft
  }

  get role(): NodeStatus['role'] | 'down' {
    const { raft, configuration } = this
    if (!this.isUp) return 'down'
    if (raft === null || configuration === null) return 'blank'
    // A process that still loads its snapshot has no core yet.
    if (raft !== this.endedRaft && raft.role !== 'follower') return raft.role
    const { members, voters, votersOutgoing } = configuration
    const memberId = members.find((member) => peerIdOf(member) === raft.self)?.memberId ?? 0
    return [...voters, ...votersOutgoing].includes(memberId) ? 'follower' : 'learner'
  }

  get term(): Term {
    return this.raft?.term ?? 0
  }

  get configuration(): Configuration | null {
    return this.raft?.log.configuration?.record.configuration ?? null
  }

  /** A snapshot has replaced the entries up to here. */
  get baseIndex(): Index {
    return this.raft?.log.base.index ?? 0
  }

  get stableIndex(): Index {
    return this.raft?.log.stableIndex ?? 0
  }

  get commitIndex(): Index {
    return this.raft?.log.commitIndex ?? 0
  }

  /**
   * The index of the last entry. While the node is down, it is the last one that is sure to be on
   * its disk.
   */
  get lastIndex(): Index {
    return this.raft === this.endedRaft ? this.stableIndex : (this.raft?.log.lastIndex ?? 0)
  }

  /** The value in this node's own state machine. Null while it has none. */
  get counter(): number | null {
    // `keyHistory` is the KvMachine itself. It is read directly, because a stale read would give
    // the node an extra turn and change the run.
    const store = this.machine.process?.runtime?.replica?.keyHistory
    return store instanceof KvMachine ? counterIn(store.query(READ)) : null
  }

  entryAt(index: Index): Entry | null {
    if (index <= this.baseIndex || index > this.lastIndex) return null
    return this.raft?.log.entryAt(index) ?? null
  }

  setSlow(isSlow: boolean): void {
    Object.assign(this.machine.mood, isSlow ? SLOW_DISK : FAST_DISK)
  }

  /**
   * Erases the disk and restarts the node. It keeps its key, so the leader sees at once that the
   * member has lost its data (docs/internals/membership.md).
   */
  wipe(): void {
    this.machine.wipe(true)
    this.machine.mayFound = false
    this.endedRaft = null
    this.machine.start()
  }
}
