// timeout: 1200 s
// long
// registry
/**
 * The real archives, on machines without Node: the first commands of the README, upgrades, and the
 * tutorial as it stands on its page. `TEST_ARCHIVES` names a folder with archives that are built.
 */
import { cpSync, existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { pastable } from '../../../options/data-flag.ts'
import { VERSION } from '../../../options/version.ts'
import { printed } from '../../stage/operator.ts'
import {
  cleanUp,
  DEADLINE_MS,
  eventually,
  ROOT,
  Running,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { REGISTRY_TRUST, registryAnswers, succeed } from '../../support/process/installed.ts'
import {
  createLab,
  type Lab,
  type LabHost,
  namespacesAllowed,
} from '../../support/process/netns.ts'
import { story } from '../../support/story.ts'
import { areInstalled } from '../etcd/programs.ts'
import { BareMachine, bareDebian } from './bare-machine.ts'

const RAFT = '~/.local/bin/raft-p2p'
const VISIT = 'curl -sS http://localhost:7790/fn/visits/'
const ARM_LIBRARIES = '/usr/aarch64-linux-gnu'
const SLOW_MS = 2 * DEADLINE_MS
const BUILD_MS_MAX = 480_000
const archives = process.env.TEST_ARCHIVES ?? temporaryDirectory()
const archiveOf = (arch: string) => `raft-p2p-${VERSION}-linux-${arch}.tar.gz`

const isAllowed = namespacesAllowed()
if (!isAllowed) console.log('SKIP network namespaces: not permitted here')
if (!existsSync(ARM_LIBRARIES)) console.log('SKIP libc6-arm64-cross is not installed here')
const canRun = isAllowed && areInstalled('debootstrap') && (await registryAnswers(archives))
const inDebian = canRun ? test : test.skip
const inQemu = existsSync(ARM_LIBRARIES) && areInstalled('qemu-aarch64') ? inDebian : test.skip

let lab: Lab
let root: string
const machines = new Map<string, BareMachine>()

/** One call packs the product once, and builds the archives of both architectures. */
async function buildArchives(): Promise<void> {
  const flags = ['--fast', '--node-from', 'npm', '--out', archives]
  const command = [process.execPath, '--import', 'tsx', 'scripts/archives/build.ts', ...flags]
  const build = new Running({ command, cwd: ROOT, env: REGISTRY_TRUST })
  assert.is((await build.ended(BUILD_MS_MAX)).code, 0, build.tail())
}

test.before(async () => {
  if (!canRun) return
  if (!process.env.TEST_ARCHIVES) await buildArchives()
  root = await bareDebian()
  lab = await createLab(5)
})
test.after(async () => {
  for (const one of machines.values()) await one.powerOff()
  await cleanUp()
  await lab?.close()
})

/** Boots n0, n1, n2 or n3 at its first use, with the three files in its home folder. */
async function machine(name: string): Promise<BareMachine> {
  const known = machines.get(name)
  if (known) return known
  const made = new BareMachine(name, root, lab.hosts[Number(name[1])] as LabHost)
  machines.set(name, made)
  for (const file of [archiveOf(process.arch), 'install.sh', 'SHA256SUMS'])
    cpSync(join(archives, file), join(made.home, file))
  await made.boot()
  return made
}

/** Starts a node on a terminal, and returns what it has printed up to its next steps. */
async function startNode(on: BareMachine, line: string): Promise<string> {
  const node = on.start(`script -qec ${pastable(line)} /dev/null`)
  await eventually(
    () => node.tail(),
    () => / start rp1.*\r/.test(node.stdout) || node.exit,
    SLOW_MS,
  )
  assert.is(node.exit, null, node.tail())
  return node.stdout.replaceAll('\r', '')
}

function blocksIn(text: string): string[][] {
  return [...text.matchAll(/^```sh\n(.*?)\n^```$/gms)].map(([, block = '']) => block.split('\n'))
}

const alone = story(inDebian)

alone("the README's three commands serve a stateful app, without root or Node", async () => {
  const n0 = await machine('n0')
  assert.is(await n0.run('id -u; ! command -v node'), '1000\n')
  const blocks = blocksIn(readFileSync(join(ROOT, 'README.md'), 'utf8'))
  const lines = blocks.find(([first]) => first?.startsWith('sh install.sh')) ?? []
  const [install = '', start = '', deploy = ''] = lines
  assert.is(lines.length, 3)
  await n0.run(install.replace('x64', process.arch))
  assert.match(deploy, printed(await startNode(n0, start), `${RAFT} deploy`))
  await n0.run(deploy)
  assert.is(await n0.run(`${VISIT}; ${VISIT}`), 'visit number 1\nvisit number 2\n')
})

alone('the archive has the dashboard, the demo and the licences, and its hints work', async () => {
  const n0 = await machine('n0')
  assert.match(
    await n0.run(`curl -sS -H 'accept: text/html' "$(${RAFT} dashboard)"`),
    '<script type="module">',
  )
  assert.match(await n0.run(`echo 'PUT a b' | ${RAFT} demo`), 'Success!')
  assert.match(await n0.run(printed(await n0.run(`${RAFT} status`), `${RAFT} invite`)), /^rp1/)
  assert.not.match(await n0.run('PATH="$HOME/.local/bin:$PATH" raft-p2p status'), RAFT)
  assert.not.match(await n0.run(`${RAFT} completion bash`), RAFT)
  assert.is(await n0.run(`env -i ${RAFT} --version`), `${VERSION}\n`)
  const licences = (await n0.run('cat .local/lib/raft-p2p/current/LICENSES.txt')).split('===== ')
  const { dependencies } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))
  for (const name of [
    'Node.js',
    'workerd',
    'esbuild',
    'The packages',
    'The libraries inside esbuild: BSD-3-Clause',
    ...['Apache-2.0', 'MIT', 'Unicode-3.0', 'Zlib'].map(
      (one) => `The libraries inside workerd: ${one}`,
    ),
    ...Object.keys(dependencies),
  ])
    assert.match(licences.find((text) => text.startsWith(name)) ?? name, /warrant/i)
})

alone('after two upgrades the running node still starts its app', async () => {
  const n0 = await machine('n0')
  for (const _ of [1, 2]) await n0.run('sh install.sh raft-p2p-*.tar.gz')
  // A new version needs a new process of workerd.
  await n0.run(`${RAFT} functions set visits A b`)
  assert.is(await n0.run(VISIT), 'visit number 3\n')
  await n0.run('rm -r .local/lib/raft-p2p/current/node_modules/workerd')
  const dev = n0.start(`${RAFT} dev .local/lib/raft-p2p/current/examples/visits 2>&1`)
  await eventually(
    () => dev.tail(),
    () => dev.stdout.includes('The archive of raft-p2p includes it'),
  )
  await n0.powerOff()
})

inQemu('the archive for arm64 stores a key and a file', async () => {
  const cwd = temporaryDirectory()
  await succeed(cwd, ['tar', '-xzf', join(archives, archiveOf('arm64')), '--strip-components=1'])
  const raft = (line: string) => [
    ...(lab.hosts[4] as LabHost).prefix,
    ...`qemu-aarch64 -L ${ARM_LIBRARIES} runtime/node dist/node/raft-p2p.cjs ${line}`.split(' '),
  ]
  // Without binfmt_misc, an emulated process cannot start another one, such as the host of apps.
  const node = new Running({ command: raft('start --functions=false'), cwd })
  await eventually(
    () => node.tail(),
    () => node.stdout.includes('Next steps'),
    SLOW_MS,
  )
  const run = (line: string) => succeed(cwd, raft(`${line} --timeout 60s`))
  for (const line of [
    'put a b',
    'bucket create notes',
    'files put LICENSES.txt notes/a',
    'files get notes/a copy',
  ])
    await run(line)
  assert.is(await run('get a'), 'b')
  await succeed(cwd, ['cmp', 'LICENSES.txt', 'copy'])
  await node.stop()
})

const tutorial = story(inDebian)
const PAGE = readFileSync(join(ROOT, 'docs/guide/tutorial.md'), 'utf8')
const traffic = new Map<string, Running>()
const ACKNOWLEDGED = {
  keys: /(?<=^OK )seen\/\S+/gm,
  files: /(?<=^OK notes\/)\S+/gm,
  visits: /(?<=visit number )\d+/g,
}
let addingLine = ''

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

async function untilWhole(on: BareMachine): Promise<void> {
  let text = ''
  const isWhole = async () => {
    text = await on.run(`${RAFT} status --json`, null)
    const { quorum, objects } = JSON.parse(text)
    return (quorum?.alive === 3 && objects?.fewestCopies >= 2) || sleep(1000, false)
  }
  await eventually(() => text, isWhole, SLOW_MS)
}

async function perform(on: BareMachine, line: string): Promise<void> {
  if (line === 'sh traffic.sh') {
    const script = blocksIn(PAGE).find(([first]) => first === '# traffic.sh') ?? []
    writeFileSync(join(on.home, 'traffic.sh'), script.join('\n'))
    traffic.set(on.name, on.start(line))
    await flows(on.name)
  } else if (line === `${RAFT} start`) {
    const output = await startNode(on, line)
    // A later start leaves out the steps that are done.
    if (!addingLine)
      assert.match(output, /^Next steps.*? start rp1/ms.exec(PAGE)?.[0] as string, output)
    addingLine = printed(output, `${RAFT} start rp1`)
  } else if (line === `${RAFT} start <invitation>`) {
    await startNode(on, addingLine)
    await flows('n1')
  } else {
    if (line === `${RAFT} status`) await untilWhole(on)
    assert.match(await on.run(line), line === VISIT ? /^visit number \d+\n$/ : /\S/)
  }
}

async function loseFirst(): Promise<void> {
  await lab.cut(1)
  await (await machine('n1')).powerOff()
  await flows('n2')
  const n3 = await machine('n3')
  const visits: number[] = []
  // The traffic on n2 goes on, so its output is taken before the keys and files are read.
  const outputs = [...traffic].map(([name, { stdout }]) => ({ name, stdout }))
  const keys = await n3.run(`${RAFT} list seen/`)
  await n3.run(`${RAFT} files get notes/ fetched/`)
  for (const { name, stdout } of outputs) {
    for (const key of stdout.match(ACKNOWLEDGED.keys) ?? []) assert.match(keys, `${key}\tyes`)
    const sample = readFileSync(join((await machine(name)).home, 'sample'))
    for (const file of stdout.match(ACKNOWLEDGED.files) ?? [])
      assert.ok(readFileSync(join(n3.home, 'fetched', file)).equals(sample), file)
    visits.push(...(stdout.match(ACKNOWLEDGED.visits) ?? []).map(Number))
  }
  // After a lost visit, its number would be given out again.
  assert.is(new Set(visits).size, visits.length, `${visits}`)
  assert.ok(Number((await n3.run(VISIT)).match(ACKNOWLEDGED.visits)) > Math.max(...visits))
}

for (const part of PAGE.split(/^(?=```sh|Pull n1's plug|Switch n1 on)/m)) {
  if (part.startsWith('Pull'))
    tutorial('tutorial: n1 dies, and no acknowledged write is lost', loseFirst)
  if (part.startsWith('Switch'))
    tutorial('tutorial: n1 boots', async () => (await machine('n1')).boot().then(() => lab.heal(1)))
  const [where = '', ...lines] = blocksIn(part)[0] ?? []
  if (lines.length === 0 || where === '# traffic.sh') continue
  tutorial(`tutorial: ${where}: ${lines.at(-1)}`, async () => {
    assert.match(where, /^# on n\d/)
    for (const name of where.match(/n\d/g) ?? []) {
      for (const line of lines) await perform(await machine(name), line)
    }
  })
}

tutorial('tutorial: the first machine has died, and is back in the same cluster', async () => {
  assert.ok(traffic.get('n1')?.exit)
  await untilWhole(await machine('n1'))
  await (await machine('n3')).run('cmp copy install.sh')
})

test.run()
