/**
 * What applying a put costs: processor time and memory, for the key-value machine alone and for the
 * whole replicated state with its sessions. One process, no disk and no network.
 * `npm run bench:apply [-- KEYS...]`; each number of keys has a process of its own.
 */
import { execFileSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { AppliedState } from '../node/state/applied-state.ts'
import { encodeCommandBatch } from '../node/state/command-batch.ts'
import { KvMachine } from '../node/state/kv/kv.ts'
import { encodeCommand, encodeKvOperation } from '../protocol/protocol.ts'
import { SESSION_KEY } from '../test/support/session-key.ts'

const VALUE_BYTES = 256
const SESSIONS = 1000
/** Operations are made ahead, outside the measured time. */
const BATCH = 1000
const OVERWRITES = 300_000
const NOTHING = new Uint8Array(0)

interface Target {
  /** Makes what `apply` takes from an operation, outside the measured time. */
  prepare(operation: Uint8Array): void
  applyAll(): void
}

function memoryBytes(): number {
  for (let i = 0; i < 3; i++) globalThis.gc?.()
  const { heapUsed, external } = process.memoryUsage()
  return heapUsed + external
}

/** A bijection of 32-bit numbers, so that keys come in no order. 24 bytes each. */
function keyOf(number: number): Uint8Array {
  const mixed = Math.imul(number ^ (number >>> 15), 0x2c1b3c6d) >>> 0
  return Buffer.from(`bench/keys/${mixed.toString().padStart(13, '0')}`)
}

function putOf(number: number, round: number): Uint8Array {
  const value = new Uint8Array(VALUE_BYTES).fill(number + round)
  const condition = { type: 'none' } as const
  return encodeKvOperation({ type: 'put', key: keyOf(number), value, condition })
}

function machineTarget(machine: KvMachine): Target {
  let waiting: Uint8Array[] = []
  return {
    prepare: (operation) => waiting.push(operation),
    applyAll: () => {
      for (const operation of waiting) machine.apply(operation)
      waiting = []
    },
  }
}

function stateTarget(applied: AppliedState): Target {
  let waiting: Uint8Array[] = []
  let index = 0
  const add = (command: Partial<Parameters<typeof encodeCommand>[0]>): void => {
    const rest = { session: 0, sessionKey: SESSION_KEY, sequence: 0, firstOutstanding: 0 }
    waiting.push(encodeCommand({ kind: 'openSession', operation: NOTHING, ...rest, ...command }))
  }
  const applyAll = (): void => {
    applied.apply({
      term: 1,
      index: ++index,
      kind: 'command',
      payload: encodeCommandBatch(waiting),
    })
    waiting = []
  }
  for (let i = 0; i < SESSIONS; i++) add({})
  applyAll()
  let puts = 0
  const prepare = (operation: Uint8Array): void => {
    const session = 1 + (puts % SESSIONS)
    const sequence = 1 + Math.floor(puts++ / SESSIONS)
    add({ kind: 'operation', session, sequence, firstOutstanding: sequence, operation })
  }
  return { prepare, applyAll }
}

/** Microseconds of processor time a put, all threads together. */
function measure(target: Target, puts: number, putAt: (i: number) => Uint8Array): number {
  let us = 0
  for (let done = 0; done < puts; done += BATCH) {
    for (let i = done; i < Math.min(puts, done + BATCH); i++) target.prepare(putAt(i))
    const before = process.cpuUsage()
    target.applyAll()
    const { user, system } = process.cpuUsage(before)
    us += user + system
  }
  return us / puts
}

function run(keys: number, what: string): string[] {
  // The first puts of a process run before the code is optimised.
  const warmUp = new KvMachine()
  measure(machineTarget(warmUp), 20_000, (i) => putOf(i % 5000, i))
  const machine = new KvMachine()
  const options = { machine, hashEveryEntries: 1024, hashesKept: 16 }
  const before = memoryBytes()
  const target =
    what === 'machine' ? machineTarget(machine) : stateTarget(new AppliedState(options))
  const insertUs = measure(target, keys, (i) => putOf(i, 0))
  const bytes = (memoryBytes() - before) / keys
  const overwriteUs = measure(target, OVERWRITES, (i) => {
    return putOf((Math.imul(i, 0x9e3779b1) >>> 0) % keys, i)
  })
  let pauseMs = 0
  for (let i = 0; i < 5; i++) {
    const began = performance.now()
    machine.clone()
    pauseMs = Math.max(pauseMs, performance.now() - began)
  }
  // Every write copies what the clone shares.
  const sharedUs = measure(target, OVERWRITES / 10, (i) => {
    return putOf((Math.imul(i, 0x9e3779b1) >>> 0) % keys, i)
  })
  const figures = [insertUs, overwriteUs, sharedUs].map((us) => us.toFixed(2))
  return [...figures, pauseMs.toFixed(1), bytes.toFixed(0)]
}

const [first = '', what = ''] = process.argv.slice(2)
if (what === 'machine' || what === 'state') console.log(JSON.stringify(run(Number(first), what)))
else {
  const sizes = process.argv.slice(2)
  const columns = ['keys', 'part', 'us/insert', 'us/overwrite', 'after clone', 'clone ms', 'B/key']
  console.log(columns.map((column) => column.padStart(12)).join(''))
  for (const keys of sizes.length > 0 ? sizes : ['1000', '100000', '1000000']) {
    for (const part of ['machine', 'state']) {
      const file = fileURLToPath(import.meta.url)
      const text = execFileSync(process.execPath, [...process.execArgv, file, keys, part])
      const row = [keys, part, ...(JSON.parse(text.toString()) as string[])]
      console.log(row.map((cell) => cell.padStart(12)).join(''))
    }
  }
}
