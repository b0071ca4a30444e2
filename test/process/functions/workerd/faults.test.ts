// timeout: 600 s
// long
/**
 * A counter and a register, in a Durable Object and in D1, and a queue, in three homes behind NAT.
 * The faults hit the home that runs the register's object, and then the one that runs the database.
 * `BALLAST_MB=100` makes the register's object and the database that large.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Operation } from '../../../sim/history.ts'
import { checkLinearizable, explain } from '../../../sim/linear/linearizable.ts'
import { cleanUp } from '../../../support/process/harness.ts'
import {
  createNatLab,
  type NatHost,
  type NatLab,
  natLabAllowed,
} from '../../../support/process/nat-lab.ts'
import { story } from '../../../support/story.ts'
import { useAllState } from './all-state.ts'
import { type AppNode, ownerOf, signalAll, startApps } from './app-cluster.ts'
import { databaseOwnerOf } from './database-owner.ts'

const BALLAST_MB = Number(process.env.BALLAST_MB ?? 3)
const KINDS = ['object', 'd1']
const inLab = natLabAllowed() ? test : test.skip
const step = story(inLab)
const nowUs = () => Math.round(performance.now() * 1000)

let lab: NatLab
let apps: AppNode[]
const history: Operation[] = []
/** Each count has the times of its call. A null count is an increment whose fate is unknown. */
const counts: { kind: string; callUs: number; returnUs: number; count: number | null }[] = []
const queued: string[] = []
const loops: Promise<void>[] = []
let serial = 0
let isOver = false

async function useRegister(app: AppNode, key: string, op: 'get' | 'put'): Promise<boolean> {
  const [callUs, value] = [nowUs(), op === 'put' ? `v${serial++}` : null]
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
  while (!isOver) await sleep((await step()) ? 300 : 1000)
}

function freeze(pids: readonly number[]): () => void {
  signalAll(pids, 'SIGSTOP')
  return () => signalAll(pids, 'SIGCONT')
}

/** Each begins a fault, and returns the function that ends it. */
const FAULTS: Record<string, (app: AppNode) => () => unknown> = {
  'a partition': (app) => {
    const host = lab.hosts[apps.indexOf(app)] as NatHost
    host.cut()
    return () => host.heal()
  },
  'a killed instance': (app) => {
    signalAll(app.instancePids, 'SIGKILL')
    return () => {}
  },
  'a frozen instance': (app) => freeze(app.instancePids),
  'a frozen node': (app) => freeze([app.node.pid]),
  'a frozen machine': (app) => freeze(app.pids),
  'a killed machine': (app) => {
    signalAll(app.pids, 'SIGKILL')
    return () => app.node.kill().then(() => app.node.restart())
  },
}

test.after(async () => {
  isOver = true
  await lab?.close()
  await cleanUp()
})

step('every binding works across the homes', async () => {
  lab = await createNatLab(['keep', 'keep', 'keep'])
  apps = await startApps(lab.hosts.map((machine) => ({ machine })))
  await apps[0]?.deployStateful()
  await useAllState(apps)
  for (const kind of KINDS)
    await apps[0]?.until(`${kind}-grow/register`, (size) => size > BALLAST_MB * 1e6)
  for (const app of apps) {
    loops.push(repeat(() => enqueue(app)))
    for (const kind of KINDS) {
      loops.push(repeat(() => increment(app, kind)))
      for (const op of ['get', 'put'] as const) loops.push(repeat(() => useRegister(app, kind, op)))
    }
  }
})

for (const [at, [name, begin]] of Object.entries(FAULTS).entries()) {
  step(`the others take over after ${name}, and the old owner serves no stale read`, async () => {
    const owner = await ownerOf(apps, 'register')
    const other = apps.find((app) => app !== owner) as AppNode
    // A pending write blocks an object's reads, which would hide a stale one. So this object gets
    // no other requests.
    await owner.until(`object-write/quiet-${at}?old`)
    const end = begin(owner)
    await other.until(`object-write/quiet-${at}?new`)
    const read = owner.send(`object-read/quiet-${at}`)
    for (const kind of KINDS) await other.until(`${kind}-read/register`)
    await end()
    assert.is.not((await read).text, '"old"')
    assert.is(await owner.until(`object-read/quiet-${at}`), 'new')
  })
}

for (const name of ['a partition', 'a frozen instance', 'a killed machine']) {
  step(`the database moves after ${name}, and its old owner serves no stale read`, async () => {
    const owner = await databaseOwnerOf(apps)
    const other = apps.find((app) => app !== owner) as AppNode
    await owner.until('d1-write/moved?old')
    const end = FAULTS[name]?.(owner)
    await other.until('d1-write/moved?new')
    const read = owner.send('d1-read/moved')
    await end?.()
    assert.is.not((await read).text, '"old"')
    assert.is(await owner.until('d1-read/moved'), 'new')
    assert.is.not(await databaseOwnerOf(apps), owner)
  })
}

step(
  'the registers and counters are linearizable, and every queued message has arrived',
  async () => {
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
  },
)

test.run()
