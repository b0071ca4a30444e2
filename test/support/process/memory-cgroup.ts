/**
 * Real memory limits for the processes of a test. Each group is a new child of the test's own
 * cgroup, and no existing group is changed.
 */
import { randomUUID } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'
import { memoryCgroups } from '../../../base/machine-memory.ts'
import { eventually } from '../wait.ts'

const made: string[] = []

export class MemoryCgroup {
  readonly #path: string
  readonly #isV2: boolean

  /** Throws if the machine does not permit it. */
  constructor(bytes: number) {
    const [own] = memoryCgroups()
    if (own === undefined) throw new Error('this process is in no memory cgroup')
    this.#path = `${own}/raft-p2p-test-${randomUUID()}`
    mkdirSync(this.#path)
    made.push(this.#path)
    this.#isV2 = existsSync(`${this.#path}/memory.max`)
    this.limit(bytes)
    const swap = this.#isV2 ? 'memory.swap.max' : 'memory.swappiness'
    if (existsSync(`${this.#path}/${swap}`)) this.#write(swap, 0)
  }

  /** The words before a command that runs in the group. */
  get prefix(): string[] {
    return ['sh', '-c', 'echo $$ > "$0/cgroup.procs" && exec "$@"', this.#path]
  }

  /** How many processes the kernel has killed for lack of memory. */
  get kills(): number {
    return this.#read(this.#isV2 ? 'memory.events' : 'memory.oom_control', 'oom_kill')
  }

  get anonymousBytes(): number {
    return this.#read('memory.stat', this.#isV2 ? 'anon' : 'rss')
  }

  limit(bytes: number): void {
    this.#write(this.#isV2 ? 'memory.max' : 'memory.limit_in_bytes', bytes)
  }

  #write(file: string, value: number): void {
    writeFileSync(`${this.#path}/${file}`, `${value}`, { flag: 'r+' })
  }

  #read(file: string, field: string): number {
    const text = readFileSync(`${this.#path}/${file}`, 'utf8')
    return Number(new RegExp(`^${field} (\\d+)`, 'm').exec(text)?.[1])
  }
}

/** Prints the reason for a skip if not. */
export function canLimitMemory(): boolean {
  try {
    return new MemoryCgroup(2 ** 29).kills === 0
  } catch {
    console.log('SKIP memory cgroups: not permitted here')
    return false
  }
}

/** Call it after the processes in the groups were ended. */
export async function removeCgroups(): Promise<void> {
  for (const path of made.splice(0)) {
    await eventually(`${path} to be empty`, () => readFileSync(`${path}/cgroup.procs`).length === 0)
    rmdirSync(path)
  }
}
