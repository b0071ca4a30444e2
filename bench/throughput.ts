/**
 * How many operations a second three real nodes of the built product do, and what each costs,
 * beside etcd and the baseline in the same run. `npm run bench -- --help` lists the flags,
 * bench/README.md says how to read the figures. The DHT is private: nothing leaves
 * this machine.
 */
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { cleanUp, eventually, ROOT, temporaryDirectory } from '../test/support/process/harness.ts'
import { isHttp, readCase, SETS, STANDARD_SET } from './cases.ts'
import { type Contender, type ContenderName, isProfiled, serves, start } from './contenders.ts'
import { type Figures, figuresOf, medianFigures, type Sample } from './figures.ts'
import type { LoadCase } from './load.ts'
import { describeMachine, PROCESSORS, quiet, sample } from './machine.ts'
import { summariseFile } from './profile.ts'
import { publish, warningAbout, whyNotPublished } from './publish.ts'
import { type CaseResult, describeSetup, lineOf, type Run, TITLES } from './report.ts'
import { wrkVersion } from './wrk.ts'

const HELP = `npm run bench -- [flags]: puts and gets a second, and what each costs

  --quick               the same as --set quick --seconds 1, without etcd, and the baseline only once
  --set NAME            ${Object.keys(SETS).join(', ')} (default: ${STANDARD_SET})
  --cases LIST          in place of a set: OPERATION:CLIENTS/CONNECTIONS[@VALUE_BYTES][#KEYS],... with the operations put,
                        get (linearizable), stale, mix (90% gets, 10% puts), txn, watch (fan-out), lock (hand-overs),
                        and http-put and http-get, which need wrk and have one client for each connection
  --with LIST           raft-p2p, base, etcd, baseline, bare (a node:http server); default: all that are here. Also grpc (raft-p2p through
                        its etcd API), bun and deno (nodes on that runtime), which by default take a few cases of the standard set
  --etcd FILE           the etcd program (default: etcd on the PATH)
  --spread              etcd and grpc get their load on all members, as from a client with all endpoints, not only on the leader
  --base DIR            another checkout of this project, which is built, takes its turns as "base": did a change help?
  --nodes N             3, 5 or 7 (default: 3)
  --seconds N           that count, in each round (default: 2)
  --rounds N            of which the median is shown (default: 3)
  --wait N              seconds to wait for a quiet machine (default: 60)
  --json                one object instead of the table
  --profile DIR         profiles leader, a follower and client in each case, and prints where their time goes
  --out DIR             writes throughput.json there
  --publish DIR,...     measures nothing: writes the medians of the runs that --out saved there into the pages

A run with no flag but --etcd writes its tables into docs/reference/benchmarks.md,
if etcd is 3.5 or newer and wrk is installed.

"server us" and "client us" are microseconds of processor time an operation, of all nodes together and of the load
generator. They change less than the rate when other programs disturb.`

const WARM_UP_MS = 1500
/** Until each client has its first answer. */
const WARM_UP_MS_A_CLIENT = 0.02
const FILLING = { clients: 256, warmUpMs: 0, measureMs: 0 } as const
/**
 * Who joins the usual contenders in a case of the standard set. In all of them, a run would take
 * twice as long.
 */
const GUESTS: Readonly<Record<string, readonly ContenderName[]>> = {
  'put:256/32': ['grpc'],
  'put:64/8': ['bun', 'deno'],
  'get:256/32': ['grpc', 'bun', 'deno'],
}

process.env.RAFT_P2P_DHT = 'private'

const { values, tokens } = parseArgs({
  tokens: true,
  options: {
    quick: { type: 'boolean', default: false },
    set: { type: 'string' },
    cases: { type: 'string' },
    with: { type: 'string' },
    etcd: { type: 'string' },
    spread: { type: 'boolean', default: false },
    nodes: { type: 'string', default: '3' },
    seconds: { type: 'string' },
    rounds: { type: 'string', default: '3' },
    wait: { type: 'string' },
    json: { type: 'boolean', default: false },
    out: { type: 'string' },
    publish: { type: 'string' },
    profile: { type: 'string' },
    base: { type: 'string' },
    help: { type: 'boolean', short: 'h', default: false },
  },
})
const isQuick = values.quick
const isStandardRun = tokens.every((token) => token.kind === 'option' && token.name === 'etcd')
const seconds = Number(values.seconds ?? (isQuick ? 1 : 2))
const set = values.set ?? (isQuick ? 'quick' : STANDARD_SET)
const profiles = values.profile === undefined ? null : resolve(values.profile)
const base = values.base === undefined ? null : resolve(values.base)
const etcd = values.etcd === undefined ? undefined : resolve(values.etcd)
/** The processes of the last profile, by their role. */
let profiled: Readonly<Record<string, number | undefined>> = {}
/** Keys that exist. */
const filled = new Map<Contender, number>()

async function measure(
  contender: Contender,
  load: LoadCase,
  notes: Set<string>,
): Promise<Figures | null> {
  const resignationsBefore = contender.resignations().length
  const samples: Sample[] = []
  const edge = (client: number): void => {
    samples.push(sample(contender.servers, client))
    if (profiles === null || !isProfiled(contender.name)) return
    const [leader, follower] = contender.servers
    profiled = { leader, follower, client: isHttp(load) ? undefined : client }
    for (const pid of Object.values(profiled)) if (pid !== undefined) process.kill(pid, 'SIGUSR2')
  }
  const result = await contender.measure(load, edge)
  for (const reason of contender.resignations().slice(resignationsBefore)) {
    notes.add(`A leader of ${contender.name} resigned: ${reason}.`)
  }
  for (const error of result.errors) notes.add(`Clients of ${contender.name} got ${error}.`)
  const [from, to] = samples
  if (from === undefined || to === undefined) return null
  return figuresOf(result, { from, to, processors: PROCESSORS })
}

/**
 * Of the last round: keeps the profiles of leader, a follower and the load generator, and prints
 * where their time went.
 */
async function showProfiles(name: string, folder: string): Promise<void> {
  for (const [role, pid] of Object.entries(profiled)) {
    if (pid === undefined) continue
    const written = join(folder, `${pid}.cpuprofile`)
    await eventually(`the profile of the ${role}`, () => existsSync(written))
    const path = join(folder, `${name.replace(/[:/]/g, '-')}-${role}.cpuprofile`)
    renameSync(written, path)
    console.log([`\n${name}, ${role}: ${path}`, summariseFile(path), ''].join('\n'))
  }
  profiled = {}
}

function namesFor(name: string): ContenderName[] {
  const others = isQuick ? ['baseline'] : ['etcd', 'baseline']
  const guests = set === STANDARD_SET && values.cases === undefined ? (GUESTS[name] ?? []) : []
  const all = ['raft-p2p', ...(base === null ? [] : ['base']), ...others, 'bare', ...guests]
  const wanted = (values.with?.split(',') ?? all) as ContenderName[]
  return wanted.filter((contender) => serves(contender, readCase(name)))
}

async function startAll(names: readonly ContenderName[], notes: string[]): Promise<Contender[]> {
  const contenders: Contender[] = []
  for (const name of names) {
    const started = await start(name, {
      nodes: Number(values.nodes),
      profiles,
      base,
      etcd,
      spread: values.spread,
    })
    if (typeof started === 'string') notes.push(started)
    else contenders.push(started)
  }
  return contenders
}

/**
 * The contenders take turns within each round, so that a change of the machine meets all of them.
 * The order is reversed in every other round, so that none always follows the same one, whose
 * snapshots and garbage collection may still be running.
 */
async function measureCase(
  name: string,
  contenders: readonly Contender[],
  notes: Set<string>,
): Promise<CaseResult[]> {
  const one = readCase(name)
  for (const contender of contenders) {
    const firstKey = filled.get(contender) ?? 0
    if (one.keys <= firstKey) continue
    await contender.fill({ ...one, ...FILLING }, firstKey)
    filled.set(contender, one.keys)
  }
  const warmUpMs = WARM_UP_MS + one.clients * WARM_UP_MS_A_CLIENT
  const load = { ...one, warmUpMs, measureMs: seconds * 1000 }
  const rounds = new Map<ContenderName, Figures[]>()
  for (let round = 0; round < Number(values.rounds); round++) {
    for (const contender of round % 2 === 0 ? contenders : [...contenders].reverse()) {
      if (isQuick && round > 0 && contender.name === 'baseline') continue
      const figures = await measure(contender, load, notes)
      if (figures === null) continue
      rounds.set(contender.name, [...(rounds.get(contender.name) ?? []), figures])
    }
  }
  return [...rounds].map(([contender, of]) => ({
    case: name,
    contender,
    figures: medianFigures(of),
  }))
}

function save(run: Run, folder: string): void {
  mkdirSync(folder, { recursive: true })
  writeFileSync(join(folder, 'throughput.json'), `${JSON.stringify(run, null, 2)}\n`)
}

function saved(folder: string): Run {
  return JSON.parse(readFileSync(join(folder, 'throughput.json'), 'utf8'))
}

async function main(): Promise<void> {
  const notes: string[] = []
  const asked = values.cases?.split(',') ?? SETS[set]
  if (asked === undefined) throw new Error(`not a set: ${set}`)
  const withoutHttp = asked.filter((name) => !isHttp(readCase(name)))
  const wrk = withoutHttp.length < asked.length ? wrkVersion() : null
  const cases = wrk === null ? withoutHttp : asked
  if (cases.length < asked.length) notes.push('no HTTP cases: wrk is not installed')
  const isQuiet = await quiet(Number(values.wait ?? (isQuick ? 5 : 60)) * 1000)
  if (profiles !== null) mkdirSync(profiles, { recursive: true })
  const machine = describeMachine(temporaryDirectory())
  const print = values.json ? () => {} : console.log
  const contenders = await startAll([...new Set(cases.flatMap(namesFor))], notes)
  const versions: Run['versions'] = {
    ...Object.fromEntries(contenders.map(({ name, version }) => [name, version])),
    ...(wrk !== null && { wrk }),
  }
  const setup = { machine, versions, nodes: Number(values.nodes) }
  print(describeSetup(setup))
  const warning = warningAbout(versions.etcd)
  if (warning !== null) console.error(warning)
  const refusal = whyNotPublished(versions)
  if (isStandardRun && refusal !== null) print(refusal)
  if (!isQuiet) notes.push('The machine was not quiet: compare CPU time, not throughput.')
  for (const note of notes) print(note)
  print(TITLES)
  const results: CaseResult[] = []
  for (const name of cases) {
    const notesOfCase = new Set<string>()
    const taking = contenders.filter((contender) => namesFor(name).includes(contender.name))
    const measured = await measureCase(name, taking, notesOfCase)
    results.push(...measured)
    for (const result of measured) print(lineOf(result))
    for (const note of notesOfCase) print(`  ${note}`)
    notes.push(...[...notesOfCase].map((note) => `${name}: ${note}`))
    if (profiles !== null) await showProfiles(name, profiles)
  }
  const run = { ...setup, rounds: Number(values.rounds), seconds, notes, results }
  if (values.json) console.log(JSON.stringify(run, null, 2))
  if (values.out !== undefined) save(run, resolve(values.out))
  if (isStandardRun && refusal === null) publish([run], ROOT)
}

for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.once(signal, () => void cleanUp().then(() => process.exit(1)))
}
if (values.help) console.log(HELP)
else if (values.publish !== undefined) publish(values.publish.split(',').map(saved), ROOT)
else {
  try {
    await main()
  } finally {
    await cleanUp()
  }
  process.exit()
}
