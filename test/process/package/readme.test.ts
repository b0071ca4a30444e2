// timeout: 300 s
// long
// alone
/**
 * Every command in README.md is run as it stands there, or is on a short list of those that run elsewhere. Nothing runs beside it: at a
 * path that npx has not seen before it builds the package again, under the feet of whatever uses dist/.
 */

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { VERSION } from '../../../node/options/version.ts'
import {
  CLI,
  cleanUp,
  DEADLINE_MS,
  eventually,
  http,
  ROOT,
  Running,
  statusOf,
  temporaryDirectory,
} from '../harness.ts'
import { REGISTRY_TRUST } from '../installed.ts'

/** Why a command of the README is not run here. */
const ELSEWHERE: readonly (readonly [RegExp, string])[] = [
  [/^npm ci && npm test$/, 'this is what is running'],
  [/^docker compose /, '.ci/run does it for real, with test/docker/check.ts'],
]

const place = temporaryDirectory()
const topicFile = join(place, 'topic.txt')
const env = {
  ...REGISTRY_TRUST,
  RAFT_P2P_DATA_ROOT: join(place, 'data'),
  RAFT_P2P_LISTEN: '127.0.0.1:0',
  RAFT_P2P_LOG: 'json',
}
const nodes: Running[] = []
const used = new Set<unknown>()

function blocks(language: string): string[] {
  const readme = readFileSync(join(ROOT, 'README.md'), 'utf8')
  const pattern = new RegExp(`^\`\`\`${language}\\n(.*?)^\`\`\`$`, 'gms')
  return [...readme.matchAll(pattern)].map((match) => match[1] ?? '')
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

async function demo(line: string): Promise<void> {
  const installed = line.replace(/^npm ci && /, '')
  const output = await shell(installed, 'PUT pizzatoppings pepperoni cheddar\nGET pizzatoppings\n')
  assert.match(output, /Success! Set "pizzatoppings" to: "pepperoni cheddar"/)
}

async function makeTopic(line: string): Promise<void> {
  await shell(line.replaceAll('topic.txt', topicFile))
  assert.match(readFileSync(topicFile, 'utf8'), /^rp1\w{50,}\n$/)
}

const INSTALL_MS_MAX = 120_000

async function pack(line: string): Promise<void> {
  await shell(`${line} --pack-destination '${place}'`, '', INSTALL_MS_MAX)
}

/** As on a machine without a clone: in a folder of its own, from the packed file alone. */
async function install(line: string): Promise<void> {
  const flags = `--prefix '${place}/global' --prefer-offline --no-audit --no-fund`
  await shell(`cd '${place}' && ${line} ${flags}`, '', INSTALL_MS_MAX)
  const npx = `cd '${place}' && npm_config_prefix='${place}/global' npx --no -- raft-p2p --version`
  assert.is(await shell(npx), `${VERSION}\n`)
}

/**
 * Three of it, one of them installed from the packed file: without npx in between, so that the process that is ended is the node.
 */
async function joinThree(line: string): Promise<void> {
  const args = line.replace('npx raft-p2p ', '').replaceAll('topic.txt', topicFile).split(' ')
  const installed = join(place, 'global/lib/node_modules/raft-p2p/dist/node/cli.js')
  for (const program of [CLI, CLI, installed]) {
    nodes.push(new Running({ command: [process.execPath, program, ...args], cwd: place, env }))
  }
  const address = await url()
  await eventually('ready', async () => (await http(address, '/readyz')).status === 200)
  assert.is((await statusOf(address)).members.length, 3)
}

async function curl(line: string): Promise<string> {
  const output = await shell(
    line.replace('curl ', 'curl -sS --fail ').replaceAll('http://127.0.0.1:7700', await url()),
  )
  return output
}

function save(line: string): Promise<string> {
  return shell(line.replace('backup.raft', join(place, 'backup.raft')))
}

/** Apart from the cluster of the other commands, which name no topic. */
const APART = `RAFT_P2P_DATA_ROOT='${join(place, 'applications')}'`
const applications: Running[] = []

/** Without npx in between, so that the process that is ended is the node. */
async function startApplication(line: string): Promise<void> {
  const direct = line.replace('npx raft-p2p', `'${process.execPath}' '${CLI}'`)
  const command = ['bash', '-c', `exec env ${APART} FILES_PORT=0 ${direct}`]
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

async function deploy(line: string): Promise<string> {
  const host = await printedByApplication(/served at (\S+)\/fn\//)
  await shell(`${APART} ${line}`)
  return eventually('an answer of the function', async () => {
    const { status, text } = await http(host, '/fn/hello/')
    return status === 200 && text
  })
}

async function putFile(line: string): Promise<string> {
  const store = await printedByApplication(/ready: (http\S+)/)
  await shell(`FILES_PORT=${new URL(store).port} ${line}`)
  return (await http(store, '/README.md')).text
}

/** What a line prints, or null where it is enough that it succeeds. */
const RUN: readonly (readonly [RegExp, (line: string) => Promise<unknown>, RegExp | null])[] = [
  [/^npm ci && npx raft-p2p demo$/, demo, null],
  [/^npx raft-p2p simulate$/, shell, /^file:.*simulator\.html\n$/],
  [/^npm pack$/, pack, null],
  [/^npm install -g \.\/raft-p2p-.*\.tgz$/, install, null],
  [/^npx raft-p2p topic > topic\.txt$/, makeTopic, null],
  [/^npx raft-p2p join --topic-file topic\.txt$/, joinThree, null],
  [/^npx raft-p2p put /, shell, /^OK pizzatoppings = pepperoni cheddar {2}\(revision \d+\)\n$/],
  [/^npx raft-p2p get /, shell, /^pepperoni cheddar$/],
  [/^npx raft-p2p cas /, shell, /^OK /],
  [/^npx raft-p2p list /, shell, /^pizzatoppings\tmushrooms\n$/],
  [/^npx raft-p2p del /, shell, /^OK 1\n$/],
  [/^npx raft-p2p increment /, shell, /^OK visitors = 1 /],
  [/^npx raft-p2p status$/, shell, /leader/i],
  [/^npx raft-p2p dashboard$/, shell, /^http:\S+\/#token=\S+\n$/],
  [/^npx raft-p2p members$/, shell, /leader/i],
  [
    /^npx raft-p2p snapshot save backup\.raft$/,
    save,
    /^OK \S+ {2}\(\d+ bytes, index \d+, sha256 [0-9a-f]{64}\)\n$/,
  ],
  [/^npx raft-p2p repl$/, shell, null],
  [/^npx raft-p2p token --role write$/, shell, /^\S{20,}\n$/],
  [/ join (counter|hello|films)\b/, startApplication, null],
  [/^npx raft-p2p call add 5 /, (line) => shell(`${APART} ${line}`), /^5\n$/],
  [/^npx raft-p2p deploy /, deploy, /^hello number \d+\n$/],
  [/files\.js put README\.md$/, putFile, /# raft-p2p/],
  [/^curl -X PUT .*\/v1\/kv\//, curl, /"revision":\s*\d+/],
  [/^curl http:\S*\/v1\/kv\/pizzatoppings$/, curl, /^pepperoni cheddar$/],
  [/^curl '.*\/v1\/kv\?prefix/, curl, /"key":\s*"pizzatoppings"/],
  [/^curl .*\/v1\/status$/, curl, /"clusterId"/],
  [/^curl .*\/readyz$/, curl, null],
]

const readme = suite('README')
readme.after(async () => {
  for (const node of [...applications, ...nodes]) await node.stop()
  await cleanUp()
})

for (const line of blocks('sh').flatMap((block) => block.trimEnd().split('\n'))) {
  const elsewhere = ELSEWHERE.find(([pattern]) => pattern.test(line))
  const run = RUN.find(([pattern]) => pattern.test(line))
  used.add(elsewhere ?? run)
  if (elsewhere !== undefined) continue
  readme(line, async () => {
    if (run === undefined) throw new Error('nothing here knows how to run this line')
    const [, perform, expected] = run
    const output = await perform(line)
    if (expected !== null) assert.match(String(output), expected)
  })
}

/** What each program calls, and what it must print. */
const PROGRAMS: readonly (readonly [string, RegExp])[] = [
  ['db.once', /^sent by process \d+\n$/],
  ['db.put', /pepperoni cheddar/],
  ['SimulatedCluster', /^votes for tea: 2\n$/],
]

for (const program of blocks('js')) {
  const [name, expected] = PROGRAMS.find(([called]) => program.includes(called)) ?? [
    'nothing known',
  ]
  readme(`the program that calls ${name}`, async () => {
    if (expected === undefined) throw new Error('nothing here knows what this program prints')
    const address = (await url()).replace('http', 'ws')
    const source = program.replaceAll('ws://127.0.0.1:7700', address)
    const command = [process.execPath, '--input-type=module', '-e', source]
    const running = new Running({ command, cwd: ROOT, env })
    const { code } = await running.ended()
    assert.is(code, 0, running.tail())
    assert.match(running.stdout, expected)
  })
}

readme('nothing in this file waits for a line that the README no longer has', () => {
  assert.equal(
    [...ELSEWHERE, ...RUN].filter((entry) => !used.has(entry)).map(([pattern]) => String(pattern)),
    [],
  )
})

readme.run()
