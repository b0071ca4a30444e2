/**
 * The trial of the file store: five machines take files of all sizes, two are killed for good under
 * that load, and one is added. files-soak.ts runs it with 1 GB; files.test.ts with less.
 */
import { strict as assert } from 'node:assert'
import { randomBytes } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { request } from 'node:http'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { eventually, type RuntimeName } from '../../support/process/harness.ts'
import { hashOf, StoreMachine } from './file-store.ts'

export interface Trial {
  /** The machines' data directories are `n1` to `n6` in it. */
  readonly place: string
  readonly bytes: number
  readonly chunkBytes: number
  /** More flags of `files.js join`. */
  readonly flags: readonly string[]
  readonly deadlineMs: number
  readonly log: (line: string) => void
}

/** A look at all disks costs processor time that the machines need. */
const LOOK_MS = 250
const COPIES = 3
const IMBALANCE_MAX = 0.15
/** The last two are killed. */
const RUNTIMES = ['node', 'bun', 'deno', 'node', 'node'] as const
/** Of the files, in chunks. */
const SIZES = [0, 0.001, 0.03, 0.5, 1, 2.2, 7.5, 25]

/** Throws when the store breaks a promise. Resolves with the machines that still run. */
export async function runTrial(trial: Trial, files = new Files(trial)): Promise<StoreMachine[]> {
  const { place } = trial
  const flags = ['--chunk', `${trial.chunkBytes}`, ...trial.flags]
  const start = (runtime: RuntimeName, at: number): StoreMachine =>
    new StoreMachine({ place, name: `n${at + 1}`, expect: RUNTIMES.length, runtime, flags })
  const machines = RUNTIMES.map(start)
  await Promise.all(machines.map((machine) => machine.url()))
  const lost = machines.splice(COPIES)

  await interruptUpload(machines, trial)
  const killing = async (): Promise<void> => {
    await eventually('half of the load', () => files.bytes > trial.bytes / 2, trial.deadlineMs)
    await Promise.all(lost.map(({ running }) => running.kill()))
    trial.log(`killed two machines at ${files.bytes} bytes`)
  }
  await Promise.all([killing(), ...machines.map((machine) => files.upload(machine))])
  trial.log(`stored ${files.hashes.size} files, ${files.bytes} bytes; ${files.repeats} repeats`)
  await files.check(machines)
  await files.settle(machines)

  const newcomer = start('node', RUNTIMES.length)
  await newcomer.url()
  machines.push(newcomer)
  await eventually('a first chunk', () => newcomer.chunks.length > 0, trial.deadlineMs)
  await files.settle(machines)

  const [chunk = ''] = newcomer.chunks
  const path = join(newcomer.chunkFolder, chunk)
  writeFileSync(path, 'damaged')
  await files.check([newcomer])
  await files.settle(machines)
  assert.equal(hashOf(readFileSync(path)), chunk)
  trial.log('a damaged chunk is healed')
  return machines
}

/** `settle` finds the chunks of this upload if they stay. */
async function interruptUpload(machines: readonly StoreMachine[], trial: Trial): Promise<void> {
  const url = `${await machines[0]?.url()}/interrupted`
  const upload = request(url, { method: 'PUT' }).on('error', () => {})
  upload.write(randomBytes(3 * trial.chunkBytes))
  await eventually('a part of the upload', () => machines.some(({ chunks }) => chunks.length > 0))
  upload.destroy()
}

/** What the store must hold. */
export class Files {
  readonly hashes = new Map<string, string>()
  bytes = 0
  /** Uploads that failed and were sent again. */
  repeats = 0
  /** Of each file, the size of each chunk. */
  readonly #chunks = new Map<string, Map<string, number>>()
  readonly #trial: Trial

  constructor(trial: Trial) {
    this.#trial = trial
  }

  async upload(machine: StoreMachine): Promise<void> {
    const { bytes, chunkBytes } = this.#trial
    while (this.bytes < bytes) {
      const size = Math.ceil((SIZES[this.hashes.size % SIZES.length] ?? 0) * chunkBytes)
      const body = randomBytes(Math.min(size, bytes - this.bytes))
      this.bytes += body.length
      await this.put(machine, `file/${this.hashes.size}`, body)
    }
  }

  /** Repeats until it is acknowledged. */
  async put(machine: StoreMachine, name: string, body: Buffer<ArrayBuffer>): Promise<void> {
    const { chunkBytes, deadlineMs } = this.#trial
    const chunks = new Map<string, number>()
    for (let at = 0; at < body.length; at += chunkBytes) {
      const chunk = body.subarray(at, at + chunkBytes)
      chunks.set(hashOf(chunk), chunk.length)
    }
    this.hashes.set(name, hashOf(body))
    this.#chunks.set(name, chunks)
    const url = await machine.url()
    const put = async (): Promise<boolean> => {
      const answer = await fetch(`${url}/${name}`, { method: 'PUT', body }).catch(() => null)
      if (answer?.status !== 201) this.repeats++
      return answer?.status === 201
    }
    await eventually(() => `the upload of ${name}\n${machine.running.tail()}`, put, deadlineMs)
  }

  /** Resolves with the chunks that it had. */
  async remove(machine: StoreMachine, name: string): Promise<string[]> {
    await machine.remove(name)
    const chunks = [...(this.#chunks.get(name)?.keys() ?? [])]
    this.hashes.delete(name)
    this.#chunks.delete(name)
    return chunks
  }

  /** Reads each file through one of these machines. A read may fail, but never give other bytes. */
  async check(machines: readonly StoreMachine[]): Promise<void> {
    for (const [at, [name, hash]] of [...this.hashes].entries()) {
      const url = `${await machines[at % machines.length]?.url()}/${name}`
      const body = await eventually(url, () =>
        fetch(url)
          .then((answer) => (answer.ok ? answer.arrayBuffer() : undefined))
          .catch(() => undefined),
      )
      assert.equal(hashOf(new Uint8Array(body)), hash, url)
    }
    this.#trial.log('every file is whole')
  }

  /** Waits until the disks hold each chunk exactly COPIES times, evenly, and nothing else. */
  async settle(machines: readonly StoreMachine[]): Promise<void> {
    const sizes = new Map([...this.#chunks.values()].flatMap((chunks) => [...chunks]))
    const wanted = [...sizes.keys()].flatMap((id) => Array(COPIES).fill(id)).sort()
    const fair =
      (COPIES * [...sizes.values()].reduce((sum, size) => sum + size, 0)) / machines.length
    let seen = ''
    const isSettled = async (): Promise<boolean> => {
      await pause(LOOK_MS)
      const held = machines.map(({ chunks }) => chunks)
      const bytes = held.map((ids) => ids.reduce((sum, id) => sum + (sizes.get(id) ?? 0), 0))
      const imbalance = Math.max(...bytes.map((one) => Math.abs(one / fair - 1)))
      const percent = (100 * imbalance).toFixed(1)
      seen = `${held.flat().length} of ${wanted.length} copies, balance within ${percent} %`
      return `${held.flat().sort()}` === `${wanted}` && imbalance <= IMBALANCE_MAX
    }
    await eventually(() => `the repair: ${seen}`, isSettled, this.#trial.deadlineMs)
    this.#trial.log(`${machines.length} machines: ${seen}`)
  }
}
