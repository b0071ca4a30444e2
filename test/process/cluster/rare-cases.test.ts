// long
// packed
/** Flags, events and endings of `join` that an ordinary cluster never shows, seen from outside. */
import { execFileSync, spawnSync } from 'node:child_process'
import { readdirSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  agreed,
  CLI,
  cleanUp,
  eventually,
  http,
  leaderOf,
  NodeProcess,
  put,
  putUntilAcknowledged,
  QUICK_ELECTIONS,
  Running,
  raft,
  runtimeCommand,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { createLab, namespacesAllowed } from '../../support/process/netns.ts'

const ALONE = ['--expect', '1', '--dht', 'off', '--no-lan', '--no-local', ...QUICK_ELECTIONS]
let topic = ''

const rare = suite('rare cases')
rare.before(async () => {
  assert.match(CLI, 'node_modules/raft-p2p/')
  topic = (await raft(['topic'])).stdout.trim()
})
rare.after.each(cleanUp)

function fileWith(name: string, text: string): string {
  const path = join(temporaryDirectory(), name)
  writeFileSync(path, text, { mode: 0o600 })
  return path
}

function joinAlone(data = temporaryDirectory()): string[] {
  const file = fileWith('topic', topic)
  return ['join', '--topic-file', file, '--data', data, '--listen', '127.0.0.1:0', ...ALONE]
}

rare('flags set the limits and the first settings', async () => {
  const data = temporaryDirectory()
  const flags = '--max-key 64 --max-value 2KiB --max-steps 4 --max-voters 7 --replace-after 7m'
  const node = new Running({
    command: [...runtimeCommand('node'), ...joinAlone(data), ...flags.split(' '), '--access=open'],
  })
  const url = String((await node.waitForEvent('node.listening')).url).replace(/^ws/, 'http')
  await putUntilAcknowledged(url, 'k'.repeat(64), 'v'.repeat(2048))
  assert.is((await put(url, 'k'.repeat(65), '')).status, 413)
  const body = JSON.stringify({ else: Array(5).fill({ op: 'get', key: 'k' }) })
  assert.is((await http(url, '/v1/txn', { method: 'POST', body })).status, 413)
  assert.is((await put(url, 'k', 'v'.repeat(2049))).status, 413)
  const { settings } = JSON.parse((await raft(['config', 'get', '--data', data, '--json'])).stdout)
  assert.equal([settings.maxVoters, settings.replaceAfterMs], [7, 420_000])
})

rare('--advertise is the address in the list of members', async () => {
  const data = temporaryDirectory()
  const url = 'ws://127.0.0.1:1'
  const node = new NodeProcess({ topic, data, args: [...ALONE, '--advertise', url] })
  await node.running.waitForEvent('leader.changed')
  await eventually(url, async () =>
    (await raft(['members', '--data', data, '--json'])).stdout.includes(`"${url}"`),
  )
})

rare('a stand-by is promoted by hand, and a living leader refuses a vote', async () => {
  const data = temporaryDirectory()
  // Under an alarm, elections are logged only at this level.
  const args = [...ALONE, '--log-level', 'debug']
  const first = new NodeProcess({ topic, data, args })
  const peer = (await first.ready()).replace('http', 'ws')
  const second = new NodeProcess({
    topic: `${topic}.${(await first.status()).clusterId}`,
    data: temporaryDirectory(),
    args: [...args, '--name', 'n2', '--peer', peer],
  })
  const nodes = [first, second]
  assert.is((await agreed(nodes))[1]?.role, 'learner')
  // The leader refuses until it has heard enough of the member.
  await eventually('n2 votes', async () => {
    await raft(['members', 'promote', 'n2', '--data', data])
    return (await second.status()).members.every(({ role }) => role === 'voter')
  })

  // The follower asks a frozen leader for its vote, and the leader reads that when it wakes.
  const refusal = await eventually(
    'vote.refused',
    async () => {
      const leader = await leaderOf(nodes)
      const events = nodes.flatMap(({ running }) => running.events)
      const found = events.find(({ event }) => event === 'vote.refused')
      if (found !== undefined) return found
      const follower = leader === first ? second : first
      leader.running.signal('SIGSTOP')
      await eventually('it asks', async () => (await follower.status()).role !== 'follower')
      leader.running.signal('SIGCONT')
      return false
    },
    90_000,
  )
  assert.type(refusal.reason, 'string')
})

rare('doctor names a second cluster on the topic', async () => {
  const start = (data: string, ...flags: string[]) =>
    new NodeProcess({ topic, data, args: [...ALONE, ...flags] })
  const data = temporaryDirectory()
  const first = start(temporaryDirectory())
  const second = start(data)
  await second.ready()
  await second.stop()
  const { running } = start(data, '--peer', (await first.ready()).replace('http', 'ws'))
  await running.waitForEvent('alarm.raised', ({ kind }) => kind === 'second-cluster')
  const { code, stdout } = await raft(['doctor', '--data', data])
  assert.is(code, 1)
  assert.match(stdout, /topic +Two clusters run on this topic/)
})

async function hangingNode(): Promise<Running> {
  const hangs = `console.log('hangs'); await new Promise(() => setInterval(() => {}, 1000))`
  const args = [...ALONE, '--machine', fileWith('hangs.mjs', hangs)]
  const { running } = new NodeProcess({ topic, args })
  await eventually('the machine loads', () => running.stdout.includes('hangs'))
  return running
}

rare('one signal ends a node whose machine never finishes loading', async () => {
  assert.equal(await (await hangingNode()).stop(), { code: 0, signal: null })
})

rare('a second signal ends a node that hangs', async () => {
  const running = await hangingNode()
  // Two signals of one kind may arrive as one.
  running.signal('SIGTERM')
  running.signal('SIGINT')
  assert.equal(await running.ended(), { code: 1, signal: null })
})

rare('on a terminal the log is pretty, and coloured unless NO_COLOR is set', async () => {
  for (const noColor of [undefined, '1']) {
    const words = [process.execPath, CLI, ...joinAlone(), '--log-level', 'info']
    const line = `exec ${words.map((word) => `'${word}'`).join(' ')}`
    const terminal = new Running({
      command: ['script', '--quiet', '--flush', '--return', '--command', line, '/dev/null'],
      env: { NO_COLOR: noColor, TERM: 'xterm' },
      stdin: true,
    })
    await eventually(
      () => terminal.tail(),
      () => /node\.listening.*url=/.test(terminal.stdout),
    )
    terminal.write('\u0003')
    assert.is((await terminal.ended()).code, 0)
    assert.is(terminal.stdout.includes('\u001b['), noColor === undefined, terminal.stdout)
  }
})

rare('a bare join: its port, its folder, and its warnings alone at --log-level warn', async () => {
  if (!namespacesAllowed()) return console.log('SKIP network namespaces: not permitted here')
  const lab = await createLab(1)
  const HOME = temporaryDirectory()
  const start = (...flags: string[]) =>
    new Running({
      command: [...(lab.hosts[0]?.prefix ?? []), CLI, 'join', 'sesame', ...flags],
      env: { HOME, XDG_DATA_HOME: undefined, RAFT_P2P_DATA_ROOT: undefined },
    })
  const first = start()
  const { url, data } = await first.waitForEvent('node.listening')
  assert.match(String(url), /:7700$/)
  assert.match(String(data), `${HOME}/.local/share/raft-p2p/`)
  // It links, so it has found another port.
  const quiet = start('--log-level', 'warn')
  await first.waitForEvent('link.up')
  for (const node of [quiet, first]) assert.is((await node.stop()).code, 0)
  await lab.close()
  assert.equal([...new Set(quiet.events.map(({ level }) => level))], ['warn'])
  for (const name of ['topic.phrase', 'gateway.clear-text']) {
    assert.is(quiet.events.filter(({ event }) => event === name).length, 1, name)
  }
  for (const path of readdirSync(HOME, { recursive: true, encoding: 'utf8' })) {
    const stat = statSync(join(HOME, path))
    if (stat.isFile()) assert.is(stat.mode & 0o777, 0o600, path)
    assert.not.match(path, 'sesame')
  }
})

rare('another platform is refused in one sentence', async () => {
  const script = `Object.defineProperty(process, 'platform', { value: 'freebsd' })`
  const env = { NODE_OPTIONS: `--require ${fileWith('platform.cjs', script)}` }
  const { code, stderr } = await raft(joinAlone(), { env })
  assert.is(code, 1)
  assert.match(stderr, /^.*Linux and macOS.*WSL.*not on freebsd.*\n$/)
})

rare('a start on a full disk says so, and goes on when there is room', async () => {
  const disk = temporaryDirectory()
  if (spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=64k', 'tmpfs', disk]).status !== 0) {
    return console.log('SKIP tmpfs mount: not permitted here')
  }
  try {
    assert.throws(() => writeFileSync(join(disk, 'filler'), Buffer.alloc(2 ** 20)), /ENOSPC/)
    const node = new NodeProcess({ topic, data: join(disk, 'node'), args: ALONE })
    await node.running.waitForEvent('alarm.raised', ({ kind }) => kind === 'disk-full')
    execFileSync('mount', ['-o', 'remount,size=256m', disk])
    await putUntilAcknowledged(await node.ready(), 'a', '1')
    await node.stop()
  } finally {
    execFileSync('umount', ['-l', disk])
  }
})

rare.run()
