// timeout: 900 s
// long
// registry
/**
 * One cluster of three machines follows the guides in order. It writes each file that a page
 * prints, runs each command, and compares the output where the page shows one.
 */
import { randomBytes } from 'node:crypto'
import { chmodSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  CLI,
  cleanUp,
  DEADLINE_MS,
  eventually,
  ROOT,
  Running,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { REGISTRY_TRUST, registryAnswers } from '../../support/process/installed.ts'
import { createLab, type Lab, namespacesAllowed } from '../../support/process/netns.ts'
import { writeFiles } from '../../support/project-files.ts'
import { story } from '../../support/story.ts'
import { areInstalled } from '../etcd/programs.ts'
import { isShownIn, partsOf } from './pages.ts'

const PAGES = [
  ...['commands', 'files', 'workers', 'sites', 'servers'].map((name) => `guide/${name}.md`),
  ...['durable-objects', 'databases', 'background-jobs'].map((name) => `guide/${name}.md`),
  'operating/backups.md',
  'operating/undo.md',
  'guide/export.md',
]

/** Commands that this cluster cannot run, and why. */
const LEFT_OUT: readonly (readonly [RegExp, string])[] = [
  [/^raft-p2p (repl|dev)$/, 'runs until Ctrl-C'],
  [/context/, 'needs a second cluster'],
  [/^npm install -g workerd/, 'the checkout has it'],
  [/^npm run build && raft-p2p deploy$/, 'servers/frameworks.test.ts builds these projects'],
  [/example\.org| store:|^mc |^export AWS_|\/mnt\//, 'needs a target of backups elsewhere'],
  [/prune --keep|--at (2h|2027)|undo files photos$/, 'needs backups or points of earlier days'],
]

const home = temporaryDirectory()
/** What the pages take to be the reader's own. */
const OWN_FILES = {
  'bin/raft-p2p': `#!/bin/sh\nexec '${process.execPath}' '${CLI}' "$@"\n`,
  'film.mp4': randomBytes(3_000_000),
  'Videos/a.mp4': 'a',
  'Documents/a.txt': 'a',
  ...Object.fromEntries(
    Array.from({ length: 300 }, (_, at) => [`photos/${at}.jpg`, randomBytes(1000)]),
  ),
  'key.txt': 'a secret',
  'greeter/url.txt': 'postgres://localhost/shop',
  'shop/package.json': { name: 'shop', scripts: { build: 'true' } },
  ...Object.fromEntries(
    ['.env', 'index.html', ...'abcdefgh'].map((name) => [`shop/dist/${name}`, 'text']),
  ),
  'cleanup/wrangler.json': {
    ...{ name: 'cleanup', main: 'a.js', compatibility_date: '2026-12-01' },
    d1_databases: [{ binding: 'DB', database_name: 'album' }],
  },
  'cleanup/a.js': 'export default { scheduled() {} }',
}

const isAllowed = namespacesAllowed()
if (!isAllowed) console.log('SKIP network namespaces: not permitted here')
const canRun =
  isAllowed &&
  areInstalled('rclone', 'aws', 'restic', 'sqlite3', 'jq') &&
  (await registryAnswers(home))
const step = story(canRun ? test : test.skip)
const used = new Set<RegExp>()
let lab: Lab
let cwd = home

test.after(async () => {
  await cleanUp()
  await lab?.close()
})

function start(script: string, machine = 0): Running {
  const env = {
    HOME: home,
    PATH: `${home}/bin:${process.env.PATH}`,
    RAFT_P2P_DATA_ROOT: join(home, `data-${machine}`),
    RESTIC_PASSWORD: 'dummy',
    AWS_EC2_METADATA_DISABLED: 'true',
  }
  const command = [...(lab.hosts[machine]?.prefix ?? []), 'bash', '-ec', script]
  return new Running({ command, cwd, env })
}

/** Returns all that the lines have printed. The next ones begin in the folder where these end. */
async function run(lines: readonly string[]): Promise<string> {
  const script = `exec 2>&1\n${lines.join('\n')}\npwd >~/cwd`
  // Only npm may leave the lab, for the registry.
  const running = lines.some((line) => /npm install/.test(line))
    ? new Running({ command: ['bash', '-ec', script.replace('~', home)], cwd, env: REGISTRY_TRUST })
    : start(script)
  assert.is(
    (await running.ended(4 * DEADLINE_MS)).code,
    0,
    `${lines.join('\n')}\n${running.tail()}`,
  )
  cwd = readFileSync(join(home, 'cwd'), 'utf8').trim()
  return running.stdout
}

function isRun(line: string): boolean {
  const [pattern] = LEFT_OUT.find(([one]) => one.test(line)) ?? []
  if (pattern) used.add(pattern)
  return !pattern
}

step('the cluster begins with start', async () => {
  lab = await createLab(3)
  writeFiles(home, OWN_FILES)
  chmodSync(join(home, 'bin/raft-p2p'), 0o755)
  const first = start('exec raft-p2p start --name n1')
  await eventually(
    () => first.tail(),
    () => first.stdout.includes('Next steps'),
  )
  await run(['raft-p2p invite >invitation.txt'])
  for (const at of [1, 2])
    start(`exec raft-p2p start --topic-file invitation.txt --name n${at + 1}`, at)
  await eventually(
    'three voters',
    async () => /3 of 3 votes/.test(await run(['raft-p2p status'])) || sleep(500, false),
  )
})

for (const page of PAGES) {
  const parts = partsOf(readFileSync(join(ROOT, 'docs', page), 'utf8'))
  for (const [at, { file, commands, output, isLater }] of parts.entries()) {
    const lines = commands.filter(isRun)
    step(`${page}: ${file?.name ?? commands[0]}`, async () => {
      if (at === 0) cwd = home
      if (file) writeFiles(cwd, { [file.name]: file.text })
      if (lines.length === 0) return
      let printed = ''
      const isAsShown = async () => {
        printed = await run(lines)
        return isShownIn(printed, output) || (isLater && sleep(500, false))
      }
      const failure = () => `the page shows\n${output}\nbut the commands print\n${printed}`
      if (isLater) await eventually(failure, isAsShown)
      else assert.ok(await isAsShown(), failure())
    })
  }
}

test('each reason to leave a command out is still needed', () => {
  assert.equal(
    LEFT_OUT.filter(([pattern]) => !used.has(pattern)),
    [],
  )
})

test.run()
