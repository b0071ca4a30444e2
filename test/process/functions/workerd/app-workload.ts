/**
 * Clients of the stateful app at every node: a counter and a register, in a Durable Object and in
 * D1, and a queue. A test file has one such workload.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import * as assert from 'uvu/assert'
import type { Operation } from '../../../sim/history.ts'
import { checkLinearizable, explain } from '../../../sim/linear/linearizable.ts'
import type { AppNode } from './app-cluster.ts'

export const KINDS = ['object', 'd1']
const nowUs = () => Math.round(performance.now() * 1000)

let apps: readonly AppNode[]
const history: Operation[] = []
/** Each count has the times of its call. A null count is an increment whose fate is unknown. */
const counts: { kind: string; callUs: number; returnUs: number; count: number | null }[] = []
const queued: string[] = []
const loops: Promise<void>[] = []
let serial = 0
let pauseMs = 0
let isOver = false

async function useRegister(app: AppNode, key: string, op: 'get' | 'put'): Promise<boolean> {
  const callUs = nowUs()
  const value = op === 'put' ? `v${serial++}` : null
  const { status, text } = await app.send(
    op === 'put' ? `${key}-write/register?${value}` : `${key}-read/register`,
  )
  const call = { client: apps.indexOf(app), op, key, value, expected: null, callUs }
  if (status !== 200) history.push({ ...call, returnUs: null, status: 'unknown', output: null })
  else
    history.push({
      ...call,
      returnUs: nowUs(),
      status: 'ok',
      output: op === 'get' ? JSON.parse(text) : null,
    })
  return status === 200
}

async function increment(app: AppNode, kind: string): Promise<boolean> {
  const callUs = nowUs()
  const { status, text } = await app.send(`${kind}-increment/counter`)
  counts.push({ kind, callUs, returnUs: nowUs(), count: status === 200 ? Number(text) : null })
  return status === 200
}

async function enqueue(app: AppNode): Promise<boolean> {
  const name = `message-${serial++}`
  return (await app.send(`send/${name}?1`)).status === 200 && queued.push(name) > 0
}

async function repeat(step: () => Promise<boolean>): Promise<void> {
  while (!isOver) await sleep((await step()) ? pauseMs : pauseMs + 700)
}

export function startWorkload(all: readonly AppNode[], pause = 300): void {
  ;[apps, pauseMs] = [all, pause]
  for (const app of apps) {
    loops.push(repeat(() => enqueue(app)))
    for (const kind of KINDS) {
      loops.push(repeat(() => increment(app, kind)))
      for (const op of ['get', 'put'] as const) loops.push(repeat(() => useRegister(app, kind, op)))
    }
  }
}

export function stopWorkload(): void {
  isOver = true
}

/** Stops the clients. Registers and counters must be linearizable, and each message must arrive. */
export async function checkWorkload(): Promise<void> {
  isOver = true
  await Promise.all(loops)
  const verdict = checkLinearizable(history)
  assert.is(verdict.ok, true, verdict.ok === false ? explain(verdict) : 'the search gave up')
  for (const kind of KINDS) {
    assert.ok(history.filter(({ key, output }) => key === kind && output !== null).length > 10)
    const all = counts.filter((one) => one.kind === kind)
    const known = all.flatMap((one) => (one.count === null ? [] : { ...one, count: one.count }))
    assert.is(new Set(known.map(({ count }) => count)).size, known.length)
    for (const one of known) {
      assert.ok(known.every(({ returnUs, count }) => returnUs >= one.callUs || count < one.count))
      assert.ok(one.count <= all.filter(({ callUs }) => callUs <= one.returnUs).length)
    }
    const total = await apps[0]?.until(`${kind}-read/counter`)
    assert.ok(
      known.length > 10 && known.every(({ count }) => count <= total) && total <= all.length,
    )
  }
  assert.ok(queued.length > 10)
  await apps[0]?.until('arrived', (names) => queued.every((name) => names.includes(name)))
  const reads = history.filter(({ status }) => status === 'ok').length
  console.log(
    `${reads} of ${history.length} calls of registers succeeded; ${queued.length} messages`,
  )
}
