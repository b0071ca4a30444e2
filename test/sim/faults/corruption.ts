/**
 * Machines whose state goes wrong, as memory or a bug would do it: not what they answer, so that
 * the other checks still hold for them, but what they would answer if anybody asked for it. The
 * cluster has to notice (rule 13), and nobody else may be suspected.
 */
import { majority } from '../../../node/raft/quorum.ts'
import type { PeerId } from '../../../node/raft/types.ts'
import type { Dice } from '../../../node/testing/dice.ts'
import type { SimMachine, SimProcess } from '../../../node/testing/sim-machine.ts'
import { DefinedPassenger } from '../defined-passenger.ts'
import { wrong } from '../failure.ts'
import { RegisterMachine } from '../register-machine.ts'

/** Fewer voters have no majority without one of them. */
const VOTERS_MIN = 3

export class Corruption {
  readonly #states = new Map<number, RegisterMachine>()
  readonly #corrupt = new Set<SimProcess>()
  /** Machines whose newest snapshot cannot be read. */
  readonly #spoiled = new Set<number>()
  readonly #dice: Dice
  #spoiledPpm: number

  /**
   * `spoiledPpm`: how many snapshots cannot be read, as a bug of the state machine would have it.
   */
  constructor(dice: Dice, spoiledPpm: number) {
    this.#dice = dice
    this.#spoiledPpm = spoiledPpm
  }

  /** From now on every snapshot can be read. */
  mend(): void {
    this.#spoiledPpm = 0
  }

  /**
   * A snapshot that can be read is not refused, and one that cannot be read is never used. `fields`
   * are those of a log event.
   */
  heard(process: SimProcess, event: string, fields: object): void {
    const { index, options } = process.machine
    const isSpoiled = this.#spoiled.has(index)
    if (event === 'snapshot.saved' && isSpoiled) {
      wrong('read-back', `${options.name} uses a snapshot that cannot be read`)
    }
    // Without a code it is an older file that was damaged where it lay.
    const { code, reason } = fields as { readonly code?: string; readonly reason?: string }
    const isRefused = event === 'snapshot.unreadable' && code === 'corrupt-snapshot'
    // The snapshot of a corrupt state does not have the hash that it names, so that the node is
    // right to refuse it.
    if (isRefused && !isSpoiled && !this.isCorrupt(process)) {
      wrong('read-back', `${options.name} cannot read what it has written: ${reason}`)
    }
  }

  /** For the life that begins now. */
  makeStateMachine(index: number, hasPassenger: boolean): RegisterMachine {
    const spoils = (): boolean => {
      const isSpoiled = this.#dice.chance(this.#spoiledPpm)
      if (isSpoiled) this.#spoiled.add(index)
      else this.#spoiled.delete(index)
      return isSpoiled
    }
    const state = new RegisterMachine(
      undefined,
      { spoils },
      hasPassenger ? new DefinedPassenger() : null,
    )
    this.#states.set(index, state)
    return state
  }

  /** A minority, and one at a time, so that a majority can know better. */
  strike(machine: SimMachine, voters: number): boolean {
    const { process } = machine
    const state = this.#states.get(machine.index)
    const isMember = process?.runtime?.replica?.committed != null
    if (process === null || state === undefined || !isMember) return false
    if (voters < VOTERS_MIN || this.#living.length > 0) return false
    state.corrupt()
    this.#corrupt.add(process)
    return true
  }

  isCorrupt(process: SimProcess): boolean {
    return this.#corrupt.has(process)
  }

  look(process: SimProcess): void {
    if (!comparisonOf(process)?.quarantined || this.isCorrupt(process)) return
    wrong('quarantine', `${process.machine.options.name} is in quarantine, and its state is right`)
  }

  /**
   * Null: everybody whose state is wrong knows it; or, where too few are left to know better,
   * somebody raises an alarm.
   */
  unnoticed(members: readonly SimMachine[], voters: readonly PeerId[]): string | null {
    const [process] = this.#living.filter((one) => !comparisonOf(one)?.quarantined)
    if (process === undefined) return null
    const all = members.flatMap((machine) => machine.process ?? [])
    const right = all.filter((one) => voters.includes(one.peer) && !this.isCorrupt(one))
    const isAlarmed = all.some((one) => comparisonOf(one)?.alarm != null)
    if (isAlarmed && right.length < majority(voters.length)) return null
    return `nobody has noticed that the state of ${process.machine.options.name} is wrong`
  }

  /** A restart makes the state anew from the log. */
  get #living(): SimProcess[] {
    return [...this.#corrupt].filter((process) => process.machine.process === process)
  }
}

function comparisonOf(process: SimProcess) {
  return process.runtime?.replica?.comparison
}
