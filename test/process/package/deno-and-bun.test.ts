// long
// packed
/**
 * The installed package with the permissions that the manual names for Deno, in a plain Worker, and
 * in a program that Bun has compiled.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { build } from 'esbuild'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { findWorkerd } from '../../../functions/workerd/binary.ts'
import { freePort } from '../../support/free-port.ts'
import {
  CLI,
  cleanUp,
  eventually,
  get,
  http,
  INSTALLED,
  NodeProcess,
  ROOT,
  Running,
  raft,
  TOPIC,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { createNatLab, type NatHost, natLabAllowed } from '../../support/process/nat-lab.ts'

const BUN = join(ROOT, 'node_modules/.bin/bun')
const DENO = join(ROOT, 'node_modules/.bin/deno')
const PAGE = readFileSync(join(ROOT, 'docs/guide/runtimes.md'), 'utf8')
const project = join(`${INSTALLED}`, 'deno-and-bun')
const data = temporaryDirectory()
let url = ''
let token = ''

const CLIENT = `import { connect } from 'raft-p2p/client'
const [urls, options] = JSON.parse(process.argv[2])
const db = await connect(urls ?? undefined, options)
await db.put('from', 'a client')
console.log(await db.get('from'))
await db.end()`

const NODE = `import { createNode } from 'raft-p2p'
const node = await createNode(JSON.parse(process.argv[2]))
await node.ready()
const db = await node.client()
await db.put('from', 'a node')
const page = await fetch('http://127.0.0.1:' + process.argv[3], { headers: { accept: 'text/html' } })
const others = (await node.status()).members.filter(({ link }) => link !== 'self')
console.log(await db.get('from'), page.headers.get('content-type'), ...others.map((one) => one.carrier))
await node.stop()`

/** Returns the flags in this row of the manual's table. */
function permissionsOf(program: string): string[] {
  const row = PAGE.split('\n').find((line) => line.startsWith(`| ${program}`))
  return row?.match(/--allow-[^` ]+/g) ?? []
}

function write(name: string, text: string): string {
  writeFileSync(join(project, name), text)
  return join(project, name)
}

async function outputOf(running: Running): Promise<string> {
  assert.is((await running.ended(120_000)).code, 0, running.tail())
  return running.stdout.trim()
}

const run = (...command: string[]) => outputOf(new Running({ command, cwd: project }))
const onDeno = (program: string, ...args: string[]) =>
  run(DENO, 'run', '--no-prompt', ...permissionsOf(program), ...args)
/** The program runs where the folder of its packages is empty. */
const WITHOUT_PACKAGES = [
  ...['unshare', '--mount', 'sh', '-c', 'mount -t tmpfs none "$0" && exec "$@"'],
  `${INSTALLED}`,
]

async function compiled(name: string, text: string): Promise<string> {
  const file = join(temporaryDirectory(), name)
  await run(BUN, 'build', '--compile', write(`${name}.mjs`, text), '--outfile', file)
  return file
}

test.before(async () => {
  mkdirSync(project, { recursive: true })
  const node = new NodeProcess({ data, args: ['--expect', '1', '--require-token'] })
  url = await node.ready()
  token = (await raft(['token', '--role', 'write', '--data', data])).stdout.trim()
})
test.after(cleanUp)

test('on Deno a client with a token needs only --allow-net', async () => {
  assert.equal(permissionsOf('a client with a token'), ['--allow-net'])
  const args = [write('client.mjs', CLIENT), JSON.stringify([url, { token }])]
  assert.is(await onDeno('a client with a token', ...args), 'a client')
})

test('on Deno a client with a topic needs what the manual names', async () => {
  const file = write('client.mjs', CLIENT)
  const options = { topic: TOPIC }
  const named = JSON.stringify([url, options])
  const found = JSON.stringify([null, options])
  assert.is(await onDeno('a client with addresses, and a topic', file, named), 'a client')
  assert.is(await onDeno('a node', file, found), 'a client')
})

test('on Deno a node needs what the manual names, embedded or not', async () => {
  const port = await freePort()
  const listen = `127.0.0.1:${port}`
  const options = { topic: `${TOPIC} embedded`, data: temporaryDirectory(), expect: 1, listen }
  const args = [write('node.mjs', NODE), JSON.stringify(options), `${port}`]
  assert.match(await onDeno('a node', ...args), /^a node text\/html/)
  const own = ['--data', temporaryDirectory()]
  const deno = [DENO, 'run', '--no-prompt', ...permissionsOf('a node'), CLI]
  const flags = ['--expect=1', '--listen', listen, '--log=json', ...own]
  const command = [...deno, 'join', `${TOPIC} joined`, ...flags]
  const killed = new Running({ command })
  await killed.waitForEvent('leader.changed')
  assert.match(await run(...deno, 'put', 'key', 'value', ...own), 'OK key')
  await killed.kill()
  const node = new Running({ command })
  await node.waitForEvent('leader.changed')
  assert.is(await run(...deno, 'get', 'key', ...own), 'value')
  assert.is((await node.stop()).code, 0)
})

test("the manual's Worker runs on workerd without Node's APIs", async () => {
  const code = /```js\n([^`]*export default[^`]*)```/.exec(PAGE)?.[1] as string
  await build({
    entryPoints: [write('worker.js', code)],
    outfile: join(project, 'bundle.js'),
    bundle: true,
    format: 'esm',
    // These are wrangler's.
    conditions: ['workerd', 'worker', 'browser'],
  })
  const port = await freePort()
  const config = `using Workerd = import "/workerd/workerd.capnp";
const config :Workerd.Config = (
  services = [
    (name = "main", worker = (
      modules = [(name = "main", esModule = embed "bundle.js")],
      compatibilityDate = "2025-01-01",
      bindings = [(name = "RAFT_URL", text = "${url}"), (name = "RAFT_TOKEN", text = "${token}")],
    )),
    (name = "internet", network = (allow = ["local"])),
  ],
  sockets = [(name = "http", address = "127.0.0.1:${port}", http = (), service = "main")],
);`
  const workerd = new Running({ command: [`${findWorkerd()}`, 'serve', write('w.capnp', config)] })
  const ask = () => http(`http://127.0.0.1:${port}`, '/')
  const first = await eventually(
    () => workerd.tail(),
    async () => {
      const answer = await ask()
      return answer.status > 0 && answer
    },
  )
  assert.equal([first.text, (await ask()).text], ['visit 1', 'visit 2'], workerd.tail())
})

test('a client that Bun bundles stays one file', async () => {
  const file = join(temporaryDirectory(), 'client.js')
  await run(BUN, 'build', '--target=bun', write('client.mjs', CLIENT), '--outfile', file)
  assert.is(await run(BUN, file, JSON.stringify([url, { token }])), 'a client')
})

const inLab = natLabAllowed() ? test : test.skip
inLab('a node and a client that Bun has compiled punch holes, without the packages', async () => {
  const node = await compiled('node', NODE)
  const client = await compiled('client', CLIENT)
  const lab = await createNatLab(['keep', 'keep'])
  try {
    const [first, second] = lab.hosts as [NatHost, NatHost]
    const founder = first.start({ args: ['--expect', '1'] })
    const founded = await founder.ready()
    const found = { topic: TOPIC, bootstrap: lab.bootstrap }
    const args = JSON.stringify([null, found])
    assert.is(await outputOf(second.run([...WITHOUT_PACKAGES, client, args])), 'a client')
    const options = JSON.stringify({ ...found, data: temporaryDirectory(), listen: '0.0.0.0:7700' })
    const output = await outputOf(second.run([...WITHOUT_PACKAGES, node, options, '7700']))
    assert.match(output, /^a node text\/html.* punched$/)
    assert.is(await get(founded, 'from'), 'a node')
  } finally {
    await lab.close()
  }
})

test.run()
