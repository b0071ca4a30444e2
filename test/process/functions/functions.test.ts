// timeout: 600 s
// long
/**
 * Functions that are deployed into a cluster: served by every machine, run once at each tick,
 * replaced without a lost request.
 */
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { request } from 'node:http'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { connect } from '../../../client/node.ts'
import { isLocked } from '../../../directory/lock.ts'
import { nodeDisk } from '../../../directory/node-disk.ts'
import {
  agreed,
  cleanUp,
  eventually,
  type LogEvent,
  leaderOf,
  NodeProcess,
  ROOT,
  Running,
  raft,
  runtimeCommand,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { story } from '../../support/story.ts'

const functions = suite('functions')
const step = story(functions)
functions.after(cleanUp)

const HELLO = join(ROOT, 'examples/hello.js')
const folder = temporaryDirectory()
/** Commands of the nodes' user find them, and are administrators. */
const env = { RAFT_P2P_DATA_ROOT: folder }
let nodes: NodeProcess[] = []
let hosts: string[] = []

async function run(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await raft(args, { env })
  return code === 0 ? stdout.trim() : `${code}: ${stderr.trim()}`
}

async function deploy(code: string, ...flags: string[]): Promise<string> {
  const file = join(folder, 'function.js')
  writeFileSync(file, code)
  return (await run('deploy', 'hello', file, ...flags)).replace(/\n( {2}http|private):.*/g, '')
}

async function answerOf(host: string, path = ''): Promise<string> {
  const answer = await fetch(`${host}/fn/hello/${path}`)
  return `${answer.status} ${(await answer.text()).trim()}`
}

async function answers(wanted: string): Promise<void> {
  for (const host of hosts) {
    await eventually(`"${wanted}" of ${host}`, async () => (await answerOf(host)) === wanted)
  }
}

async function hostOf(node: NodeProcess): Promise<string> {
  const served = /served at (http:\S+)\/fn\//
  const hasAddress = ({ text }: LogEvent) => served.test(`${text}`)
  const { text } = await node.running.waitForEvent('functions', hasAddress)
  return served.exec(`${text}`)?.[1] as string
}

functions.before(async () => {
  const args = ['--functions', '127.0.0.1:0']
  nodes = (['node', 'node', 'deno'] as const).map(
    (runtime) => new NodeProcess({ runtime, args, env }),
  )
  await agreed(nodes)
  hosts = await Promise.all(nodes.map(hostOf))
})

step('every machine serves it, with the keys of the cluster', async () => {
  const code = `export default {
    async fetch(request, env) {
      if (request.method === 'PUT') await env.kv.put('apps/hello/greeting', await request.text())
      const headers = [['set-cookie', 'a=1'], ['set-cookie', 'b=2']]
      return new Response(await env.kv.get('apps/hello/greeting'), { status: 201, headers })
    },
  }`
  assert.is(await deploy(code), 'deployed hello, version 1')
  const [first] = hosts
  await eventually('an answer', async () => (await fetch(`${first}/fn/hello`)).status === 201)
  const put = await fetch(`${first}/fn/hello/`, { method: 'PUT', body: 'good morning' })
  assert.equal(put.headers.getSetCookie(), ['a=1', 'b=2'])
  await answers('201 good morning')
  assert.is((await fetch(`${first}/fn/other`)).status, 404)
})

step('a new version takes over without a lost request, and can be taken back', async () => {
  const version = (text: string) => `export default { fetch: () => new Response('${text}') }`
  await deploy(version('one'))
  await answers('200 one')
  let isOver = false
  const seen = new Set<string>()
  const asking = hosts.map(async (host) => {
    while (!isOver) seen.add(await answerOf(host))
  })
  assert.is(await deploy(version('two')), 'deployed hello, version 3')
  await answers('200 two')
  isOver = true
  await Promise.all(asking)
  assert.equal([...seen].sort(), ['200 one', '200 two'])
  assert.match(await run('functions', 'rollback', 'hello'), 'version 2 again, now version 4')
  await answers('200 one')
  assert.match(await run('deploy', 'hello', '--rollback'), 'version 1 again, now version 5')
  await answers('201 good morning')
})

step('a secret reaches the function, and no reader; logs come from all machines', async () => {
  await deploy(`export default {
    async fetch({ url }, env) {
      console.log('asked for', url.split('/').pop(), 'with', env.PASSWORD)
      await env.kv.put('apps/hello/asked', 'yes')
      return new Response(env.COLOUR + ' ' + env.PASSWORD)
    },
  }`)
  await run('functions', 'set', 'hello', 'COLOUR', 'green')
  const secret = ['functions', 'secret', 'hello', 'PASSWORD', '--json']
  const shown = [(await raft(secret, { env, input: 'open sesame\n' })).stdout]
  await answers('200 green open sesame')
  assert.match(await run('functions'), 'COLOUR="green"  PASSWORD=[secret]')

  const command = [...runtimeCommand('node'), 'functions', 'logs', 'hello', '-f']
  const following = new Running({ command, env })
  await eventually(
    () => following.tail(),
    () => following.stdout.includes('asked for'),
  )
  for (const host of hosts) await answerOf(host, 'tea')
  const teas = (text: string) => text.match(/asked for tea with \[secret\]/g)?.length
  await eventually(
    () => following.tail(),
    () => teas(following.stdout) === 3,
  )
  assert.is((await following.stop()).code, 0)
  assert.is(teas(await run('functions', 'logs', 'hello', '--timeout', '30s')), 3)

  const token = await run('token', '--role', 'read')
  assert.match(await run('functions', 'logs', 'hello', '--token', token), /^5: /)
  await run('put', 'last', '1')
  const reader = await connect(await (nodes[0] as NodeProcess).url(), { token })
  let history = ''
  for await (const { key, value } of reader.watch('', { from: 1 })) {
    history += Buffer.from(value)
    if (`${Buffer.from(key)}` === 'last') break
  }
  await reader.close()
  assert.match(history, 'green')
  assert.not.match(history, 'for tea')
  shown.push(history, await run('functions', '--json'), ...nodes.map((one) => one.running.stderr))
  assert.not.match(shown.join(), 'sesame')
})

step('after a renewal of the tokens it runs on, with its secret', async () => {
  assert.match(await run('token', 'rotate', '--revoke'), 'renewed')
  await eventually('a new signature', async () => (await run('functions')).includes('PASSWORD'))
  await answers('200 green open sesame')
  await run('functions', 'unset', 'hello', 'PASSWORD')
  await answers('200 green undefined')
})

step('one that fails or loops harms no other, and reaches no file', async () => {
  await deploy(`import { readFileSync } from 'node:fs'
  import { execFileSync } from 'node:child_process'
  export default {
    fetch({ url }) {
      if (url.endsWith('loop')) for (;;) {}
      if (url.endsWith('file')) return new Response(readFileSync('/etc/passwd'))
      if (url.endsWith('process')) return new Response(execFileSync('id'))
      if (url.endsWith('exit')) process.exit(7)
      return new Response('well')
    },
  }`)
  await answers('200 well')
  const [host = ''] = hosts
  for (const path of ['file', 'process']) {
    for (const one of hosts) assert.is(await answerOf(one, path), '500 the function failed')
  }
  for (const path of ['exit', 'loop']) {
    assert.match(await answerOf(host, path), /^502 /)
    await answers('200 well')
  }
})

step('a client without the admin token can deploy nothing', async () => {
  const sealed = await run('get', 'functions/hello')
  await run('put', 'functions/hello', sealed.replace("'well'", "'evil'"))
  await eventually('the function is gone', async () =>
    (await answerOf(hosts[0] ?? '')).startsWith('404'),
  )
  assert.match(await run('functions'), 'not signed by an administrator')
  const token = await run('token', '--role', 'write')
  assert.match(await deploy('export default { fetch() {} }', '--token', token), /^5: .*admin token/)
})

functions('what is no module, or no time, is refused', async () => {
  assert.match(await deploy('export default }'), /^2: .*function.js:1:16: Unexpected/)
  assert.match(await deploy('throw new Error("at the start")'), /^2: .*at the start/)
  assert.match(
    await deploy('export default { fetch() {} }', '--watch', 'a'),
    /no function "changed"/,
  )
  assert.match(await deploy('export default {}', '--cron', 'often'), /^2: .*--cron "often"/)
})

step('each tick and each change runs on one machine, while leaders are killed', async () => {
  const code = `export default {
    async scheduled({ at }, { kv }) { await kv.append('apps/hello/ticks', at + ' ') },
    async changed({ key, value }, { kv }) { await kv.append('apps/hello/changes', key + '=' + value + ' ') },
  }`
  assert.match(await deploy(code), '"changed" does not run until you deploy with --watch')
  await deploy(code, '--cron', '* * * * * *', '--watch', 'setting/')
  const ticks = async () =>
    (await raft(['get', 'apps/hello/ticks'], { env })).stdout.trim().split(' ')
  await eventually('the first ticks', async () => (await ticks()).length > 2)
  const place = await run('get', 'functions/hello/place')
  await run('put', 'setting/a', '1')
  // A machine that is killed before it has noted the change lets it run again.
  await eventually('the note', async () => (await run('get', 'functions/hello/place')) !== place)
  await (await leaderOf(nodes)).kill()
  await run('put', 'setting/b', '2')
  const before = (await ticks()).length
  await eventually('ticks after the failover', async () => (await ticks()).length > before + 2)
  const all = await ticks()
  assert.is(new Set(all).size, all.length, 'no tick ran twice')
  const changes = 'setting/a=1 setting/b=2'
  await eventually(
    'both changes, once',
    async () => (await run('get', 'apps/hello/changes')) === changes,
  )
})

step('a node that was killed answers again, and the others answer all the time', async () => {
  assert.match(await run('deploy', 'hello', HELLO, '--cron', 'none', '--watch', 'none'), 'deployed')
  const visit = async (host: string): Promise<number> =>
    Number(/^200 hello number (\d+)$/.exec(await answerOf(host))?.[1])
  for (let round = 0; round < 2; round++) {
    for (const node of nodes) if (node.running.exit !== null) node.restart()
    hosts = await Promise.all(nodes.map(hostOf))
    for (const [at, host] of hosts.entries()) {
      const what = () => `an answer of ${host}\n${nodes[at]?.running.tail()}`
      await eventually(what, async () => (await visit(host)) > 0)
    }
    const leader = await leaderOf(nodes)
    const others = hosts.filter((_, at) => nodes[at] !== leader)
    let count = await visit(others[0] ?? '')
    const killed = leader.kill()
    for (let i = 0; i < 10; i++) assert.is(await visit(others[i % 2] ?? ''), ++count)
    await killed
  }
})

functions('on Deno, no process of a function holds the directory of a killed node', async () => {
  const data = temporaryDirectory()
  const args = ['--expect', '1', '--functions', '127.0.0.1:0']
  const node = new NodeProcess({ runtime: 'deno', data, args })
  const host = await hostOf(node)
  assert.ok(await isLocked(nodeDisk, data))
  // The host waits for this request before it ends.
  const open = request(host, { method: 'PUT' }).on('error', () => {})
  open.write('unfinished')
  await once(open, 'response')
  await node.kill()
  assert.not.ok(await isLocked(nodeDisk, data))
  open.destroy()
})

functions('deploy says when no machine runs functions', async () => {
  await Promise.all(nodes.map((node) => node.stop()))
  const data = temporaryDirectory()
  await new NodeProcess({ data, args: ['--expect', '1'] }).ready()
  assert.match(await run('deploy', 'hello', HELLO, '--data', data), 'No machine runs functions')
})

functions.run()
