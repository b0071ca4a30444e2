// timeout: 300 s
// long
/**
 * When a function's process starts and ends: with new versions, idle times, restarts and pauses.
 * `FUNCTIONS_ON=deno` or `bun` chooses the node's runtime.
 */
import { once } from 'node:events'
import { Agent, get, type IncomingMessage } from 'node:http'
import { text } from 'node:stream/consumers'
import { setTimeout as pause } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { WebSocket } from 'ws'
import { freePort } from '../../support/free-port.ts'
import { cleanUp, eventually, type RuntimeName } from '../../support/process/harness.ts'
import { FunctionNode } from './function-node.ts'

const lifetime = suite('lifetime of functions')
let host: FunctionNode
let port = 0
/** Unlike `fetch`, it repeats no request after a reset. */
const agent = new Agent({ keepAlive: true })

/** What waits in it ends when the key `go` is there. */
const version = (name: string): string => `const born = crypto.randomUUID()
const go = async ({ kv }) => { while (!(await kv.get('apps/app/go').catch(() => {}))) await new Promise((r) => setTimeout(r, 200)) }
const note = ({ kv }, what) => kv.append('apps/app/notes', '${name} ' + what + ';')
export default {
  async fetch(request, env, ctx) {
    switch (request.url.split('/').pop()) {
      case 'born': return new Response(born + ' ' + process.pid)
      case 'block':
        setTimeout(() => { console.log('blocked'); for (;;) {} }, 50)
        return new Response('' + process.pid)
      case 'later':
        ctx.waitUntil(go(env).then(() => note(env, 'later')))
        return new Response('soon')
      case 'stream':
        return new Response(new ReadableStream({ async start(c) { await go(env); c.enqueue(Buffer.from('${name}')); c.close() } }))
      case 'socket': {
        const [client, server] = Object.values(new WebSocketPair())
        server.accept()
        server.addEventListener('message', () => server.send('${name}'))
        return new Response(null, { status: 101, webSocket: client })
      }
      default: return new Response('${name}')
    }
  },
  async changed({ key }, env) {
    await note(env, key)
    if (key.endsWith('slow')) await go(env).then(() => note(env, 'done'))
  },
  scheduled: ({ cron, scheduledTime }, { kv }) => kv.put('apps/timed/ticks/' + cron, '' + scheduledTime),
}`

function urls(path = ''): [own: string, shared: string] {
  return [`http://127.0.0.1:${port}/${path}`, `${host.url}/fn/app/${path}`]
}

async function open(url: string, using: Agent | false = agent): Promise<IncomingMessage> {
  return (await once(get(url, { agent: using }), 'response'))[0]
}

async function ask(url: string, using?: Agent | false): Promise<string> {
  return text(await open(url, using))
}

function isAlive(pid: number): boolean {
  try {
    return process.kill(pid, 0)
  } catch {
    return false
  }
}

async function pidOfApp(): Promise<number> {
  return Number((await ask(urls('born')[0])).split(' ')[1])
}

async function stopped(): Promise<void> {
  const pid = await pidOfApp()
  await eventually('the idle stop', () => !isAlive(pid))
}

async function noted(wanted: string): Promise<void> {
  let notes: string | null = null
  await eventually(
    () => `the notes "${wanted}", not "${notes}"\n${host.node.running.tail()}`,
    async () => {
      notes = await host.access.client.get('apps/app/notes')
      return notes === wanted
    },
  )
}

lifetime.before(async () => {
  const runtime = (process.env.FUNCTIONS_ON ?? 'node') as RuntimeName
  const args = ['--functions-idle', '1s', '--functions-unconfined']
  host = await new FunctionNode({ runtime, args }).ready()
  port = await freePort()
})

lifetime.before.each(async () => {
  for (const key of ['apps/app/go', 'apps/app/notes']) await host.access.client.delete(key)
})

lifetime.after(async () => {
  agent.destroy()
  await host.stop()
  await cleanUp()
})

lifetime('versions change under load without a failed request or a closed connection', async () => {
  let served = 0
  await host.deploy('app', version('0'), { port })
  let isOver = false
  const asking = [...urls(), ...urls(), ...urls()].map(async (url, at) => {
    const own = at < 4 && new Agent({ keepAlive: true })
    const sockets = new Set<unknown>()
    while (!isOver) {
      const least = served
      const answer = await open(url, own)
      sockets.add(answer.socket)
      const got = await text(answer)
      if (!(Number(got) >= least)) return `${url} answered "${got}" after version ${least}`
      await pause(at * 2)
    }
    if (own) own.destroy()
    return own && sockets.size > 1 ? `${url} closed a connection` : 'fine'
  })
  const ends = Promise.all(asking.map((one) => one.catch(String)))
  for (let next = 1; next <= Number(process.env.VERSIONS ?? 4); next++) {
    await host.deploy('app', version(`${next}`), { port })
    served = next
  }
  isOver = true
  assert.equal(await ends, Array(6).fill('fine'))
})

lifetime('an old version finishes its streams, WebSockets and job, and then ends', async () => {
  const { client } = host.access
  await host.deploy('app', version('old'), { port, watch: 'jobs/' })
  const streams = await Promise.all(urls('stream').map((url) => open(url)))
  const pid = await pidOfApp()
  const sockets = urls('socket').map((url) => new WebSocket(url))
  await Promise.all(sockets.map((socket) => once(socket, 'open')))
  await client.put('jobs/slow', '')
  await noted('old jobs/slow;')
  await host.deploy('app', version('new'), { port, watch: 'jobs/' })
  await client.put('jobs/next', '')
  for (const url of urls()) assert.is(await ask(url), 'new')
  await pause(Number(process.env.DRAIN_S ?? 0) * 1000)
  await client.put('apps/app/go', 'yes')
  for (const stream of streams) assert.is(await text(stream), 'old')
  await noted('old jobs/slow;old done;new jobs/next;')
  for (const socket of sockets) {
    socket.send('who')
    assert.is(`${(await once(socket, 'message'))[0]}`, 'old')
    socket.close()
  }
  await eventually('the end of the old process', () => !isAlive(pid))
})

lifetime('waitUntil alone keeps an old version', async () => {
  await host.deploy('app', version('new'), { port, watch: 'jobs/' })
  await ask(urls('later')[0])
  await host.deploy('app', version('newer'), { port, watch: 'jobs/' })
  await stopped()
  await host.access.client.put('apps/app/go', 'yes')
  await noted('new later;')
})

lifetime('a version that cannot start leaves the one before, also after an idle stop', async () => {
  await host.deploy('app', version('newer'), { port, watch: 'jobs/' })
  const { version: good } = await host.statusOf('app', () => true)
  const status = await host.deploy('app', 'throw new Error("not today")')
  assert.is(status.version, good)
  assert.match(status.failed?.reason ?? '', 'not today')
  await stopped()
  for (const url of urls()) assert.is(await ask(url), 'newer')
  const { failed } = await host.deploy('app', version('good'), { port, watch: 'jobs/' })
  assert.is(failed, null)
})

lifetime('requests on either port, changes and each schedule wake it', async () => {
  await host.deploy('app', version('good'), { port, watch: 'jobs/' })
  const { client } = host.access
  for (const url of urls()) {
    await stopped()
    assert.is(await ask(url), 'good')
  }
  await stopped()
  await client.put('jobs/wake', '')
  await noted('good jobs/wake;')
  const crons = ['0-59/8 * * * * *', '1-59/8 * * * * *'].map((one) => ({
    text: one,
    expression: one,
  }))
  await host.deploy('timed', version('timed'), { crons })
  for (const [second, { text: cron }] of crons.entries()) {
    const tick = await eventually(
      cron,
      async () => (await client.get(`apps/timed/ticks/${cron}`)) ?? false,
    )
    assert.is((Number(tick) % 60_000) % 8000, second * 1000)
  }
  await client.delete('functions/timed')
})

lifetime('callers of a process that dies while it is blocked do not hang', async () => {
  await host.deploy('app', version('good'), { port, watch: 'jobs/' })
  const [own] = urls()
  const pid = Number(await ask(urls('block')[0], false))
  await host.node.running.waitForEvent('functions', ({ text }) => text === 'app: blocked')
  const waiting = [1, 2, 3].map(() => get(own, { agent: false }, (answer) => answer.resume()))
  for (const one of waiting) one.on('error', () => {})
  await Promise.all(waiting.map((one) => once(one, 'finish')))
  // By its answer the host has accepted the connections before it.
  await ask(host.url, false)
  process.kill(pid, 'SIGKILL')
  await eventually('their end', () => waiting.every(({ destroyed }) => destroyed))
  await eventually('a new process', async () => (await ask(own, false).catch(String)) === 'good')
})

if (process.platform === 'linux') {
  lifetime('a pause of the whole machine ends no function', async () => {
    await host.deploy('app', version('paused'), { port })
    const stream = await open(urls('stream')[1])
    const born = await ask(urls('born')[0])
    const pids = [host.node.pid, host.hostPid, Number(born.split(' ')[1])]
    for (const pid of pids) process.kill(pid, 'SIGSTOP')
    // Longer than a process may be silent.
    await pause(Number(process.env.PAUSE_S ?? 12) * 1000)
    for (const pid of pids) process.kill(pid, 'SIGCONT')
    await host.access.client.put('apps/app/go', 'yes')
    assert.is(await ask(urls('born')[1], false), born)
    assert.is(await text(stream), 'paused')
  })

  lifetime('a node starts no function before it has work', async () => {
    await host.deploy('app', version('lazy'), { port })
    await host.stop()
    host.node.restart()
    await host.ready()
    await host.statusOf('app', ({ urls }) => urls.at(-1)?.startsWith(host.url) === true)
    assert.equal(host.functionPids, [])
    assert.is(await ask(urls()[0], false), 'lazy')
  })
}

lifetime.run()
