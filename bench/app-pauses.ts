/**
 * How long a stateful app on three nodes takes no writes.
 * `npx tsx bench/app-pauses.ts CASE [COUNT]` after `npm run build`. It needs root and nftables.
 * Nothing leaves this machine.
 *
 *   faults   COUNT kills and partitions (18), of each node in turn. Keys are written beside the app
 *   mixed    the same, and 1 s into each fault a second node is cut off for 3 s, or loses its disk
 *   deploy   a new version after COUNT objects were used (12,000)
 *
 * `TEST_RELEASE=0.7.0` measures that release instead.
 */
import { renameSync, rmSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { OBJECTS_FOLDER } from '../directory/file-names.ts'
import {
  type AppNode,
  STATEFUL_APP,
  signalAll,
  startApps,
} from '../test/process/functions/workerd/app-cluster.ts'
import { BUILD } from '../test/support/process/disk-cluster.ts'
import { type Answer, cleanUp, eventually, put } from '../test/support/process/harness.ts'
import { createNatLab, type NatHost } from '../test/support/process/nat-lab.ts'
import { withRange } from './figures.ts'

type Write = (app: AppNode) => Promise<Answer>

const WRITES: Record<string, Write> = {
  keys: async ({ node }) => put(await node.url(), 'key', 'value'),
  D1: (app) => app.send('d1-increment/counter'),
  object: (app) => app.send('object-increment/counter'),
}

/** A short fault ends during the takeover, and a long one after it. */
const FAULTS_MS = [8000, 2500]

const FAULTS: Record<string, (app: AppNode, host: NatHost, ms: number) => Promise<unknown>> = {
  async 'a partition'(_, host, ms) {
    host.cut()
    await sleep(ms)
    host.heal()
  },
  async 'a killed node'({ node }, _, ms) {
    await node.kill()
    await sleep(ms)
    node.restart()
  },
  async 'a power cut'(app, host, ms) {
    host.cut()
    signalAll(app.pids, 'SIGKILL')
    await Promise.all([app.node.kill(), sleep(ms)])
    host.heal()
    app.node.restart()
  },
}

/** Each of these hits a second node while one of FAULTS lasts. */
const SECOND_FAULTS: typeof FAULTS = {
  'a partition': FAULTS['a partition'] as (typeof FAULTS)[string],
  async 'a vanished disk'({ node }, _, ms) {
    const folder = `${node.options.data}/${OBJECTS_FOLDER}`
    renameSync(folder, `${folder}.away`)
    await sleep(ms)
    rmSync(folder, { recursive: true, force: true })
    renameSync(`${folder}.away`, folder)
  },
}

/** One caller at each node writes until `work` has ended. Returns the longest gap in seconds. */
async function longestGap(apps: AppNode[], write: Write, work: Promise<unknown>): Promise<number> {
  let endMs = Number.POSITIVE_INFINITY
  let gapMs = 0
  const call = async (app: AppNode): Promise<void> => {
    for (let lastMs = performance.now(); lastMs < endMs; await sleep(100)) {
      const { status, text } = await write(app)
      gapMs = Math.max(gapMs, performance.now() - lastMs)
      if (status === 200) lastMs = performance.now()
      else if (gapMs > 120_000) throw new Error(`no write for two minutes: ${status} ${text}`)
    }
  }
  const ended = work.finally(() => {
    endMs = performance.now()
  })
  await Promise.all([ended, ...apps.map(call)])
  return gapMs / 1000
}

async function faults(count = 18, isMixed = false): Promise<void> {
  const lab = await createNatLab(['open', 'open', 'open'])
  try {
    const apps = await startApps(lab.hosts.map((machine) => ({ ...BUILD, machine })))
    await apps[0]?.deployStateful()
    const kinds = Object.entries(FAULTS)
    const rounds: number[][] = []
    for (let round = 0; round < count; round++) {
      const victim = apps[round % 3] as AppNode
      const [name, fault] = kinds[Math.floor(round / 3) % 3] as (typeof kinds)[number]
      const faultMs = FAULTS_MS[Math.floor(round / 9) % 2] as number
      const next = (round + 1) % 3
      const [also, second] = (isMixed && Object.entries(SECOND_FAULTS)[round % 2]) || []
      const work = Promise.all([
        sleep(500).then(() => fault(victim, lab.hosts[round % 3] as NatHost, faultMs)),
        sleep(1500).then(() => second?.(apps[next] as AppNode, lab.hosts[next] as NatHost, 3000)),
      ]).then(() => victim.until('d1-increment/counter'))
      const others = apps.filter((app) => app !== victim)
      const gaps = await Promise.all(
        Object.values(WRITES).map((write) => longestGap(others, write, work)),
      )
      const what = `${name} of ${faultMs} ms${also ? `, and ${also}` : ''}`
      console.log(`${what}: ${gaps.map((one) => one.toFixed(1)).join(', ')} s`)
      rounds.push(gaps)
    }
    for (const [at, name] of Object.keys(WRITES).entries()) {
      const gaps = rounds.map((round) => round[at] as number)
      console.log(`${name}: ${withRange(gaps, 1)} s`)
    }
  } finally {
    await lab.close()
  }
}

async function deploy(count = 12_000): Promise<void> {
  const apps = await startApps([BUILD, BUILD, BUILD])
  const [first] = apps as [AppNode]
  await first.deployStateful()
  let next = 0
  const fill = async (app: AppNode): Promise<void> => {
    while (next++ < count) await app.until(`object-write/${next}?value`)
  }
  await Promise.all(apps.flatMap((app) => Array.from({ length: 6 }, () => fill(app))))
  // workerd evicts an idle object after ten seconds.
  await sleep(15_000)
  const isReplaced = (): boolean => apps.every((app) => app.instancePids.length === 1)
  const work = first.raft('deploy', STATEFUL_APP).then(() => eventually('its end', isReplaced))
  const gap = await longestGap(apps, WRITES.object as Write, work)
  console.log(`a deploy after ${count} objects: ${gap.toFixed(1)} s`)
}

process.env.RAFT_P2P_DHT = 'private'
const [name = '', count] = process.argv.slice(2)
const run = { faults, deploy, mixed: (rounds?: number) => faults(rounds, true) }[name]
if (run === undefined) throw new Error(`the case must be faults, mixed or deploy, but is "${name}"`)
await run(count === undefined ? undefined : Number(count)).finally(cleanUp)
process.exit()
