/**
 * Three homes that are 30 ms apart, with uplinks of 20 Mbit/s. `npx tsx bench/homes.ts [CASE]...`
 * after `npm run build`. It needs root, nftables and Python 3. Nothing leaves this machine.
 *
 *   peers    single calls and uploads, in turns with `etcd` and `garage` from the PATH
 *   uploads  what each of three uploads in a row does to the line
 *   follower writes at a follower: a put, a PUT, a free lock and a D1 write
 *   upkeep   what a repair and a backup do to the line
 *   app      an app with a database, from another home than its owner's
 *   volume   a SQLite program under `run`, with each home as its primary; it needs /dev/fuse
 *   jitter   puts, an upload, a repair and a backup while the round trip wanders from 30 to 110 ms
 *   loss     the same, and 0.1 % of the packets are lost
 *   leader   puts in a home with two members, after the far one has become leader
 *
 * `TEST_RELEASE=0.7.0` measures that release instead.
 */
import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { AppNode } from '../test/process/functions/workerd/app-cluster.ts'
import { followerCalls } from '../test/process/homes/follower-calls.ts'
import { ASSET, deployNotes, repeat, sentDuring, upload } from '../test/process/homes/household.ts'
import {
  backupTarget,
  buildTown,
  FAST,
  HOME_LINE,
  HOMES,
  moveIn,
  removeTowns,
  type Town,
  WANDERING,
  WITH_APPS,
} from '../test/process/homes/three-homes.ts'
import { type Machine, machineAt, primaryOf } from '../test/process/volumes/lab.ts'
import { agreed, eventually, leaderOf, ROOT } from '../test/support/process/harness.ts'
import { median, percentile } from './figures.ts'
import { ownSide, peerSide, type Side } from './homes/sides.ts'
import { inTurns } from './objects/turns.ts'

type Figures = Record<string, number>

const PHOTOS = 10
const IDLE_BYTES_PER_SECOND = 150_000

process.env.RAFT_P2P_DHT = 'private'
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { rounds: { type: 'string', default: '3' } },
})

async function msOf(call: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now()
  await call()
  return performance.now() - startMs
}

async function medianMs(call: () => Promise<unknown>, count = 11, pauseMs = 30): Promise<number> {
  const all: number[] = []
  for (; all.length < count; await sleep(pauseMs)) all.push(await msOf(call))
  return median(all)
}

function print(figures: Figures): void {
  for (const [name, value] of Object.entries(figures))
    console.log(name.padEnd(52), value.toFixed(value < 10 ? 2 : 0).padStart(8))
}

async function linesIdle(town: Town): Promise<void> {
  while (Math.max(...(await sentDuring(town, () => sleep(1000)))) > IDLE_BYTES_PER_SECOND);
}

/** Measures the busiest uplink during the work. */
async function onLine(
  town: Town,
  { name, mbit = HOME_LINE.uplinkMbit }: { readonly name: string; readonly mbit?: number },
  work: () => Promise<unknown>,
): Promise<Figures> {
  const stop = repeat(town.lines.uplinks, 100)
  const startMs = performance.now()
  const sent = await sentDuring(town, work)
  const seconds = (performance.now() - startMs) / 1000
  const most = Math.max(...sent)
  const queues = (await stop()).results.map((all) => all[sent.indexOf(most)]?.queuedMs ?? 0)
  queues.sort((a, b) => a - b)
  return {
    [`${name}, s`]: seconds,
    [`${name}: % of the line`]: most / seconds / mbit / 1250,
    [`${name}: added ping, median, ms`]: median(queues),
    [`${name}: added ping, p90, ms`]: percentile(queues, 0.9),
  }
}

async function peers(town: Town): Promise<void> {
  const sides = [ownSide(town, await moveIn(town)), await peerSide()] as const
  await inTurns<Side>(sides, Number(values.rounds), async ({ town, leader, follower }) => {
    const put = (bytes: number) => () => follower.s3('PUT', 'one', randomBytes(bytes))
    const figures: Figures = {
      'put at the leader, ms': await medianMs(leader.put),
      'put at a follower, ms': await medianMs(follower.put),
      'get at a follower, ms': await medianMs(follower.get),
      'PUT of 4 KiB, ms': await medianMs(put(4096), 5),
      'PUT of 200 KiB, ms': await medianMs(put(204_800), 5, 250),
      'HEAD, ms': await medianMs(() => follower.s3('HEAD', 'one')),
    }
    const [sent = 0] = await sentDuring(town, async () => {
      const photos = () => upload(leader.s3, { count: PHOTOS })
      Object.assign(figures, await onLine(town, { name: 'upload' }, photos))
      await linesIdle(town)
    })
    return { ...figures, 'upload: MB sent': sent / 1e6 }
  })
}

async function uploads(town: Town): Promise<void> {
  const [{ s3 }] = await moveIn(town)
  for (const name of ['first', 'second', 'third']) {
    await medianMs(() => s3('PUT', 'one', randomBytes(204_800)), 5, 250)
    print(await onLine(town, { name: `${name} upload` }, () => upload(s3, { count: PHOTOS / 2 })))
    await linesIdle(town)
  }
}

async function follower(town: Town): Promise<void> {
  for (const [name, call] of Object.entries(await followerCalls(town))) {
    await medianMs(call)
    print({ [`${name} at a follower, ms`]: await medianMs(call, 21) })
  }
}

async function upkeep(town: Town): Promise<void> {
  const [first, , third] = await moveIn(town)
  const backup = await backupTarget(town, first)
  await third.node.stop()
  await town.lines.set(HOMES, FAST)
  await upload(first.s3, { count: 2 * PHOTOS })
  await town.lines.set(HOMES, HOME_LINE)
  third.node.restart()
  await third.node.ready()
  print(await onLine(town, { name: 'repair' }, () => first.settled()))
  await town.lines.set(HOMES, { uplinkMbit: 10, bufferMs: 1000 })
  print(await onLine(town, { name: 'backup at 10 Mbit/s', mbit: 10 }, () => backup('run')))
}

async function wandering(town: Town, loss: number): Promise<void> {
  const homes = await moveIn(town)
  const [first, , third] = homes
  const backup = await backupTarget(town, first)
  const photos = () => upload(first.s3, { count: PHOTOS / 2 })
  await third.node.stop()
  await town.lines.set(HOMES, FAST)
  await photos()
  const line = { ...HOME_LINE, ...WANDERING, loss }
  await town.lines.set(HOMES, line)
  await town.lines.set([HOMES.length], { ...line, ...FAST })
  third.node.restart()
  await third.node.ready()
  print(await onLine(town, { name: 'repair' }, () => first.settled()))
  print({ 'put at a follower, ms': await medianMs(ownSide(town, homes).follower.put) })
  print(await onLine(town, { name: 'upload' }, photos))
  await linesIdle(town)
  print(await onLine(town, { name: 'backup' }, () => backup('run')))
}

async function app(town: Town): Promise<void> {
  const homes = await moveIn(town, { args: [...WITH_APPS, '--functions-idle', '3s'] })
  const [first, second] = homes
  await deployNotes(homes)
  const ask = (path: string) => () => second.app(`/notes/${path}`)
  const times = async (when: string): Promise<void> =>
    print({
      [`one query${when}, ms`]: await medianMs(ask('read'), 11, 200),
      [`a page of ten queries${when}, ms`]: await medianMs(ask('page'), 11, 200),
    })
  await times('')
  await Promise.all([
    upload(first.s3, { count: PHOTOS }),
    sleep(3000).then(() => times(' during an upload')),
  ])
  await linesIdle(town)
  await ask('read')()
  if ((await ask('a.txt')()) !== ASSET)
    throw new Error('the asset has other bytes than were deployed')
  print({ 'an asset, ms': await medianMs(ask('a.txt')) })
  const isAsleep = () => homes.every(({ node }) => new AppNode(node, '').instancePids.length === 0)
  await eventually('the app to sleep', () => isAsleep() || sleep(1000, false), 120_000)
  print({ 'an asset of the sleeping app, ms': await msOf(ask('a.txt')) })
  print({ 'the query that wakes it, ms': await msOf(ask('read')) })
}

async function volume(town: Town): Promise<void> {
  const homes = await moveIn(town)
  const machines = await Promise.all(homes.map(({ host, node }) => machineAt(host, node)))
  const localSyncs = ({ node }: Machine) => ['--data', `${node.options.data}`, '--fsync', 'local']
  for (const one of machines)
    Object.assign(one, { program: `${ROOT}/bench/volume-program.mjs` }).start(localSyncs(one))
  await town.lines.set(HOMES, FAST)
  await (await primaryOf(machines)).ask('/grow/200', 600_000)
  await sleep(20_000)
  await linesIdle(town)
  await town.lines.set(HOMES, HOME_LINE)
  for (const [at, primary] of machines.entries()) {
    const others = machines.filter((one) => one !== primary)
    const replica = others[0] as typeof primary
    await Promise.all(others.map(({ run }) => run.stop()))
    await primaryOf(machines)
    for (const one of others) one.start(localSyncs(one))
    await primaryOf(machines)
    const isLeader = (await leaderOf(homes.map(({ node }) => node))) === primary.node
    const write = () => medianMs(() => primary.ask('/write'), 100)
    await write()
    let writeMs = 0
    const startMs = performance.now()
    const sent = await sentDuring(town, async () => {
      writeMs = await write()
    })
    const busyMs = performance.now() - startMs
    const idle = await sentDuring(town, () => sleep(busyMs))
    print({
      [`write, with the primary at ${isLeader ? 'the leader' : 'a follower'}, ms`]: writeMs,
      '  bytes on its uplink for each write': ((sent[at] ?? 0) - (idle[at] ?? 0)) / 100,
      '  read, ms': await medianMs(() => primary.ask('/read')),
      '  write through a replica, new connection, ms': await medianMs(() => replica.ask('/write')),
    })
  }
}

async function leader(town: Town): Promise<void> {
  const homes = await moveIn(town)
  const nodes = homes.map(({ node }) => node)
  const far = homes[2].node
  // An operator's transfer would be respected, so the far member has to win an election.
  for (let node = await leaderOf(nodes); node !== far; node = await leaderOf(nodes)) {
    await node.kill()
    await agreed(nodes.filter((other) => other !== node))
    node.restart()
  }
  await town.lines.set([0, 1], { ...FAST, rttMs: 0 })
  await town.lines.set([2], { rttMs: 2 * HOME_LINE.rttMs })
  const { put } = ownSide(town, homes).leader
  print({ 'put while the far member leads, ms': await medianMs(put) })
  const hasMoved = async () => (await leaderOf(nodes)) !== far || sleep(1000, false)
  const movedMs = await msOf(() => eventually('a near leader', hasMoved, 600_000))
  print({ 'leadership moves after, s': movedMs / 1000, 'put then, ms': await medianMs(put) })
}

const CASES: Record<string, (town: Town) => Promise<void>> = {
  peers,
  uploads,
  follower,
  upkeep,
  jitter: (town) => wandering(town, 0),
  loss: (town) => wandering(town, 0.001),
  app,
  volume,
  leader,
}
for (const name of positionals.length > 0 ? positionals : Object.keys(CASES)) {
  const run = CASES[name]
  if (run === undefined)
    throw new Error(`a case must be one of ${Object.keys(CASES).join(', ')}, but is "${name}"`)
  await buildTown().then(run).finally(removeTowns)
}
process.exit()
