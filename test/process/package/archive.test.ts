// timeout: 900 s
// long
// registry
/** The real archives, on a machine without Node: the first commands of the README, and upgrades. */
import { existsSync, readFileSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { VERSION } from '../../../options/version.ts'
import { printed } from '../../stage/operator.ts'
import {
  cleanUp,
  eventually,
  ROOT,
  Running,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { registryAnswers, succeed } from '../../support/process/installed.ts'
import {
  createLab,
  type Lab,
  type LabHost,
  namespacesAllowed,
} from '../../support/process/netns.ts'
import { story } from '../../support/story.ts'
import { areInstalled } from '../etcd/programs.ts'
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

const VISIT = 'curl -sS http://localhost:7790/fn/visits/'
const ARM_LIBRARIES = '/usr/aarch64-linux-gnu'

const isAllowed = namespacesAllowed()
if (!isAllowed) console.log('SKIP network namespaces: not permitted here')
if (!existsSync(ARM_LIBRARIES)) console.log('SKIP libc6-arm64-cross is not installed here')
const canRun =
  isAllowed && areInstalled('debootstrap', 'systemd-nspawn') && (await registryAnswers(ARCHIVES))
const inDebian = canRun ? test : test.skip
const inQemu = existsSync(ARM_LIBRARIES) && areInstalled('qemu-aarch64') ? inDebian : test.skip

let lab: Lab
let n0: BareMachine

test.before(async () => {
  if (!canRun) return
  await buildArchives()
  lab = await createLab(2)
  n0 = await bareMachine('n0', lab.hosts[0] as LabHost)
})
test.after(async () => {
  await n0?.powerOff()
  await cleanUp()
  await lab?.close()
})

const alone = story(inDebian)

alone('without libatomic nothing is installed, and the error names the package', async () => {
  const library = join(n0.root, 'usr/lib/x86_64-linux-gnu/libatomic.so.1')
  renameSync(library, `${library}.away`)
  try {
    assert.match(await n0.run('! sh install.sh 2>&1'), '`apt install libatomic1`')
    await n0.run(`! test -e ${RAFT}`)
  } finally {
    renameSync(`${library}.away`, library)
  }
})

alone("the README's three commands serve a stateful app, without root or Node", async () => {
  assert.is(await n0.run('id -u; ! command -v node'), '1000\n')
  const blocks = blocksIn(readFileSync(join(ROOT, 'README.md'), 'utf8'))
  const lines = blocks.find(([first]) => first?.startsWith('sh install.sh')) ?? []
  const [install = '', start = '', deploy = ''] = lines
  assert.is(lines.length, 3)
  await n0.run(install)
  assert.match(deploy, printed(await n0.startNode(start), `${RAFT} deploy`))
  await n0.run(deploy)
  assert.is(await n0.run(`${VISIT}; ${VISIT}`), 'visit number 1\nvisit number 2\n')
})

alone('the archive has the dashboard, the demo and the licences, and its hints work', async () => {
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
  await succeed(cwd, ['tar', '-xzf', join(ARCHIVES, archiveOf('arm64')), '--strip-components=1'])
  const raft = (line: string) => [
    ...(lab.hosts[1] as LabHost).prefix,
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

test.run()
