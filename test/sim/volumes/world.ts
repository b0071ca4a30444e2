/**
 * Three machines share a volume. Each goes through the steps of volumes/volume.ts and
 * volumes/primary.ts with the production parts, and with a random program in place of the mount.
 */

import { rmSync } from 'node:fs'
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import * as assert from 'uvu/assert'
import type { Client } from '../../../client/client.ts'
import { onAbort } from '../../../client/signals.ts'
import { Dice } from '../../../node/testing/dice.ts'
import { Contents } from '../../../volumes/copy/contents.ts'
import { LocalCopy } from '../../../volumes/copy/local-copy.ts'
import type { VolumeFolder } from '../../../volumes/folder.ts'
import { FileSystem } from '../../../volumes/fuse/file-system.ts'
import { writeBase } from '../../../volumes/log/base-writer.ts'
import { Checkpoint, encodeCheckpoint } from '../../../volumes/log/checkpoint.ts'
import { LogReader } from '../../../volumes/log/log-reader.ts'
import { LogWriter } from '../../../volumes/log/log-writer.ts'
import { restore } from '../../../volumes/log/restore.ts'
import { Upkeep } from '../../../volumes/log/upkeep.ts'
import { Restorer } from '../../../volumes/restorer.ts'
import { Room } from '../../../volumes/room.ts'
import { type BaseRecord, Outdated, type VolumeStore } from '../../../volumes/store.ts'
import { Term } from '../../../volumes/term.ts'
import { temporaryDirectory } from '../../support/storage/storage.ts'
import { Cluster, InjectedFault, type Process } from './cluster.ts'
import { RandomProgram, stateOf } from './model.ts'

const TAKEOVERS = 6
/** No lease expires by itself. */
const TTL_MS = 3_600_000
const NEVER = new AbortController().signal

/** The states that one primary went through. */
interface History {
  readonly states: string[]
  /** The position of the last state for which `stored()` has resolved. */
  stored: number
  /** The position of the state with which its successor began. */
  inherited: number
}

type Disk = Pick<VolumeFolder, 'checkpoint' | 'incoming'> & { contents: Contents }

const begin = (store: VolumeStore): Promise<Term | null> =>
  Term.begin({ store, ttlMs: TTL_MS, say() {}, candidate: { id: 'sim' } })

async function ask<T>(request: () => Promise<T>, signal: AbortSignal): Promise<T> {
  for (;;) {
    try {
      return await request()
    } catch (error) {
      if (!(error instanceof InjectedFault) || signal.aborted) throw error
    }
  }
}

export class VolumeWorld {
  readonly #dice: Dice
  readonly #cluster: Cluster
  readonly #count: (what: string) => void
  readonly #folder = temporaryDirectory()
  readonly #over = new AbortController()
  readonly #histories: History[] = []
  readonly #findings: unknown[] = []
  #restores = 0

  /** `count` is told of each situation that the world reaches. */
  constructor(client: Client, seed: number, count: (what: string) => void) {
    this.#dice = new Dice(seed)
    this.#count = count
    this.#cluster = new Cluster(client, new Dice(this.#dice.next()), {
      newBase: async () => {
        this.#requireCurrent(await this.#freshState(), 'a new base with its log')
      },
      count,
      fail: (error) => this.#fail(error),
    })
  }

  /** Rejects with the first finding. */
  async run(): Promise<void> {
    const term = (await begin(this.#cluster.store)) as Term
    const copy = LocalCopy.empty(new Contents(`${this.#folder}/0`), 0o755)
    const files = new FileSystem({ copy, isLocal: () => false })
    const program = new RandomProgram(files, this.#dice)
    for (let left = 40; left > 0; left--) program.step()
    await writeBase(
      { term, copy, log: { cut: () => 0, stored: async () => {} } },
      { volumeId: 'v' },
    )
    this.#histories.push({ states: [program.state], stored: 0, inherited: 0 })
    copy.contents.close()
    await term.lease.release()
    await Promise.all([0, 1, 2].map((machine) => this.#runMachine(`${this.#folder}/${machine}`)))
    await this.#cluster.settle()
    if (this.#findings.length === 0) this.#requireCurrent(await this.#freshState(), 'the end')
    rmSync(this.#folder, { recursive: true })
    if (this.#findings.length > 0) throw this.#findings[0]
  }

  async #runMachine(folder: string): Promise<void> {
    const disk = { contents: new Contents(folder), checkpoint: null, incoming: '' }
    while (!this.#over.signal.aborted) {
      const process: Process = { stop: new AbortController() }
      const { signal } = process.stop
      const forget = onAbort(this.#over.signal, () => process.stop.abort())
      await this.#round(process, disk).catch((error) => {
        if (error instanceof Outdated) this.#count('outdated replica')
        else if (!isInterruption(error, signal)) this.#fail(error)
      })
      forget()
      disk.contents.close()
      // Only a kill loses the checksums, which are in memory.
      if (signal.aborted) disk.contents = new Contents(folder)
      process.stop.abort()
      await this.#cluster.expire(process)
    }
  }

  async #round(process: Process, disk: Disk): Promise<void> {
    const { contents } = disk
    const { signal } = process.stop
    const store = this.#cluster.storeOf(process)
    const first = (await ask(() => store.base(signal), signal)) as BaseRecord
    const restorer = new Restorer(
      store,
      disk as VolumeFolder,
      'sim',
      new Room(store, contents, 'sim'),
    )
    const resumed = await ask(() => restorer.resume(first, signal), signal).catch((error) =>
      error instanceof Outdated ? null : Promise.reject(error),
    )
    if (resumed !== null) this.#count('resumed copy')
    disk.checkpoint = null
    const copy = resumed ?? (await restore({ store, contents, signal }, first))
    const reader = new LogReader(store, copy, signal)
    let term: Term | null = null
    try {
      while (term === null) {
        const last = this.#histories.length - 1
        const { stored } = this.#histories[last] as History
        const revision = await reader.catchUp((request) => ask(request, signal))
        const recent = this.#histories.slice(last).flatMap(({ states }) => states)
        assert.ok(recent.includes(stateOf(copy), stored), 'a replica must have a current state')
        if (await ask(() => store.primary(signal), signal)) await reader.follow(revision)
        else term = await ask(() => begin(store), signal)
      }
      const { lease } = term
      onAbort(signal, () => void lease.release())
      await reader.catchUp((request) => ask(request, signal))
      const base = (await ask(() => store.base(signal), signal)) as BaseRecord
      const history = await this.#takeOver(process, copy, base)
      const start = resumed === null ? 'base after restore' : 'base after resume'
      const kind = base.sequence > first.sequence ? 'base after noteBase' : start
      await this.#lead({ term, copy, base, history }, () => this.#count(kind))
    } finally {
      reader.close()
      await term?.lease.release()
      // A power cut leaves no checkpoint.
      if (this.#dice.below(4) > 0) await restorer.save(copy, first)
    }
  }

  async #takeOver(
    { isDeposed, stop }: Process,
    copy: LocalCopy,
    base: BaseRecord,
  ): Promise<History> {
    const state = stateOf(copy)
    const history = { states: [state], stored: 0, inherited: 0 }
    // A machine that was deposed before it began must not be able to store any change.
    if (isDeposed) return history
    const checkpoint = await Checkpoint.decode(
      await encodeCheckpoint(copy, { clusterId: 'sim', base }),
    )
    const reopened = await checkpoint.open(new Contents(copy.contents.folder), NEVER)
    assert.is(stateOf(reopened), state, 'a checkpoint must give the same state')
    reopened.contents.close()
    const fresh = await this.#freshState()
    stop.signal.throwIfAborted()
    assert.is(state, fresh, 'a successor must have the same state as a fresh restore')
    const last = this.#histories.at(-1) as History
    last.inherited = this.#requireCurrent(state, 'a successor')
    history.inherited = Number.POSITIVE_INFINITY
    if (this.#histories.push(history) > TAKEOVERS) this.#over.abort()
    return history
  }

  async #lead(
    parts: { term: Term; copy: LocalCopy; base: BaseRecord; history: History },
    onBase: () => void,
  ): Promise<void> {
    const { term, copy, base, history } = parts
    const dice = this.#dice
    const writer = new LogWriter(term, copy, () => upkeep)
    const files = new FileSystem({ copy, isLocal: () => false, log: (one) => writer.add(one) })
    const program = new RandomProgram(files, dice)
    const change = async (count: number): Promise<void> => {
      for (let left = count; left > 0 && !term.ended.aborted; left--) {
        program.step()
        if (program.state !== history.states.at(-1)) history.states.push(program.state)
        await nextTurn()
      }
    }
    const stored = async (): Promise<void> => {
      const position = history.states.length - 1
      await writer.stored()
      this.#cluster.mayLoseFile(term.lease.id)
      history.stored = Math.max(history.stored, position)
      assert.ok(position <= history.inherited, 'a change counts as stored that the successor lacks')
    }
    // The program is at its busiest while a base is being written.
    const cut = (): number => {
      onBase()
      nextTurn()
        .then(() => change(dice.below(5)))
        .catch((error) => this.#fail(error))
      return writer.cut()
    }
    const limits = {
      inlineCount: dice.between(2, 6),
      inlineBytes: 20_000,
      logBytes: dice.pick([2000, 2000, 50_000]),
      manifestWeight: 1,
      inspectionMs: 300,
    }
    const upkeep: Upkeep = new Upkeep({ term, copy, log: { cut, stored }, say() {} }, base, limits)
    for (const entry of await term.persist((signal) => term.store.log(signal))) upkeep.note(entry)
    const work = async (): Promise<void> => {
      while (!term.ended.aborted) {
        await change(dice.between(1, 2))
        // A timer may end a batch at any time, so that several are under way.
        if (dice.below(4) === 0) writer.cut()
        await (dice.below(4) === 0 ? sleep(dice.below(20)) : stored())
      }
    }
    const report = (error: unknown): void => {
      if (!isInterruption(error, term.ended)) this.#fail(error)
    }
    await Promise.all([upkeep.run().catch(report), work().catch(report)])
  }

  /** Returns the state's position in the last primary's history. */
  #requireCurrent(state: string, what: string): number {
    const { states, stored } = this.#histories.at(-1) as History
    const position = states.lastIndexOf(state)
    if (position < stored)
      assert.is(state, states[stored], `${what} must have state ${stored} or later: ${position}`)
    return position
  }

  /** Returns the state that a new machine gets. */
  async #freshState(): Promise<string> {
    const { store } = this.#cluster
    const contents = new Contents(`${this.#folder}/fresh-${this.#restores++}`)
    const base = (await store.base(NEVER)) as BaseRecord
    const copy = await restore({ store, contents, signal: NEVER }, base)
    const reader = new LogReader(store, copy, NEVER)
    try {
      await reader.catchUp((request) => request())
      return stateOf(copy)
    } finally {
      reader.close()
      contents.close()
      rmSync(contents.folder, { recursive: true })
    }
  }

  #fail(error: unknown): void {
    this.#findings.push(error)
    this.#over.abort()
  }
}

/** Whether the error stems from a fault of the simulation, or from the end of a term. */
function isInterruption(error: unknown, signal: AbortSignal): boolean {
  const { name, code, message } = error as Error & { code?: string }
  if (error instanceof InjectedFault || error === signal.reason) return true
  return (
    name === 'AbortError' ||
    code === 'aborted' ||
    /no longer the primary|lost contact/.test(message)
  )
}
