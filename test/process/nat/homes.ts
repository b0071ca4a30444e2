/**
 * What the tests and the soak of clusters behind NAT share. Nodes find each other with nothing but
 * the topic and `--bootstrap`.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import * as assert from 'uvu/assert'
import {
  agreed,
  DEADLINE_MS,
  eventually,
  list,
  type NodeOptions,
  type NodeProcess,
  put,
  putUntilAcknowledged,
  type RuntimeName,
} from '../../support/process/harness.ts'
import type { NatHost } from '../../support/process/nat-lab.ts'

/** Between requests during waits that take seconds. */
const PAUSE_MS = 250

export interface Formed {
  readonly nodes: NodeProcess[]
  /** From the start of the processes to the first acknowledged write. */
  readonly firstWriteMs: number
}

export async function formCluster(
  hosts: readonly NatHost[],
  runtimes: readonly RuntimeName[] = [],
  optionsOf: () => NodeOptions = () => ({}),
): Promise<Formed> {
  const startMs = performance.now()
  const nodes = hosts.map((host, i) =>
    host.start({ ...optionsOf(), runtime: runtimes[i] ?? 'node' }),
  )
  const last = nodes.at(-1) as NodeProcess
  await putUntilAcknowledged(await last.ready(2 * DEADLINE_MS), 'first', 'write')
  const firstWriteMs = performance.now() - startMs
  await agreed(nodes)
  return { nodes, firstWriteMs }
}

/**
 * Waits until the links from `node` to the other members have these carriers, in alphabetical
 * order.
 */
export async function hasCarriers(node: NodeProcess, wanted: string): Promise<void> {
  let seen = ''
  await eventually(
    () => `the carriers "${wanted}"; seen: "${seen}"\n${node.running.tail()}`,
    async () => {
      const links = (await node.status()).members.map(({ link, carrier }) => carrier ?? link)
      seen = links
        .filter((link) => link !== 'self')
        .sort()
        .join(' ')
      return seen === wanted || sleep(PAUSE_MS, false)
    },
    2 * DEADLINE_MS,
  )
}

let writers = 0

/** Writes new keys through one node, a few a second, until `finish`. */
export class Writer {
  readonly #prefix = `writer${writers++}/`
  readonly #acknowledged: string[] = []
  readonly #loop: Promise<void>
  #isStopped = false

  constructor(node: NodeProcess) {
    this.#loop = this.#write(node)
  }

  /** Waits until more writes are acknowledged than by now. One may have been under way. */
  async goesOn(): Promise<void> {
    const wanted = this.#acknowledged.length + 2
    await eventually('writes go on', () => this.#acknowledged.length >= wanted, 2 * DEADLINE_MS)
  }

  /** Every acknowledged write can be read at each of these nodes. */
  async finish(nodes: readonly NodeProcess[]): Promise<void> {
    this.#isStopped = true
    await this.#loop
    for (const node of nodes) {
      const stored = await list(await node.url(), this.#prefix)
      const lost = this.#acknowledged.filter((key) => !stored.has(key))
      assert.equal(lost, [])
    }
  }

  async #write(node: NodeProcess): Promise<void> {
    const url = await node.url()
    for (let n = 0; !this.#isStopped && node.running.exit === null; n++) {
      const key = `${this.#prefix}${n}`
      if ((await put(url, key, '')).status === 200) this.#acknowledged.push(key)
      await sleep(PAUSE_MS)
    }
  }
}
