// timeout: 300 s
// long
/**
 * Values from files, cheat sheets, bench, contexts, completion and names, against one real node.
 */
import { spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { statSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { CHEAT_SHEETS } from '../../../cli/help/cheat-sheets.ts'
import { type Client, connect } from '../../../client/node.ts'
import {
  CLI,
  cleanUp,
  eventually,
  NodeProcess,
  Running,
  raft,
  runtimeCommand,
  temporaryDirectory,
} from '../../support/process/harness.ts'

const folder = temporaryDirectory()
const env = { PATH: `${folder}:${process.env.PATH}`, HOME: folder }
const FLAGS = ['--expect', '1', '--admit', 'approve', '--no-lan', '--dht', 'off', '--require-token']
let url = ''
let db: Client

const tools = suite('tools of the command line')
tools.before(async () => {
  symlinkSync(CLI, join(folder, 'raft-p2p'))
  url = (await new NodeProcess({ args: [...FLAGS, '--name', 'ada'] }).ready()).replace('http', 'ws')
  db = await connect(url, { token: (await said(['token'])).trim() })
})
tools.after(async () => {
  db?.close()
  await cleanUp()
})

async function said(...call: Parameters<typeof raft>): Promise<string> {
  const { code, stdout, stderr } = await raft(...call)
  assert.is(code, 0, `${call[0].join(' ')}: ${stdout}${stderr}`)
  return stdout
}

async function shell(...command: string[]): Promise<string> {
  const running = new Running({ command, env, cwd: folder })
  assert.is((await running.ended(90_000)).code, 0, running.tail())
  return running.stdout
}

tools('put takes the bytes of a file or of stdin, and does not repeat a large value', async () => {
  const file = join(folder, 'value')
  const bytes = randomBytes(120_000)
  writeFileSync(file, bytes)
  assert.match(
    await said(['put', 'k', '--file', file]),
    /^OK k = <120000 bytes> {2}\(revision \d+\)\n$/,
  )
  assert.ok(bytes.equals((await db.getBytes('k')) as Uint8Array))
  await said(['put', 'k', '-'], { input: 'two\nlines\n' })
  assert.is((await raft(['put', 'k'])).code, 2)
  assert.is((await raft(['put', 'k', 'v', '--file', file])).code, 2)
  assert.match((await raft(['put', 'k', '--file', `${file}.gone`])).stderr, /cannot read/)
  assert.match((await raft(['put', 'k', '--file', '/dev/zero'])).stderr, /no node accepts/)
  assert.is(await db.get('k'), 'two\nlines\n')
})

tools('list hides the keys that locks, elections and once make', async () => {
  await db.put('k', 'shown')
  await db.once('job', () => 1)
  const office = await db.elect('job', 'me', { ttlMs: 600_000 })
  const look = async () => {
    const { stdout, stderr } = await raft(['list', '--keys-only'])
    assert.is(stdout, 'k\n')
    assert.match(stderr, 'election/, lock/, once/ are hidden')
    assert.match(await said(['list', '--all']), /^lock\/job\//m)
  }
  await db.lock('job', look, { ttlMs: 600_000 })
  await office.resign()
})

for (const subject of Object.keys(CHEAT_SHEETS)) {
  tools(`cheat ${subject} prints what it says, and leaves no key`, async () => {
    const script = await said(['cheat', subject])
    const expected = [...script.matchAll(/^# => (.*)$/gm)].map(([, text = '']) => text)
    // Marks around each command with a result, so that no other output can stand in for it.
    const marked = script.replace(/^(.*)\n# => .*$/gm, 'echo @@; $1; echo @@')
    const parts = (await shell('sh', '-ec', marked)).split('@@')
    assert.ok(expected.length > 0)
    for (const [at, text] of expected.entries()) assert.match(parts[2 * at + 1] ?? '', text)
    assert.equal((await db.list('cheat')).items, [])
  })
}

tools('bench counts the requests that the cluster saw, and removes only its own keys', async () => {
  for (const op of ['put', 'get', 'stale-get']) {
    const before = await db.put('bench/mine', 'stays')
    const flags = ['--op', op, '--clients', '9', '--duration', '200ms', '--json']
    const { requests, latencyMs } = JSON.parse(await said(['bench', ...flags]))
    const { items } = await db.list('bench/')
    assert.equal(
      items.map(({ key }) => key),
      ['bench/mine'],
    )
    const between = (await db.delete('bench/mine')).revision - before.revision - 1
    // Nine first puts, and one deletion of all keys.
    assert.is(between, 9 + (op === 'put' ? requests : 0) + 1)
    assert.ok(requests >= 9 && latencyMs.p50 > 0 && latencyMs.p50 <= latencyMs.max)
  }
  for (const flag of ['--duration=11m', '--clients=1001', '--value-size=1MiB']) {
    assert.is((await raft(['bench', flag])).code, 2, flag)
  }
})

tools('Ctrl-C ends bench with its figures; its keys have a lease for kill -9', async () => {
  const flags = ['--duration', '10m', '--clients', '1']
  const running = new Running({ command: [...runtimeCommand('node'), 'bench', ...flags] })
  const item = await eventually('a key', async () => (await db.list('bench/')).items[0])
  running.signal('SIGINT')
  assert.ok(item.lease > 0)
  assert.is((await running.ended()).code, 0, running.tail())
  assert.match(running.stdout, /^rate .*\nlatency /m)
  assert.equal((await db.list('bench/')).items, [])
})

tools('a context leads to its cluster from another machine, and keeps its token', async () => {
  const root = temporaryDirectory()
  const far = { env: { RAFT_P2P_DATA_ROOT: root } }
  const token = (await said(['token'])).trim()
  await said(['context', 'add', 'shop', '--connect', url, '--token', token], far)
  assert.is(statSync(join(root, 'raft-p2p/contexts.json')).mode & 0o777, 0o600)
  await said(['put', 'k', 'far', '--context', 'shop'], far)
  await said(['context', 'use', 'shop'], far)
  assert.is(await said(['get', 'k'], far), 'far')
  assert.is((await raft(['get', 'k', '--connect', url], far)).code, 5)
  assert.match((await raft(['token'], far)).stderr, /the context shop has no topic/)
  assert.equal(JSON.parse(await said(['context', '--json'], far))[1], {
    name: 'shop',
    cluster: url,
    current: true,
  })
  await said(['context', 'remove', 'shop'], far)
  assert.is((await raft(['get', 'k'], far)).code, 4)
})

/** How each shell starts without the user's files, and loads the script. */
const SHELLS = {
  bash: ['bash --norc', 'eval "$(raft-p2p completion bash)"'],
  zsh: ['zsh -f', 'eval "$(raft-p2p completion zsh)"'],
} as const

function testWith(program: string): typeof tools.skip {
  if (spawnSync(program, ['--version']).status === 0) return tools as typeof tools.skip
  console.log(`SKIP ${program} is not installed here`)
  return tools.skip
}

for (const [name, [start, load]] of Object.entries(SHELLS)) {
  testWith(name)(`Tab completes a command, a flag and a file in ${name}`, async () => {
    writeFileSync(join(folder, `${name}-file`), name)
    const command = ['script', '--quiet', '--flush', '--command', start, '/dev/null']
    const running = new Running({
      command,
      env: { ...env, TERM: 'xterm' },
      cwd: folder,
      stdin: true,
    })
    const shows = (text: string) =>
      eventually(
        () => running.tail(),
        () => running.stdout.includes(text),
      )
    running.write(`${load}; PS1='load''ed> '\n`)
    await shows('loaded> ')
    running.write(`raft-p2p pu\tk --fi\t${name}-f\t; exit\n`)
    await shows(`OK k = ${name}`)
    await running.ended()
  })
}

testWith('fish')('fish completes an action and a file', async () => {
  writeFileSync(join(folder, 'value'), '')
  const lines = ['members ', 'put k --file val'].map((line) => `complete -C 'raft-p2p ${line}'`)
  const script = ['raft-p2p completion fish | source', ...lines].join('\n')
  const offered = (await shell('fish', '--no-config', '-c', script)).match(/^\w+/gm)
  assert.equal(offered, ['add', 'away', 'list', 'promote', 'remove', 'replace', 'value'])
})

tools('members lists a node that waits; key and stop take its name', async () => {
  const node = new NodeProcess({
    args: [...FLAGS, '--name', 'bob'],
    topic: (await said(['invite'])).trim(),
  })
  await eventually('an applicant', async () => (await db.status()).applicants?.[0])
  assert.match(await said(['members']), /^- +bob +waits /m)
  for (const command of ['key', 'stop', 'leave']) {
    assert.match((await raft([command])).stderr, /names.*\n {2}ada .*\n {2}bob /)
  }
  assert.match((await raft(['leave', 'eve'])).stderr, /no running node is called eve/)
  assert.is((await said(['key', 'ada'])).trim(), (await db.status()).nodeId)
  assert.match(await said(['stop', 'bob']), /^stopped bob /)
  assert.is((await node.running.ended()).code, 0)
  await eventually('no applicant', async () => (await db.status()).applicants?.length === 0)
})

tools('join on a terminal tells its story, and its shell may change the cluster', async () => {
  const topic = (await said(['topic'])).trim()
  const line = `raft-p2p join ${topic} ${FLAGS.join(' ')} --name eve --listen 0.0.0.0:0 --repl`
  const running = new Running({
    command: ['script', '--quiet', '--flush', '--return', '--command', line, '/dev/null'],
    env: { ...env, NO_COLOR: '1' },
    stdin: true,
  })
  const shows = (pattern: RegExp) =>
    eventually(
      () => running.tail(),
      () => pattern.test(running.stdout),
    )
  await shows(/eve listens on ws:.*Founded a new cluster.*eve leads.*eve is ready\. Try: PUT/s)
  assert.match(running.stdout, /tokens in clear text, unless/)
  assert.not.match(running.stdout, /election\.started|role\.changed/)
  running.write('MEMBERS ADD zoe\r')
  await shows(/no node that waits for admission is called zoe/)
  running.write('EXIT\r')
  assert.is((await running.ended()).code, 0, running.tail())
})

tools.run()
