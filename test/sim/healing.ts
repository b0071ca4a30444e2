/**
 * The kind half of a world: everything is mended, for all or only for as many as a majority needs,
 * and then there must be progress within a bound. What is asked here is liveness; what must never
 * be false is asked by the oracle all the time.
 */
import { type PeerId, peerIdOf } from '../../node/raft/types.ts'
import type { Replica } from '../../node/replica/replica.ts'
import { Dice } from '../../node/testing/dice.ts'
import type { SimMachine, SimProcess } from '../../node/testing/sim-machine.ts'
import type { Timeline } from '../../node/testing/timeline.ts'
import { halvesOf, isQuorum } from './configurations.ts'
import { SimFailure } from './failure.ts'
import type { Corruption } from './faults/corruption.ts'
import type { SimOptions } from './options.ts'
import type { Oracle } from './oracle.ts'
import type { Roster } from './roster.ts'
import { PROBE } from './wire.ts'

export interface HealingWorld {
  readonly options: SimOptions
  readonly timeline: Timeline
  readonly machines: readonly SimMachine[]
  readonly roster: Roster
  readonly oracle: Oracle
  readonly corruption: Corruption
  /** Lets the world live until then, or until it has failed or `stop` holds. */
  readonly until: (atUs: number, stop: () => boolean) => Promise<void>
  readonly hasFailed: () => boolean
  /** What clients wait for; null: nothing. */
  readonly waiting: () => string | null
  readonly count: (what: string, by: number) => void
}

const SECOND_US = 1_000_000
/** A fifth of a second at a time, the kind world is asked whether it has agreed. */
const LOOK_US = 200_000
/** Founding and links to machines that were away need their own time before the first question. */
const SETTLE_US = 2 * SECOND_US
const SNAPSHOT_US_MAX = 60 * SECOND_US

/** One world in so many loses its quorum once more at its end. */
const LOSSES_EVERY = 4

function saysNoQuorum(process: SimProcess | null): boolean {
  const alarms = process?.runtime?.status().alarms ?? []
  return alarms.some(({ kind }) => kind === 'no-quorum')
}

export class Healing {
  readonly #world: HealingWorld
  /** Who must be well. */
  #core: readonly SimMachine[]
  #endUs: number
  #asked = 0
  /** A majority is away on purpose. */
  #isShort = false

  constructor(world: HealingWorld) {
    this.#world = world
    this.#core = this.#chooseCore()
    this.#endUs = world.timeline.nowUs + world.options.kindUs
  }

  /** Those who shall live are started, the others are gone for good. */
  start(): void {
    for (const machine of this.#world.machines) {
      if (this.#core.includes(machine)) this.#startSurely(machine)
      else machine.kill('killed')
    }
  }

  /** Whoever supervises a node of the core starts it again, unless it was removed. */
  ended(machine: SimMachine): void {
    if (this.#core.includes(machine)) this.#startSurely(machine)
  }

  async run(): Promise<void> {
    const { timeline, hasFailed, count } = this.#world
    const startedUs = timeline.nowUs
    await this.#waitFor(() => this.#disagreement())
    if (hasFailed()) return
    count('kind: seconds to agree', Math.ceil((timeline.nowUs - startedUs) / SECOND_US))
    // The cluster is of use again: through every node that belongs to it.
    const members = this.#core.filter((machine) => this.#memberOn(machine) !== null)
    for (const machine of members) await this.#probe(machine)
    if (!hasFailed()) this.#corruptOne(members)
    if (!hasFailed()) await this.#waitFor(() => this.#disagreement() ?? this.#unnoticed())
    if (!hasFailed()) await this.#loseQuorum()
    if (!hasFailed()) await this.#restartFromSnapshots()
  }

  /**
   * In the cruel half most states that go wrong are cured by a restart before the members have
   * compared them.
   */
  #corruptOne(members: readonly SimMachine[]): void {
    const { options, corruption, oracle, count } = this.#world
    if (options.faults.corruptState === 0 || members.length === 0) return
    const voters = oracle.configurations.newest?.record.configuration.voters.length ?? 0
    const machine = new Dice(options.seed ^ 0xc044).pick(members)
    if (corruption.strike(machine, voters)) count('kind: a state goes wrong', 1)
  }

  /**
   * All voters but a few are gone for a while: each member that is left must say so and refuse at
   * once, and then go on.
   */
  async #loseQuorum(): Promise<void> {
    const { options, oracle, hasFailed, count } = this.#world
    const configuration = oracle.configurations.newest?.record.configuration
    if (configuration === undefined || options.seed % LOSSES_EVERY !== 0) return
    const core = this.#core
    const halves = halvesOf(configuration)
    // A new member that has no log yet does not know who the voters are.
    const members = this.#able().filter((machine) => {
      return core.includes(machine) && this.#memberOn(machine)?.committed != null
    })
    const left: SimMachine[] = []
    for (const machine of new Dice(options.seed ^ 0x105e).shuffle(members)) {
      const peers = new Set([...left, machine].map(({ index }) => this.#world.roster.peerOn(index)))
      if (!isQuorum(halves, (peer) => peers.has(peer))) left.push(machine)
    }
    if (left.length === 0) return
    count('kind: a quorum is lost', 1)
    this.#core = left
    this.#isShort = true
    for (const machine of core) if (!left.includes(machine)) machine.kill('killed')
    const refused = new Set<SimMachine>()
    await this.#waitFor(() => {
      const silent = left.find(({ process }) => !saysNoQuorum(process))
      if (silent !== undefined) return `${silent.options.name} does not say that the quorum is lost`
      for (const machine of left) if (!refused.has(machine)) this.#expectRefusal(machine, refused)
      return left.every((machine) => refused.has(machine)) ? null : 'a write waits without a quorum'
    })
    if (hasFailed()) return
    this.#isShort = false
    this.#core = core
    for (const machine of core) if (!left.includes(machine)) this.#startSurely(machine)
    await this.#waitFor(() => this.#disagreement())
  }

  /** Its time would be up long after the end of the world. */
  #expectRefusal(machine: SimMachine, refused: Set<SimMachine>): void {
    const request = { type: 'command', command: PROBE, timeoutMs: 86_400_000 } as const
    machine.process?.request(request, (answer) => {
      if (!answer.ok && answer.error.code === 'no-leader' && !answer.error.maybeApplied) {
        refused.add(machine)
      }
    })
  }

  /** The oracle compares the hash of each state that comes back with what is known of its index. */
  async #restartFromSnapshots(): Promise<void> {
    const { options, timeline, until, hasFailed } = this.#world
    const members = this.#core.filter((machine) => this.#memberOn(machine) !== null)
    let waiting = members.length
    for (const { process } of members) {
      process?.run(() => {
        // A node whose state is in doubt makes none, and reads its log again.
        process.runtime?.backup((backup) => {
          waiting--
          if (!('code' in backup)) backup.close()
        })
      })
    }
    const endUs = timeline.nowUs + SNAPSHOT_US_MAX
    while (waiting > 0 && !hasFailed() && timeline.nowUs < endUs) {
      await until(timeline.nowUs + LOOK_US, () => waiting === 0)
    }
    if (waiting > 0 && !hasFailed()) {
      throw new SimFailure('liveness', 'snapshot', `${waiting} nodes wrote no snapshot`)
    }
    this.#endUs = timeline.nowUs + options.kindUs
    // Whoever supervises them starts them again.
    for (const machine of this.#core) machine.kill('killed')
    if (!hasFailed()) await this.#waitFor(() => this.#disagreement())
  }

  /**
   * A state that is wrong is noticed where hashes are noted, which is every few entries: one more
   * is written each time.
   */
  #unnoticed(): string | null {
    const { corruption, oracle } = this.#world
    const members = this.#core.filter((machine) => this.#memberOn(machine) !== null)
    const { newest } = oracle.configurations
    const voters = newest === null ? [] : halvesOf(newest.record.configuration).flat()
    const why = corruption.unnoticed(members, voters)
    const request = { type: 'command', command: PROBE, timeoutMs: 10_000 } as const
    if (why !== null) members[this.#asked++ % members.length]?.process?.request(request, () => {})
    return why
  }

  /** `why`: what is missing yet, null when nothing is. */
  async #waitFor(why: () => string | null): Promise<void> {
    const { timeline, until, hasFailed } = this.#world
    await until(timeline.nowUs + SETTLE_US, () => false)
    while (!hasFailed()) {
      this.#widen()
      const missing = why()
      if (missing === null) return
      if (timeline.nowUs >= this.#endUs) {
        throw new SimFailure('liveness', 'kind', `after healing: ${missing}`)
      }
      await until(timeline.nowUs + LOOK_US, () => false)
    }
  }

  /**
   * Everybody who can be, or as few as can decide whatever configuration is in some log. Those that
   * founded nothing yet need each other.
   */
  #chooseCore(): SimMachine[] {
    const { options, machines, roster } = this.#world
    const able = machines.filter(({ index }) => !roster.ruined.has(index))
    if (options.healAll || !roster.isFounded) return able
    const dice = new Dice(options.seed ^ 0xc02e)
    const well = dice.shuffle(this.#able())
    let least = 1
    while (least < well.length && !this.#decides(well.slice(0, least))) least++
    return well.slice(0, dice.between(least, Math.max(well.length, least)))
  }

  /**
   * A change that had its answers when the world became kind may come into a log only now; then
   * whoever it needs must live, or nobody could ever decide again.
   */
  #widen(): void {
    const { roster, count } = this.#world
    if (this.#isShort) return
    const more = this.#able().filter((machine) => !this.#core.includes(machine))
    while (roster.isFounded && more.length > 0 && !this.#decides(this.#core)) {
      const machine = more.shift() as SimMachine
      count('kind: one more is needed', 1)
      this.#core = [...this.#core, machine]
      this.#startSurely(machine)
    }
  }

  #decides(machines: readonly SimMachine[]): boolean {
    const { roster, oracle } = this.#world
    const peers = new Set(machines.map(({ index }) => roster.peerOn(index)))
    return isQuorum(oracle.configurations.halves(oracle.commitIndex), (peer) => peers.has(peer))
  }

  /** Machines of members whose disk is not lost. */
  #able(): SimMachine[] {
    const { machines, roster } = this.#world
    const members = this.#members()
    return machines.filter(
      ({ index }) => !roster.ruined.has(index) && members.has(roster.peerOn(index) ?? ''),
    )
  }

  /** Of every configuration that may be in force. */
  #members(): Set<PeerId> {
    const { configurations, commitIndex } = this.#world.oracle
    const newest = configurations.newest?.record.configuration.members ?? []
    return new Set([...newest.map(peerIdOf), ...configurations.halves(commitIndex).flat()])
  }

  #startSurely(machine: SimMachine): void {
    if (machine.start() || this.#world.hasFailed()) return
    const { refusal } = machine
    const text = refusal === null ? 'died at its start' : `${refusal.code}: ${refusal.message}`
    throw new SimFailure('liveness', 'start', `${machine.options.name} does not start: ${text}`)
  }

  /**
   * Null: all members in the core follow one leader, have applied the same, the others know what
   * they are, and no client waits.
   */
  #disagreement(): string | null {
    const leaders = new Set<string>()
    const { newest } = this.#world.oracle.configurations
    if (newest !== null && newest.record.configuration.votersOutgoing.length > 0) {
      return `configuration ${newest.index} is joint and was not left`
    }
    for (const machine of this.#core) {
      const why = this.#isWell(machine)
      if (why !== null) return why
      const raft = this.#memberOn(machine)?.raft
      if (raft !== undefined) leaders.add(raft.leader ?? '')
    }
    if (leaders.size !== 1) return `${leaders.size} leaders are followed`
    const unsettled = this.#unsettled() ?? this.#world.oracle.revocations.unfinished
    if (unsettled !== null) return unsettled
    return this.#world.waiting()
  }

  #isWell(machine: SimMachine): string | null {
    const { corruption, oracle, roster } = this.#world
    const { process, options } = machine
    const { name } = options
    const runtime = process?.runtime ?? null
    const isRemoved = roster.removed.has(machine.index)
    if (process === null || runtime === null) return isRemoved ? null : `${name} is not running`
    if (oracle.configurations.isRemoved(process.storageId)) {
      // When most voters that it knew are gone too, nobody can confirm it: then its operator must
      // hear of it.
      const isTold = runtime.status().alarms.some(({ kind }) => kind === 'removal-unconfirmed')
      return isTold ? null : `${name} was removed, and runs without an alarm`
    }
    if (runtime.clusterId === null) {
      // Under the key of a founder a blank disk may have to wait for its operator
      // (docs/internals/founding.md, F7 and F8).
      return roster.keptKeys.has(machine.index) ? null : `${name} belongs to no cluster`
    }
    const replica = this.#memberOn(machine)
    if (replica === null) return null
    const { log } = replica.raft
    const isAside = corruption.isCorrupt(process) && replica.comparison.quarantined
    if (!isAside && !runtime.readiness().ready) return `${name}: ${runtime.readiness().reason}`
    if (saysNoQuorum(process)) return `${name} still says that the quorum is lost`
    const commit = oracle.commitIndex
    if (log.commitIndex === commit && log.appliedIndex === commit) return null
    return `${name} is at index ${log.appliedIndex}/${log.commitIndex}, and ${commit} is committed`
  }

  /** With everybody well, the autopilot has let in who waits, and made the number of voters odd. */
  #unsettled(): string | null {
    const { options, oracle, corruption } = this.#world
    const { autopilot, healAll } = options
    if (autopilot === null || !healAll) return null
    const { settings, configuration, access } = oracle.configurations.newest?.record ?? {}
    const { voters = [], learners = [] } = configuration ?? {}
    const votersMax = Number(settings?.maxVoters ?? autopilot.maxVoters)
    const living = this.#core.filter(
      ({ process }) =>
        process?.clusterId != null && !oracle.configurations.isRemoved(process.storageId),
    )
    const outside = living.filter((machine) => this.#memberOn(machine) === null)
    // Once the secret was renewed, nobody enters without an invitation.
    const isOpen = (access?.epoch ?? 0) === 0
    if (autopilot.admit === 'auto' && isOpen && outside.length > 0) {
      return `${outside.map((one) => one.options.name).join(', ')} waits for admission`
    }
    const able = living.filter((machine) => {
      const id = this.#memberOn(machine)?.committed?.configuration.members.find(
        (one) => peerIdOf(one) === machine.process?.peer,
      )?.memberId
      return id !== undefined && learners.includes(id)
    })
    // A machine whose state is in doubt gets no vote.
    const isAble = able.some(({ process }) => process !== null && !corruption.isCorrupt(process))
    const isEven = voters.length % 2 === 0 && voters.length < votersMax
    return isEven && isAble ? `${voters.length} vote, and another one could` : null
  }

  /** Null unless it is a member by the newest committed configuration. */
  #memberOn({ process }: SimMachine): Replica | null {
    const replica = process?.runtime?.replica ?? null
    const members = this.#world.oracle.configurations.newest?.record.configuration.members ?? []
    const isMember = process !== null && members.some((one) => peerIdOf(one) === process.peer)
    return isMember ? replica : null
  }

  /**
   * A write through this node, asked again where it is refused or cut off: a client would do the
   * same.
   */
  async #probe(machine: SimMachine): Promise<void> {
    const { timeline, until, hasFailed } = this.#world
    let answered = false
    const ask = (): void => {
      if (answered) return
      let refused = false
      machine.process?.request({ type: 'command', command: PROBE, timeoutMs: 10_000 }, (answer) => {
        refused = !answer.ok
        if (refused) timeline.after(LOOK_US, ask)
        else answered = true
      })
      timeline.after(20 * SECOND_US, () => !refused && ask())
    }
    ask()
    // The autopilot may find that it is needed no more.
    while (!hasFailed() && !answered && this.#memberOn(machine) !== null) {
      if (timeline.nowUs >= this.#endUs) {
        const what = `no write succeeds through ${machine.options.name}`
        throw new SimFailure('liveness', 'probe', what)
      }
      await until(timeline.nowUs + LOOK_US, () => answered)
    }
  }
}
