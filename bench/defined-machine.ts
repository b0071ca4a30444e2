/**
 * What a command of `defineMachine` costs at 100,000 entries, as a multiple of its cost at 1,000:
 * alone, and through a node. The sizes take turns, and the exit code is 1 when a ratio is above 2.
 * `npm run bench:machine`.
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { encodeCall, readResult } from '../protocol/calls.ts'
import { createNode, defineMachine, type StateMachine } from '../server/node.ts'
import { median } from './figures.ts'

interface State {
  entries: Record<string, { n: number }>
  list: { n: number }[]
}

/** Runs the commands, and gives back what it holds. */
interface Target {
  run(calls: readonly (readonly [string, number])[]): Promise<void>
  close(): Promise<void>
}

const SIZES = [1_000, 100_000]
const RATIO_MAX = 2
const ROUNDS = 9
/** More than the entries between two hashes of the state. */
const CALLS = 1200

/** Each pair leaves the size as it was. */
const CASES = {
  set: ['set', 'set'],
  'add, delete': ['add', 'delete'],
  'push, pop': ['push', 'pop'],
  'push, shift': ['push', 'shift'],
} as const

function machineWith(size: number): StateMachine {
  const list = Array.from({ length: size }, (_, n) => ({ n }))
  return defineMachine<State>({
    initial: { list, entries: Object.fromEntries(list.map((item) => [`k${item.n}`, item])) },
    commands: {
      set: (state, n: number) => Reflect.set(state.entries, `k${(n * 7919) % size}`, { n }),
      add: (state, n: number) => Reflect.set(state.entries, `new${n}`, { n }),
      delete: (state, n: number) => delete state.entries[`new${n}`],
      push: (state, n: number) => state.list.push({ n }),
      pop: (state) => state.list.pop(),
      shift: (state) => state.list.shift(),
    },
  })()
}

async function alone(machine: StateMachine): Promise<Target> {
  return {
    async run(calls) {
      for (const [name, n] of calls) readResult(machine.apply(encodeCall(name, [n])))
      machine.hash()
    },
    close: async () => {},
  }
}

async function throughNode(machine: StateMachine): Promise<Target> {
  const data = mkdtempSync(join(tmpdir(), 'rp-bench-'))
  const options = { topic: data, data, expect: 1, dht: 'off', lan: false, listen: '127.0.0.1:0' }
  const node = await createNode(options, { machine, log: false })
  await node.ready()
  const db = await node.client()
  return {
    async run(calls) {
      for (const [name, n] of calls) await db.call(name, [n])
    },
    async close() {
      await node.stop()
      rmSync(data, { recursive: true })
    },
  }
}

/** CPU time for each call. */
async function microseconds(target: Target, names: readonly string[]): Promise<number> {
  const calls = Array.from({ length: CALLS }, (_, at) => [names[at % 2] ?? '', at >> 1] as const)
  const before = process.cpuUsage()
  await target.run(calls)
  const { user, system } = process.cpuUsage(before)
  return (user + system) / CALLS
}

console.log('| commands | run | µs at 1,000 | µs at 100,000 | ratio |\n|---|---|---|---|---|')
for (const [where, open] of Object.entries({ alone, 'through a node': throughNode })) {
  const targets = await Promise.all(SIZES.map((size) => open(machineWith(size))))
  for (const [name, names] of Object.entries(CASES)) {
    const times = targets.map((): number[] => [])
    for (let round = 0; round < ROUNDS; round++) {
      for (const [at, target] of targets.entries())
        times[at]?.push(await microseconds(target, names))
    }
    const [small = 0, large = 0] = times.map(median)
    const cells = [name, where, small.toFixed(0), large.toFixed(0), (large / small).toFixed(2)]
    console.log(`| ${cells.join(' | ')} |`)
    if (large > RATIO_MAX * small) process.exitCode = 1
  }
  for (const target of targets) await target.close()
}
