// timeout: 1800 s
// long
// registry
/**
 * The life of Node-RED under `run`, in three homes behind NAT on thin lines. The machines boot
 * systemd, and the commands come from the manual and from printed hints.
 */
import { cpSync, readFileSync, realpathSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { printed } from '../../stage/operator.ts'
import { eventually, ROOT, temporaryDirectory } from '../../support/process/harness.ts'
import { NPM_QUIETLY, npm, registryAnswers, succeed } from '../../support/process/installed.ts'
import { type NatHost, natLabAllowed } from '../../support/process/nat-lab.ts'
import { writeFiles } from '../../support/project-files.ts'
import { story } from '../../support/story.ts'
import { areInstalled } from '../etcd/programs.ts'
import { buildTown, removeTowns, rentBucket, type Town } from '../homes/three-homes.ts'
import { mayMount } from '../volumes/lab.ts'
import { ARCHIVES, type BareMachine, bareMachine, buildArchives, SLOW_MS } from './bare-machine.ts'

const NODE_RED = 'node-red@5.0.7'
const GUIDE = readFileSync(join(ROOT, 'docs/guide/volumes.md'), 'utf8')
const BY_HAND = printed(GUIDE, 'raft-p2p run flows')
const AS_SERVICE = printed(GUIDE, '$ raft-p2p run flows').slice(2)
const ALL_RUN = /primary \w+, replicas \w+ and \w+\n/

const canRun =
  natLabAllowed() &&
  mayMount() &&
  areInstalled('debootstrap', 'systemd-nspawn', 'python3') &&
  (await registryAnswers(ARCHIVES))
const step = story(canRun ? test : test.skip)

interface Site {
  readonly machine: BareMachine
  readonly home: NatHost
  /** Leads to the machine's port 8080. */
  readonly url: string
}

const installed = temporaryDirectory()
/** The labels of the flows whose deploy was answered. */
const answered: string[] = []
let deploys = 0
let town: Town
let sites: Site[] = []
let bucket = { url: '', credentials: '' }
let secrets: Record<string, string> = {}
let lost: Site

const first = () => (sites[0] as Site).machine
const fileOf = ({ home }: BareMachine, name: string) => readFileSync(join(home, name), 'utf8')

test.after(async () => {
  for (const { machine } of sites) await machine.powerOff()
  await removeTowns()
})

/**
 * Adds a machine with raft-p2p, Node and Node-RED to a home. The lab has no route to a registry, so
 * it gets a copy of what `npm install` has made.
 */
async function unpack(name: string, home: NatHost): Promise<Site> {
  const place = home.addNeighbour()
  const machine = await bareMachine(name, place, `RAFT_P2P_BOOTSTRAP=${town.bootstrap}\n`)
  const site = { machine, home, url: await place.door(8080) }
  sites.push(site)
  const npx = realpathSync(await succeed(installed, ['sh', '-c', 'command -v npx']))
  const local = join(machine.root, 'usr/local')
  cpSync(process.execPath, join(local, 'bin/node'))
  await succeed(local, ['cp', '-r', dirname(dirname(npx)), 'lib/npm'])
  await succeed(local, ['ln', '-s', '../lib/npm/bin/npx-cli.js', 'bin/npx'])
  await succeed(installed, ['cp', '-al', 'node_modules', machine.home])
  await machine.run('cp /etc/skel/.profile . && sh install.sh')
  return site
}

async function ask({ url }: Site, path: string, body?: unknown) {
  const answer = await fetch(url + path, {
    headers: { 'content-type': 'application/json', connection: 'close' },
    signal: AbortSignal.timeout(SLOW_MS),
    ...(body !== undefined && { method: 'POST', body: JSON.stringify(body) }),
  })
  const text = await answer.text()
  assert.ok(answer.ok, `${path}: ${answer.status} ${text}`)
  return text && JSON.parse(text)
}

/** Node-RED answers with an error while it starts, so this repeats the request. */
function labelsAt(site: Site): Promise<string[]> {
  let last: unknown
  const labels = async () => (await ask(site, '/flows')).map((one: { label: string }) => one.label)
  const attempt = () =>
    labels().catch((error) => {
      last = error
      return sleep(500, false)
    })
  return eventually(() => `the flows at ${site.machine.name}: ${last}`, attempt, 2 * SLOW_MS)
}

async function deploy(site: Site): Promise<void> {
  const label = `flow ${deploys++}`
  await ask(site, '/flow', { label, nodes: [] })
  answered.push(label)
}

async function hasAllFlows(): Promise<void> {
  for (const site of sites) {
    const labels = await labelsAt(site)
    assert.equal(
      answered.filter((one) => !labels.includes(one)),
      [],
    )
  }
}

async function primary(): Promise<Site> {
  const [, name] = /primary (\w+)/.exec(await first().until('raft-p2p volumes', ALL_RUN)) ?? []
  return sites.find(({ machine }) => machine.name === name) as Site
}

async function pullPlug(site: Site): Promise<void> {
  site.home.cut()
  await site.machine.powerOff()
  site.home.heal()
  sites = sites.filter((one) => one !== site)
}

async function startServices(): Promise<void> {
  for (const [at, { machine }] of sites.entries()) {
    const role = at === 0 ? 'the primary' : `a replica; the primary is ${first().name}`
    assert.match(await machine.type(AS_SERVICE), `flows: this machine is ${role}`)
  }
  await hasAllFlows()
}

step('three machines form a cluster', async () => {
  await buildArchives('--arch', process.arch)
  writeFiles(installed, { 'package.json': '{}' })
  await npm(installed, 'install', NODE_RED, ...NPM_QUIETLY)
  town = await buildTown('keep')
  for (const [at, name] of ['attic', 'cellar', 'shed'].entries())
    await unpack(name, town.hosts[at] as NatHost)
  const topic = await first().run('raft-p2p topic')
  await Promise.all(
    sites.map(({ machine }) => {
      writeFiles(machine.home, { 'topic.txt': topic })
      return machine.type('raft-p2p service install --topic-file topic.txt')
    }),
  )
  await first().until('raft-p2p status', /3 of 3 votes/)
})

step('Node-RED runs by hand, and then as a service on each machine', async () => {
  const site = sites[0] as Site
  const byHand = first().startOnTerminal(BY_HAND)
  await labelsAt(site)
  assert.match(byHand.stdout, printed(GUIDE, 'flows: this machine is the primary'))
  await deploy(site)
  byHand.write('\x03')
  await byHand.ended()
  await startServices()
  for (const one of sites) await deploy(one)
})

step('the cluster backs up to a bucket on a server', async () => {
  const { url, env } = await rentBucket(town)
  const variables = Object.entries(env).map((pair) => pair.join('='))
  bucket = { url, credentials: `AWS_EC2_METADATA_DISABLED=true ${variables.join(' ')}` }
  await first().type(`${bucket.credentials} raft-p2p backup schedule ${url} --key-file backup.key`)
  await first().until('raft-p2p backup list', /^1 /m)
  secrets = Object.fromEntries(
    ['backup.key', 'topic.txt'].map((name) => [name, fileOf(first(), name)]),
  )
})

step('after a reboot, a machine is a replica again', async () => {
  const { machine } = await primary()
  await machine.shutDown()
  // Another machine is asked, because one that has just booted shows what it last knew.
  const other = sites.find((one) => one.machine !== machine) as Site
  await other.machine.until('raft-p2p volumes', new RegExp(`primary (?!${machine.name})\\w+`))
  await machine.boot()
  const seen = await other.machine.until('raft-p2p volumes', ALL_RUN)
  assert.not.match(seen, `primary ${machine.name}`, seen)
  await hasAllFlows()
})

step("the primary's plug is pulled during deploys, and no answered one is lost", async () => {
  lost = await primary()
  const caller = sites.find((one) => one !== lost) as Site
  let isOver = false
  const calls = (async () => {
    while (!isOver) await deploy(caller).catch(() => sleep(200))
  })()
  const moreAnswers = () => {
    const count = answered.length
    return eventually('more answers', () => answered.length > count + 5, 2 * SLOW_MS)
  }
  try {
    await moreAnswers()
    await pullPlug(lost)
    await moreAnswers()
  } finally {
    isOver = true
    await calls
  }
  await hasAllFlows()
})

step('a new machine replaces the dead one, and can be the primary', async () => {
  const { members } = JSON.parse(await first().run('raft-p2p status --json', null))
  const names: string[] = members.map((one: { name: string }) => one.name)
  const dead = names.find((name) => name.startsWith(lost.machine.name))
  const adding = printed(await first().type('raft-p2p invite'), 'sh install.sh --join')
  const { machine } = await unpack('garage', lost.home)
  await machine.type(adding)
  await machine.until('raft-p2p members', /garage.*stand-by/)
  await machine.type(`raft-p2p members replace ${dead} --yes`)
  await machine.until('raft-p2p status', /3 of 3 votes/)
  assert.match(await machine.type(AS_SERVICE), 'flows: this machine is a replica')
  assert.match(await machine.type('raft-p2p volumes move flows garage'), 'of flows is garage.')
  await hasAllFlows()
  await deploy(sites[0] as Site)
})

step('all flows are deleted by mistake, and an undo brings them back', async () => {
  const site = sites[0] as Site
  const point = `${/\d+/.exec(await first().type('raft-p2p points take before the mistake'))}`
  await ask(site, '/flows', [])
  assert.equal(await labelsAt(site), [])
  assert.match(await first().type(`raft-p2p undo volume flows --at ${point} --yes`), 'Restored.')
  await hasAllFlows()
  await deploy(site)
})

step('all machines are lost, and three new ones get the flows from the backup', async () => {
  await first().type('raft-p2p backup run')
  for (const site of sites) await pullPlug(site)
  for (const [at, name] of ['loft', 'porch', 'barn'].entries())
    await unpack(name, town.hosts[at] as NatHost)
  writeFiles(first().home, secrets)
  const output = await first().type(
    `${bucket.credentials} raft-p2p backup restore ${bucket.url} --key-file backup.key --topic-file topic.txt --data raft --take-over --yes`,
  )
  const [here = '', there = ''] = output.match(/(?<=^ {2}).* service install .*/gm) ?? []
  await first().type(here)
  const invitation = fileOf(first(), 'raft/cluster.invitation')
  for (const { machine } of sites.slice(1)) {
    writeFiles(machine.home, { 'cluster.invitation': invitation })
    await machine.type(there)
  }
  await startServices()
  await first().until('raft-p2p status --check && echo whole', /3 of 3 votes.*whole\n$/s)
  await deploy(sites[1] as Site)
  await pullPlug(await primary())
  await hasAllFlows()
})

test.run()
