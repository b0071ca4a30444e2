// timeout: 2700 s
// long
/**
 * Three programs run on three machines for `SOAK_MINUTES`, 30 by default, and at least until each
 * fault has happened once. Restore points and backups are taken beside the faults. No answered
 * write may be lost, and at most one primary may answer. The seed draws the faults and the calls.
 */

import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { buildSync } from 'esbuild'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { whyNeeded } from '../../../cli/service/restart.ts'
import { Dice } from '../../../node/testing/dice.ts'
import {
  agreed,
  cleanUp,
  eventually,
  leaderOf,
  ROOT,
  Running,
  raft,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { createNatLab, type NatLab, natLabAllowed } from '../../support/process/nat-lab.ts'
import { SEED } from '../../support/seed.ts'
import { mayMount } from './lab.ts'
import { BROKER, BURST_MS, Callers, KINDS, type Kind, LARGE_BYTES, Site } from './soak-site.ts'

const SOAK_MS = Number(process.env.SOAK_MINUTES ?? 30) * 60_000
const LEASE_MS = 3000
const RECOVERY_MS = 120_000

const dice = new Dice(SEED)
const root = temporaryDirectory()
const program = join(root, 'program.mjs')
const target = `${root}/backups --no-encryption`
const callers = KINDS.map((kind) => new Callers(kind))
/** Each has the highest answered count of each program at its start. */
const backups: { id: number; counts: number[] }[] = []
const tally: Record<string, number> = {}
let lab: NatLab | undefined
let sites: Site[] = []

const nodes = () => sites.map(({ node }) => node)
const callersOf = (kind: Kind) => callers[KINDS.indexOf(kind)] as Callers
const othersOf = (site: Site) => sites.filter((one) => one !== site)
const processesOf = (site: Site) => [site.node.running, ...Object.values(site.runs)]
const briefly = () => sleep(dice.between(200, LEASE_MS / 2))
const beyondLease = () => sleep(dice.between(2 * LEASE_MS, 4 * LEASE_MS))
const anyTime = () => dice.pick([briefly, beyondLease])()

function note(what: string): void {
  tally[what] = (tally[what] ?? 0) + 1
}

/** A command may fail only with an error that matches `excuse`, and then gives null. */
async function command(site: Site, line: string, excuse?: RegExp): Promise<string | null> {
  const running = site.command(line)
  if ((await running.ended(120_000)).code === 0) return running.stdout
  assert.ok(
    excuse?.test(running.stdout + running.stderr),
    `${line} at ${site.name}: ${running.tail()}`,
  )
  return null
}

async function pause(processes: Running[], wait: () => Promise<void>): Promise<void> {
  for (const one of processes) one.signal('SIGSTOP')
  await wait()
  for (const one of processes) one.signal('SIGCONT')
}

/** Kills the processes, and starts them again after `meanwhile`. */
async function kill(site: Site, processes: Running[], meanwhile = anyTime): Promise<void> {
  await Promise.all(processes.map((one) => one.kill()))
  await meanwhile()
  if (processes.includes(site.node.running)) site.node.restart()
  for (const kind of KINDS) if (processes.includes(site.runs[kind])) site.start(kind)
}

/** A local copy is never synced, so a power cut may leave any of its files in any of these ways. */
function damageCopies(site: Site): void {
  // The number of files depends on timing, so they must not draw from the dice of the faults.
  const own = new Dice(dice.below(2 ** 31))
  for (const kind of KINDS) {
    const folder = join(site.copies.path, kind, 'raft-p2p-volume/contents')
    for (const name of fs.readdirSync(folder)) {
      const path = join(folder, name)
      const bytes = fs.readFileSync(path)
      const at = own.below(bytes.length + 1)
      own.pick([
        () => {},
        () => fs.rmSync(path),
        () => fs.truncateSync(path, at),
        () => fs.writeFileSync(path, bytes.fill(0, at, Math.min(bytes.length, at + 4096))),
      ])()
    }
  }
}

async function cutOff(cut: Site[], meanwhile: () => Promise<void>): Promise<void> {
  for (const { host } of cut) host.cut()
  await meanwhile()
  for (const { host } of cut) host.heal()
}

function route(verb: 'add' | 'del', from: Site, to: Site): void {
  const [file = '', ...args] = from.host.prefix
  execFileSync(file, [...args, 'ip', 'route', verb, 'blackhole', to.host.address])
}

/** Each begins in a healthy cluster. `site` is most often the primary of `kind`. */
const FAULTS: Record<string, (site: Site, kind: Kind) => Promise<unknown>> = {
  'kill of run': (site, kind) => kill(site, [site.runs[kind]]),
  'kill of a node': (site) => kill(site, [site.node.running]),
  'kill of both': (site) => kill(site, processesOf(site)),
  // The line is cut first, so that no peer sees a connection close.
  'power cut': (site) =>
    cutOff([site], () =>
      kill(site, processesOf(site), () => anyTime().then(() => damageCopies(site))),
    ),
  'short pause': (site, kind) => pause(dice.pick([[site.runs[kind]], processesOf(site)]), briefly),
  'long pause of run': (site, kind) => pause([site.runs[kind]], beyondLease),
  'long pause of a node': (site) => pause([site.node.running], beyondLease),
  'long pause of both': (site) => pause(processesOf(site), beyondLease),
  'partition of one machine': (site) => cutOff([site], beyondLease),
  'partition of all machines': () => cutOff(sites, beyondLease),
  'partition between two machines': async (site) => {
    const other = dice.pick(othersOf(site))
    route('add', site, other)
    await beyondLease()
    route('del', site, other)
  },
  'full disk of the copies': (site) => site.copies.fullDuring(beyondLease),
  'full disk of the chunks': (site) =>
    site.chunks.fullDuring(() =>
      Promise.all([callersOf('files').burst(site, LARGE_BYTES), beyondLease()]),
    ),
  'leader transfer': async (site) => {
    const leader = await leaderOf(nodes())
    const next = dice.pick(sites.filter(({ node }) => node !== leader))
    await command(site, `leader transfer ${next.name}`)
  },
  'volumes move': (site, kind) =>
    eventually('a move', () => command(site, `volumes move ${kind}`, /needs a current replica/)),
  // This is the order of `service restart`. The build stays the same.
  'rolling restart': async () => {
    for (const site of sites) {
      const { node, runs } = site
      await eventually('a spare node', async () => whyNeeded(await node.status()) === null)
      for (const one of [...Object.values(runs), node.running])
        assert.is((await one.stop()).code, 0, one.tail())
      node.restart()
      await node.url()
      for (const kind of KINDS) site.start(kind)
      await recovered()
    }
  },
}

/** Each resolves with null if it has failed. */
const CHORES: Record<string, (site: Site, excuse?: RegExp) => Promise<unknown>> = {
  'points take': (site, excuse) => command(site, 'points take', excuse),
  'backup run': async (site, excuse) => {
    const counts = callers.map(({ highest }) => highest)
    const made = await command(site, `backup run ${target} --json`, excuse)
    return made && backups.push({ id: JSON.parse(made).id, counts })
  },
}

function checkAnswers(): void {
  const violations = callers.flatMap((one) => one.violations)
  assert.is(violations.length, 0, violations.slice(0, 10).join('\n'))
}

/** Waits until all programs have answered a new write through every machine. */
async function recovered(): Promise<void> {
  const before = callers.map(({ highest }) => highest)
  const silent = () =>
    callers.flatMap(({ kind, written }, at) =>
      sites
        .filter((site) => (written.get(site) ?? 0) <= (before[at] as number))
        .map(({ name }) => `${kind} at ${name}`),
    )
  await eventually(
    () => `a write of ${silent().join(', ')}`,
    () => {
      checkAnswers()
      for (const one of sites.flatMap(processesOf)) assert.is(one.exit, null, one.tail())
      return silent().length === 0
    },
    RECOVERY_MS,
  )
  await agreed(nodes())
}

async function inject(fault: string, chore: string | undefined): Promise<void> {
  const kind = dice.pick(KINDS)
  const anyone = dice.pick(sites)
  const operator = dice.pick(sites)
  const primary = await eventually('a primary', () => sites.find((one) => one.isPrimary(kind)))
  const site = dice.chance(750_000) ? primary : anyone
  console.log(`${fault} at ${site.name}; ${kind} runs on ${primary.name}; ${chore ?? 'no chore'}`)
  const [result] = await Promise.all([
    CHORES[`${chore}`]?.(operator, /./),
    sleep(dice.below(2000)).then(() =>
      Promise.all([
        callersOf(kind).burst(site),
        sleep(BURST_MS / 2).then(() => FAULTS[fault]?.(site, kind)),
      ]),
    ),
  ])
  await recovered()
  note(fault)
  if (chore === undefined) return
  // A chore that a fault has interrupted must work once the fault is over.
  if (result === null) await CHORES[chore]?.(operator)
  note(result === null ? `${chore}, repeated` : chore)
}

async function ledgerIn(kind: Kind, folder: string) {
  const running = new Running({ command: [process.execPath, program, kind, folder] })
  assert.is((await running.ended()).code, 0, running.tail())
  return JSON.parse(running.stdout)
}

async function checkLedgers(): Promise<void> {
  checkAnswers()
  for (const one of callers) {
    // The worker goes on, so a ledger needs only what was acknowledged before it was read.
    const least = one.highest
    for (const site of sites) one.check(site.name, await site.ask(one.kind, '/all'), least)
    const folder = join(root, `copy-${one.kind}`)
    await command(dice.pick(sites), `volumes copy ${one.kind} ${folder}`)
    one.check('the copy', await ledgerIn(one.kind, folder), least)
  }
  for (const { id, counts } of backups) {
    const folder = join(root, `export-${id}`)
    const { code, stderr } = await raft(
      `export --all ${folder} --from ${target} --at ${id}`.split(' '),
    )
    assert.is(code, 0, stderr)
    for (const [at, one] of callers.entries()) {
      const ledger = await ledgerIn(one.kind, join(folder, 'volumes', one.kind))
      one.check(`backup ${id}`, ledger, counts[at])
    }
  }
}

async function setUp(): Promise<void> {
  const entryPoints = [join(ROOT, 'test/process/volumes/soak-program.ts')]
  buildSync({ entryPoints, outfile: program, bundle: true, platform: 'node', format: 'esm' })
  const takeJobs = (input: NodeJS.ReadableStream) =>
    createInterface({ input })
      .on('line', (line) => callersOf('worker').noteJob(JSON.parse(line)))
      .on('error', () => {})
  createServer((socket) => takeJobs(socket.unref()))
    .listen(BROKER)
    .unref()
  lab = await createNatLab(['open', 'open', 'open'])
  sites = lab.hosts.map((host, at) => new Site(`n${at + 1}`, host, program))
  await agreed(nodes())
  await command(dice.pick(sites), `backup init ${target}`)
  for (const site of sites) for (const kind of KINDS) site.start(kind)
}

async function injectAll(): Promise<void> {
  const endMs = performance.now() + SOAK_MS
  const names = Object.keys(FAULTS)
  const chores = ['backup run', undefined, 'points take', undefined, undefined]
  const deck: string[] = []
  for (let count = 0; count < names.length || performance.now() < endMs; count++) {
    if (deck.length === 0) deck.push(...dice.shuffle(names))
    await inject(`${deck.pop()}`, chores[count % chores.length])
  }
}

test.after(async () => {
  await lab?.close()
  for (const { copies, chunks } of sites) for (const disk of [copies, chunks]) disk.remove()
  await cleanUp()
})

const soak = mayMount() && natLabAllowed() ? test : test.skip
soak('no answered write is lost, and at most one primary answers', async () => {
  await setUp()
  const calling = callers.flatMap((one) =>
    sites.map((site) => one.keepCalling(site, new Dice(dice.below(2 ** 31)))),
  )
  try {
    await recovered()
    await injectAll()
    for (const one of callers) one.stop()
    await Promise.all(calling)
    await checkLedgers()
  } catch (error) {
    for (const site of sites) console.log(site.tail())
    throw error
  } finally {
    for (const one of callers) one.stop()
    console.log(tally, Object.fromEntries(callers.map(({ kind, counts }) => [kind, counts])))
  }
})

test.run()
