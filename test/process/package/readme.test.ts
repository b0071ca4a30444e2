// timeout: 600 s
// long
// registry
/**
 * Every command and program in README.md and in the guides that need a cluster of their own is run
 * as it stands there. npx and `npm pack` run in a copy of the checkout, because they would build
 * dist/ again while other files use it. managers.test.ts runs the real build under npm.
 */

import { cpSync, readdirSync, readFileSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { VERSION } from '../../../options/version.ts'
import {
  cleanUp,
  DEADLINE_MS,
  eventually,
  http,
  ROOT,
  Running,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { REGISTRY_TRUST } from '../../support/process/installed.ts'
import { story } from '../../support/story.ts'

/** This file is part of it. */
const TEST_COMMAND = 'npm ci && npm test'
/** archive.test.ts runs these. */
const OF_THE_ARCHIVE = /^(sh install\.sh|~\/\.local\/bin\/raft-p2p)( |$)/

/**
 * A page and the heading of a section. They run in this order, after the README has started a
 * cluster.
 */
const SECTIONS: readonly (readonly [string, string])[] = [
  ['client.md', 'Connect'],
  ['embedding.md', 'Test in a simulated cluster'],
  ['simulator.md', 'Break a cluster in the simulator'],
  ['any-language.md', 'Try it'],
  ['../../examples/files/README.md', 'Try it'],
]

/** Holds the packed file, and is the project into which a program installs it. */
const place = temporaryDirectory()
const topicFile = join(place, 'topic.txt')
const env = {
  ...REGISTRY_TRUST,
  PATH: `${join(place, 'global/bin')}:${process.env.PATH}`,
  RAFT_P2P_DATA_ROOT: join(place, 'data'),
  RAFT_P2P_LISTEN: '127.0.0.1:0',
  RAFT_P2P_LOG: 'json',
}
const nodes: Running[] = []
const used = new Set<unknown>()

const clone = temporaryDirectory()

/** Copies what the package consists of. The copy has the real lifecycle scripts, but no build. */
function copyCheckout(): void {
  const manifest = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))
  const isPacked = (name: string) => manifest.files.includes(name) || name.endsWith('.md')
  for (const path of [...readdirSync(ROOT).filter(isPacked), 'scripts/lifecycle.mjs'])
    cpSync(join(ROOT, path), join(clone, path), { recursive: true })
  manifest.scripts.build = 'true'
  writeFileSync(join(clone, 'package.json'), JSON.stringify(manifest, null, 2))
  symlinkSync(join(ROOT, 'node_modules'), join(clone, 'node_modules'))
}

function section([page, heading]: readonly [string, string]): string {
  const sections = readFileSync(join(ROOT, 'docs/guide', page), 'utf8').split(/^#+ /m)
  const found = sections.find((text) => text.startsWith(`${heading}\n`))
  if (found === undefined) throw new Error(`${page} has no section "${heading}"`)
  return found
}

function blocks(language: string): string[] {
  const text = [readFileSync(join(ROOT, 'README.md'), 'utf8'), ...SECTIONS.map(section)].join('\n')
  const pattern = new RegExp(`^\`\`\`${language}\\n(.*?)^\`\`\`$`, 'gms')
  return [...text.matchAll(pattern)].map((match) => match[1] ?? '')
}

async function shell(line: string, input = '', deadlineMs = DEADLINE_MS): Promise<string> {
  const running = new Running({ command: ['bash', '-c', line], cwd: ROOT, env, stdin: true })
  running.child.stdin?.end(input)
  const { code } = await running.ended(deadlineMs)
  assert.is(code, 0, `${line}\n${running.tail()}`)
  return running.stdout
}

async function url(): Promise<string> {
  const event = await nodes[0]?.waitForEvent('node.listening')
  return String(event?.url).replace(/^ws/, 'http').replace(/\/$/, '')
}

/** Types the lines behind the transcript's prompts. Any of the nodes may be the leader. */
async function demo(transcript: string): Promise<void> {
  const [command = '', , ...lines] = transcript.trimEnd().split('\n')
  const prompt = /^demo \S+> /
  const typed = lines.filter((line) => prompt.test(line)).map((line) => line.replace(prompt, ''))
  const shown = lines.filter((line) => !prompt.test(line))
  // npx keeps a link to each folder in its cache.
  const inClone = `cd '${clone}' && npm_config_cache='${temporaryDirectory()}' `
  const output = await shell(command.replace(/^\$ npm ci && /, inClone), `${typed.join('\n')}\n`)
  assert.is(typed.length, 3)
  assert.match(output.replaceAll(/\bn[23]\b/g, 'n1'), `${shown.join('\n')}\n`)
}

async function makeTopic(line: string): Promise<void> {
  await shell(line.replaceAll('topic.txt', topicFile))
  assert.match(readFileSync(topicFile, 'utf8'), /^rp1\w{50,}\n$/)
  assert.is(statSync(topicFile).mode & 0o777, 0o600)
}

const INSTALL_MS_MAX = 120_000

async function pack(line: string): Promise<void> {
  await shell(`cd '${clone}' && ${line} --pack-destination '${place}'`, '', INSTALL_MS_MAX)
}

/** As on a machine without a clone: in a folder of its own, from the packed file alone. */
async function install(line: string): Promise<void> {
  await shell(`cd '${place}' && ${line} --prefer-offline --no-audit --no-fund`, '', INSTALL_MS_MAX)
}

async function installCommand(line: string): Promise<void> {
  await install(`${line} --prefix '${place}/global'`)
  assert.is(await shell('raft-p2p --version'), `${VERSION}\n`)
}

function installLibrary(line: string): Promise<void> {
  writeFileSync(join(place, 'package.json'), '{}')
  return install(line)
}

async function joinThree(line: string): Promise<void> {
  for (let count = 0; count < 3; count++) {
    nodes.push(new Running({ command: ['bash', '-c', `exec ${line}`], cwd: place, env }))
  }
  const address = await url()
  await eventually('ready', async () => (await http(address, '/readyz')).status === 200)
  assert.is((await http(address, '/v1/status')).status, 401)
  assert.is(JSON.parse(await shell('raft-p2p status --json')).members.length, 3)
}

/** Apart from the cluster of the other commands, which name no topic. */
const APART = `RAFT_P2P_DATA_ROOT='${join(place, 'applications')}'`
const applications: Running[] = []

async function startApplication(line: string): Promise<void> {
  const command = ['bash', '-c', `exec env ${APART} FILES_PORT=0 ${line}`]
  const running = new Running({ command, cwd: ROOT, env })
  applications.push(running)
  await running.waitForEvent('node.listening')
}

function printedByApplication(pattern: RegExp): Promise<string> {
  const output = () => applications.map(({ stdout, stderr }) => stdout + stderr).join('')
  return eventually(
    () => `${pattern} in ${output()}`,
    () => pattern.exec(output())?.[1],
  )
}

function apart(line: string): Promise<string> {
  return shell(`${APART} ${line}`)
}

async function files(line: string): Promise<string> {
  const store = await printedByApplication(/ready: (http\S+)/)
  return shell(`FILES_PORT=${new URL(store).port} ${line}`)
}

async function putFile(line: string): Promise<string> {
  await files(line)
  const store = await printedByApplication(/ready: (http\S+)/)
  return (await http(store, '/README.md')).text
}

/** What a line prints, or null where it is enough that it succeeds. */
const RUN: readonly (readonly [RegExp, (line: string) => Promise<unknown>, RegExp | null])[] = [
  [/^raft-p2p simulate$/, shell, /^file:.*simulator\.html\n$/],
  [/^npm pack$/, pack, null],
  [/^npm install -g \.\/raft-p2p-.*\.tgz$/, installCommand, null],
  [/^npm install \.\/raft-p2p-.*\.tgz$/, installLibrary, null],
  [/raft-p2p topic > topic\.txt/, makeTopic, null],
  [/^raft-p2p join --topic-file topic\.txt$/, joinThree, null],
  [/^raft-p2p put greeting /, shell, /^OK greeting = hello /],
  [/^raft-p2p get greeting$/, shell, /^hello$/],
  [/^raft-p2p status$/, shell, /leader/i],
  [/ join (counter|films)\b/, startApplication, null],
  [/^raft-p2p call add 5 /, apart, /^5\n$/],
  [/^raft-p2p ask count /, apart, /^5\n$/],
  [/files\.js put README\.md$/, putFile, /# raft-p2p/],
  [/files\.js ls$/, files, /README\.md/],
]

const readme = suite('README')
const step = story(readme)
readme.before(copyCheckout)
readme.after(async () => {
  for (const node of [...applications, ...nodes]) await node.stop()
  await cleanUp()
})

step('the demo prints what its transcript shows', () => demo(blocks('console')[0] ?? ''))

for (const line of blocks('sh').flatMap((block) => block.trimEnd().split('\n'))) {
  if (line === TEST_COMMAND || OF_THE_ARCHIVE.test(line)) continue
  const run = RUN.find(([pattern]) => pattern.test(line))
  used.add(run)
  step(line, async () => {
    if (run === undefined) throw new Error('nothing here knows how to run this line')
    const [, perform, expected] = run
    const output = await perform(line)
    if (expected !== null) assert.match(String(output), expected)
  })
}

/** What each program calls, and what it must print. */
const PROGRAMS: readonly (readonly [string, RegExp])[] = [
  ['db.lock', /^holding the lock, fencing token \d+\n$/],
  ['db.put', /pepperoni cheddar/],
  ['SimulatedCluster', /^votes for tea: 2\n$/],
]

for (const program of blocks('js')) {
  const [name, expected] = PROGRAMS.find(([called]) => program.includes(called)) ?? [
    'nothing known',
  ]
  step(`the program that calls ${name}`, async () => {
    if (expected === undefined) throw new Error('nothing here knows what this program prints')
    const address = (await url()).replace('http', 'ws')
    const source = program.replaceAll('ws://127.0.0.1:7700', address)
    const command = [process.execPath, '--input-type=module', '-e', source]
    const running = new Running({ command, cwd: place, env })
    const { code } = await running.ended()
    assert.is(code, 0, running.tail())
    assert.match(running.stdout, expected)
  })
}

readme('nothing in this file waits for a line that the pages no longer have', () => {
  assert.equal(
    RUN.filter((entry) => !used.has(entry)).map(([pattern]) => String(pattern)),
    [],
  )
})

readme.run()
