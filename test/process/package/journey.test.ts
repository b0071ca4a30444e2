// timeout: 1200 s
// long
// registry
/**
 * The life of a cluster in three homes behind NAT, on thin lines: the tutorial as it stands on its
 * page, and then changes whose commands come from the manual and from printed hints.
 */
import { randomBytes } from 'node:crypto'
import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { printed } from '../../stage/operator.ts'
import { cleanUp, eventually, ROOT, type Running } from '../../support/process/harness.ts'
import { registryAnswers } from '../../support/process/installed.ts'
import { createNatLab, type NatLab, natLabAllowed } from '../../support/process/nat-lab.ts'
import { writeFiles } from '../../support/project-files.ts'
import { story } from '../../support/story.ts'
import { areInstalled } from '../etcd/programs.ts'
import { slowLines } from '../nat/slow-lines.ts'
import {
  ARCHIVES,
  archiveOf,
  type BareMachine,
  bareMachine,
  blocksIn,
  buildArchives,
  RAFT,
  SLOW_MS,
} from './bare-machine.ts'

const PAGE = readFileSync(join(ROOT, 'docs/guide/tutorial.md'), 'utf8')
const VISIT = 'curl -sS http://localhost:7790/fn/visits/'
const LINE = { rttMs: 30, jitterMs: 0, loss: 0, uplinkMbit: 10, downlinkMbit: 50, bufferMs: 300 }
/** Their first copy takes half a minute. */
const PHOTOS = Object.fromEntries(
  Array.from({ length: 20 }, (_, at) => [`2015/${at}.jpg`, randomBytes(1_500_000)]),
)
const ACKNOWLEDGED = {
  keys: /(?<=^OK )seen\/\S+/gm,
  files: /(?<=^OK photos\/)\S+/gm,
  visits: /(?<=visit number )\d+/g,
}

const canRun =
  natLabAllowed() &&
  areInstalled('debootstrap', 'systemd-nspawn', 'python3') &&
  (await registryAnswers(ARCHIVES))
const step = story(canRun ? test : test.skip)
const machines = new Map<string, BareMachine>()
const traffic = new Map<string, Running>()
const on = (name: string) => machines.get(name) as BareMachine
let lab: NatLab
let addingLine = ''

test.before(async () => {
  if (!canRun) return
  await buildArchives('--arch', process.arch)
  lab = await createNatLab(['keep', 'keep', 'keep', 'keep'])
  await slowLines(lab, LINE)
  for (const [at, host] of lab.hosts.entries()) {
    // The other machines learn of the private DHT only from the line that adds them.
    const environment = at === 0 ? `RAFT_P2P_BOOTSTRAP=${lab.bootstrap}\n` : ''
    machines.set(`n${at + 1}`, await bareMachine(`n${at + 1}`, host, environment))
  }
  writeFiles(join(on('n1').home, 'Pictures'), PHOTOS)
})
test.after(async () => {
  for (const one of machines.values()) await one.powerOff()
  await lab?.close()
  await cleanUp()
})

const untilWhole = (name: string) =>
  on(name).until(`${RAFT} status --check && echo whole`, /3 of 3 votes.*whole\n$/s)

/** Checks that an installed service has the flags of the pasted line, and further ones. */
function hasFlags(output: string, ...more: string[]): void {
  for (const flag of ['bootstrap=', 's3', 'functions', ...more])
    assert.match(printed(output, '  with '), `--${flag}`, output)
}

/** Waits until each kind of write has been acknowledged twice more. */
async function flows(name: string): Promise<void> {
  const running = traffic.get(name) as Running
  const from = running.stdout.length
  const isTwice = (pattern: RegExp) => running.stdout.slice(from).match(pattern)?.[1]
  await eventually(
    () => running.tail(),
    () => Object.values(ACKNOWLEDGED).every(isTwice),
    SLOW_MS,
  )
}

async function perform(name: string, line: string): Promise<void> {
  const machine = on(name)
  if (line === 'sh traffic.sh') {
    const script = blocksIn(PAGE).find(([first]) => first === '# traffic.sh') ?? []
    writeFileSync(join(machine.home, 'traffic.sh'), script.join('\n'))
    traffic.set(name, machine.start(`echo pid $$; exec ${line}`))
    await flows(name)
  } else if (line === `${RAFT} start`) {
    const output = await machine.startNode(line)
    const shown = /^Next steps.*? --join rp1/ms.exec(PAGE)?.[0] as string
    assert.match(output.replace(/ --bootstrap=\S+/, ''), shown, output)
    assert.not.match(output, /warning|term=/i, output)
    addingLine = printed(output, 'sh install.sh --join')
  } else if (line === `${RAFT} status`) {
    assert.not.match(await on(name).until(line, /3 of 3 votes.* left/s), 'DEGRADED')
  } else {
    const output = await machine.type(line.includes('<invitation>') ? addingLine : line)
    assert.match(output, line === VISIT ? /^visit number \d+\n$/ : /\S/)
    // The backup lies on the data disk, as the page and the hint say.
    if (!line.includes('backup schedule')) assert.not.match(output, 'warning', output)
  }
}

async function loseFirst(): Promise<void> {
  lab.hosts[0]?.cut()
  await on('n1').powerOff()
  await flows('n2')
  const visits: number[] = []
  // The traffic on n2 goes on, so its output is taken before the keys and files are read.
  const outputs = [...traffic].map(([name, { stdout }]) => ({ name, stdout }))
  const keys = await on('n3').run(`${RAFT} list seen/`)
  await on('n3').run(`${RAFT} files get photos/ fetched/`)
  const fetched = (path: string) => readFileSync(join(on('n3').home, 'fetched', path))
  for (const [path, bytes] of Object.entries(PHOTOS)) assert.ok(fetched(path).equals(bytes), path)
  for (const { name, stdout } of outputs) {
    for (const key of stdout.match(ACKNOWLEDGED.keys) ?? []) assert.match(keys, `${key}\tyes`)
    const sample = readFileSync(join(on(name).home, 'sample'))
    for (const file of stdout.match(ACKNOWLEDGED.files) ?? [])
      assert.ok(fetched(file).equals(sample), file)
    visits.push(...(stdout.match(ACKNOWLEDGED.visits) ?? []).map(Number))
  }
  // After a lost visit, its number would be given out again.
  assert.is(new Set(visits).size, visits.length, `${visits}`)
  assert.ok(Number((await on('n3').run(VISIT)).match(ACKNOWLEDGED.visits)) > Math.max(...visits))
  const script = Number(/^pid (\d+)/.exec(traffic.get('n2')?.stdout ?? '')?.[1])
  await on('n2').run(`kill ${script}`)
}

test('the page needs ten commands for three machines', () => {
  const blocks = blocksIn(PAGE.slice(0, PAGE.indexOf('## 4.')))
  const counts = blocks.map(([where = '', ...lines]) => lines.length * where.split(' and ').length)
  assert.is(
    counts.reduce((sum, one) => sum + one),
    10,
  )
})

for (const part of PAGE.split(/^(?=```sh|Wait until|Pull n1's plug|Switch n1 on)/m)) {
  if (part.startsWith('Wait')) step('tutorial: the first copy ends', () => untilWhole('n3'))
  if (part.startsWith('Pull')) step('tutorial: n1 dies, and no write is lost', loseFirst)
  if (part.startsWith('Switch'))
    step('tutorial: n1 boots, and its service catches up', async () => {
      await on('n1').boot()
      lab.hosts[0]?.heal()
      assert.not.match(await untilWhole('n1'), 'there is no backup')
    })
  const [where = '', ...lines] = blocksIn(part)[0] ?? []
  if (lines.length === 0 || where === '# traffic.sh') continue
  step(`tutorial: ${where}: ${lines.at(-1)}`, async () => {
    assert.match(where, /^# on n\d/)
    for (const name of where.match(/n\d/g) ?? [])
      for (const line of lines) await perform(name, line)
  })
}

step('the hint for --https makes a service of the system, which keeps S3 and apps', async () => {
  const hint = printed(await on('n2').type(`${RAFT} service install --https`, null), 'sudo ')
  const output = await on('n2').type(hint)
  assert.not.match(output, 'warning')
  hasFlags(output, 'https')
  assert.is(await on('n2').run('find .config -name "raft-p2p.service" -o -name topic'), '')
  await on('n2').until(VISIT, /^visit number/)
  assert.match(await on('n2').run('curl -sS http://localhost/'), 'no such domain')
  const change = printed(await on('n2').type(`${RAFT} service install --zone b`, null), 'sudo ')
  hasFlags(await on('n2').type(change), 'https', 'zone=b')
})

step("a Worker's pages work from another machine, at the address that deploy advises", async () => {
  writeFiles(join(on('n3').home, 'album'), {
    'wrangler.json': {
      ...{ name: 'album', main: 'a.js', compatibility_date: '2026-12-01' },
      assets: { directory: 'public' },
    },
    'a.js': `export default { fetch: () => new Response('none', { status: 404 }) }`,
    'public/index.html': 'the album',
  })
  const advised = printed(await on('n3').type(`${RAFT} deploy album`), `${RAFT} deploy`)
  const url = printed(await on('n3').type(advised), 'http://n3:')
  const neighbour = lab.hosts[2]?.addNeighbour()
  const visit = neighbour?.run(['curl', '-sS', url.replace('n3', '192.168.1.2')]) as Running
  await visit.ended()
  assert.is(visit.stdout, 'the album')
})

step('an upgrade finds its archive among several, and restarts the service', async () => {
  const { home } = on('n2')
  writeFileSync(join(home, archiveOf(process.arch).replace(/\d+\.\d+\.\d+/, '0.5.0')), 'older')
  cpSync(join(home, 'install.sh'), join(home, archiveOf('riscv')))
  const output = await on('n2').type('sh install.sh raft-p2p-*.tar.gz')
  assert.match(await on('n2').type(printed(output, 'sudo ')), 'has caught up')
})

step('a dead machine is replaced, and the question names its backups', async () => {
  await untilWhole('n3')
  const { members } = JSON.parse(await on('n3').run(`${RAFT} status --json`))
  const dead = members.find((one: { name: string }) => one.name.startsWith('n1-')).name
  await on('n1').until(
    `${RAFT} leave --dry-run`,
    /Scheduled backups end.*idles until: .* uninstall/s,
  )
  lab.hosts[0]?.cut()
  await on('n1').powerOff()
  assert.not.match(await on('n3').until(`${RAFT} status`, /out of reach/), /forward/i)
  await on('n4').type(printed(await on('n3').type(`${RAFT} invite`), 'sh install.sh --join'))
  await on('n4').until(`${RAFT} members`, /n4-.*stand-by/)
  const replace = `${RAFT} members replace ${dead}`
  await on('n4').until(`${replace} --dry-run`, /Scheduled backups end/)
  await on('n4').type(`${replace} --yes`)
  await on('n4').until(`${RAFT} status`, /3 of 3 votes.*on a machine that was removed.*begin anew/s)
  for (const action of ['schedule', 'list'])
    await on('n4').until(`${RAFT} backup ${action}`, /is on a machine that was removed/)
  await on('n4').until(VISIT, /^visit number/)
})

step(
  'an uninstall names the secrets that stay, and a bare install has the same flags',
  async () => {
    assert.match(await on('n4').type(`${RAFT} service uninstall`), "The cluster's secret stays in")
    hasFlags(await on('n4').type(`${RAFT} service install`))
    await on('n4').until(`${RAFT} get greeting`, /^hello/)
  },
)

test.run()
