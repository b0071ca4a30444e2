/** The machines of the soak, and the callers of its programs. */
import { execFileSync, spawnSync } from 'node:child_process'
import { statfsSync } from 'node:fs'
import { Agent, get } from 'node:http'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import * as assert from 'uvu/assert'
import type { Dice } from '../../../node/testing/dice.ts'
import {
  eventually,
  type NodeProcess,
  type Running,
  runtimeCommand,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import type { NatHost } from '../../support/process/nat-lab.ts'

/** Each is also the name of its program's volume. */
export const KINDS = ['sqlite', 'files', 'worker'] as const
export type Kind = (typeof KINDS)[number]

const PORTS = { sqlite: 8080, files: 8081, worker: 8082 }
export const BROKER = join(temporaryDirectory(), 'broker')
const DISK_BYTES = 4 * 2 ** 30
/** It outlasts every pause, so that a caller still hears what a former primary answers. */
const CALL_MS_MAX = 30_000
export const BURST_MS = 1000
/** A write of this size goes into a file of the bucket, and so into chunks. */
export const LARGE_BYTES = 300_000

/** A tmpfs, which is full while its size is reduced to what it holds. */
class Disk {
  readonly path = temporaryDirectory()

  constructor() {
    execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${DISK_BYTES}`, 'none', this.path])
  }

  async fullDuring(work: () => Promise<unknown>): Promise<void> {
    const resize = (bytes: number) =>
      spawnSync('mount', ['-o', `remount,size=${bytes}`, this.path]).status === 0
    // The kernel refuses the size if a file has grown since it was measured.
    await eventually('a full disk', () => {
      const { blocks, bfree, bsize } = statfsSync(this.path)
      // A size of 0 would mean that there is no limit.
      return resize(Math.max(1, blocks - bfree) * bsize)
    })
    await work()
    assert.ok(resize(DISK_BYTES))
  }

  remove(): void {
    execFileSync('umount', ['--lazy', this.path])
  }
}

export class Site {
  readonly name: string
  readonly host: NatHost
  readonly node: NodeProcess
  readonly copies = new Disk()
  readonly chunks = new Disk()
  readonly runs = {} as Record<Kind, Running>
  readonly #program: string

  constructor(name: string, host: NatHost, program: string) {
    const args = `--expect 3 --no-lan --name ${name} --objects-dir ${this.chunks.path}`.split(' ')
    this.name = name
    this.host = host
    this.node = host.start({ data: temporaryDirectory(), args })
    this.#program = program
  }

  start(kind: Kind): void {
    const folder = join(this.copies.path, kind)
    const target = `${PORTS[kind] + 1000}`
    this.runs[kind] = this.command(
      `run ${kind} --volume ${folder} --port ${PORTS[kind]}:${target}`,
      [...['--', process.execPath, '--no-warnings', this.#program, kind, folder, target, BROKER]],
    )
  }

  command(line: string, rest: readonly string[] = []): Running {
    const data = ['--data', `${this.node.options.data}`]
    return this.host.run([...runtimeCommand('node'), ...line.split(' '), ...data, ...rest])
  }

  isPrimary(kind: Kind): boolean {
    const roles = this.runs[kind].stderr.match(/this machine is (the primary|a replica|no longer)/g)
    return roles?.at(-1) === 'this machine is the primary'
  }

  async ask<T>(kind: Kind, path: string, agent: Agent | false = false): Promise<T> {
    const url = `${await this.host.door(PORTS[kind])}${path}`
    const options = { agent, signal: AbortSignal.timeout(CALL_MS_MAX) }
    return new Promise((resolve, reject) =>
      get(url, options, (answer) => resolve(json(answer) as Promise<T>)).on('error', reject),
    )
  }

  tail(): string {
    const runs = KINDS.map(
      (kind) => `${this.name} ${kind}: ${this.runs[kind]?.stderr.slice(-1500)}`,
    )
    return [...runs, `${this.name}: ${this.node.running.stderr.slice(-2500)}`].join('\n')
  }
}

type Answer = { count: number; id: string } | { error: string }

/**
 * Calls one program through all machines, and checks each answer against the earlier ones. An
 * answer has the program's count of writes, and the id of the last one. Two primaries that both
 * answer, or a lost write, give one count to two ids, or let the count fall.
 */
export class Callers {
  readonly kind: Kind
  readonly counts = { writes: 0, large: 0, reads: 0, noSpace: 0, unanswered: 0, jobs: 0 }
  readonly violations: string[] = []
  /** The highest count that was answered. */
  highest = 0
  /** The highest count that a write through each machine has got. */
  readonly written = new Map<Site, number>()
  readonly #ids = new Map<number, string>()
  #calls = 0
  #isStopped = false

  constructor(kind: Kind) {
    this.kind = kind
  }

  /** A call does not wait for the one before, so calls also begin at a primary that is paused. */
  async keepCalling(site: Site, dice: Dice): Promise<void> {
    // With several pools, some open connections are still idle when another primary has answered.
    const pools = Array.from({ length: 6 }, () => new Agent({ keepAlive: true }))
    const pending = new Set<Promise<void>>()
    while (!this.#isStopped) {
      const isLarge = this.kind === 'files' && dice.chance(30_000)
      const bytes = isLarge ? dice.between(LARGE_BYTES, 5 * LARGE_BYTES) : dice.between(1, 6000)
      const id = dice.chance(500_000) ? this.#idAt(site, bytes) : null
      const call = this.#call(site, id, dice.pick([false, ...pools] as const), isLarge)
      pending.add(call)
      void call.then(() => pending.delete(call))
      // Without this back-off, a busy machine would never work off the calls of an outage.
      await sleep(dice.between(200, 1800) * pending.size)
    }
    await Promise.all(pending)
    for (const pool of pools) pool.destroy()
  }

  /**
   * Writes in quick succession. An answer that leaves too early is lost only if a fault follows it
   * at once, which the other calls are too rare for.
   */
  async burst(site: Site, bytes = 100): Promise<void> {
    for (const endMs = performance.now() + BURST_MS; performance.now() < endMs; await sleep(50))
      await this.#call(site, this.#idAt(site, bytes), false, bytes >= LARGE_BYTES)
  }

  /** Takes what the worker has acknowledged by an outgoing call. */
  noteJob({ count, id }: { count: number; id: string }): void {
    const known = this.#ids.getOrInsert(count, id)
    if (known !== id) this.violations.push(`the job ${id} has the count ${count} of ${known}`)
    this.highest = Math.max(this.highest, count)
    this.counts.jobs++
  }

  stop(): void {
    this.#isStopped = true
  }

  /** The ledger must be intact, reach the count `least`, and agree with every answer. */
  check(where: string, ledger: { ids: string[]; integrity: string }, least = this.highest): void {
    const { ids, integrity } = ledger
    const what = `${this.kind} in ${where}`
    assert.is(integrity, 'ok', `${what}: ${integrity ?? JSON.stringify(ledger)}`)
    assert.ok(ids.length >= least, `${what} has ${ids.length} of ${least} writes`)
    assert.is(new Set(ids).size, ids.length, `${what} has a write twice`)
    const differing = [...this.#ids].filter(
      ([count, id]) => count > 0 && count <= ids.length && ids[count - 1] !== id,
    )
    assert.equal(differing, [], `${what} differs from these answers`)
  }

  #idAt(site: Site, bytes: number): string {
    return `${site.name}-${this.#calls++}-${bytes}`
  }

  async #call(site: Site, id: string | null, agent: Agent | false, isLarge: boolean) {
    const least = this.highest + (id === null ? 0 : 1)
    const path = id === null ? '/read' : `/write/${id}`
    const answer = await site.ask<Answer>(this.kind, path, agent).catch(() => null)
    const violate = (why: string) =>
      this.violations.push(`${this.kind} ${path} at ${site.name}: ${JSON.stringify(answer)} ${why}`)
    if (answer === null) this.counts.unanswered++
    else if ('error' in answer) {
      if (/ENOSPC|disk is full/.test(answer.error)) this.counts.noSpace++
      else violate('is not about a full disk')
    } else {
      const known = this.#ids.get(answer.count) ?? answer.id
      if (answer.count < least) violate(`is below ${least}`)
      if (known !== answer.id) violate(`has the count of ${known}`)
      this.#ids.set(answer.count, known)
      this.highest = Math.max(this.highest, answer.count)
      this.counts[id === null ? 'reads' : 'writes']++
      if (id === null) return
      this.written.set(site, Math.max(answer.count, this.written.get(site) ?? 0))
      if (isLarge) this.counts.large++
    }
  }
}
