// timeout: 400 s
// long
/**
 * `raft-p2p start`: which cluster it runs, and that the commands which it prints work as pasted.
 */
import { readdirSync, readFileSync, rmSync, statSync, symlinkSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { randomTopic } from '../../../options/topic.ts'
import { printed } from '../../stage/operator.ts'
import { BUILD } from '../../support/process/disk-cluster.ts'
import {
  CLI,
  cleanUp,
  eventually,
  Running,
  temporaryDirectory,
} from '../../support/process/harness.ts'

const START = 'raft-p2p start --dht off --no-lan'
const QUICK = `${START} --functions=false`

/** A user with a home folder of their own, which stands for a machine. */
class User {
  readonly home = temporaryDirectory()
  readonly kept = join(this.home, '.local/share/raft-p2p/cluster.invitation')
  readonly #env: NodeJS.ProcessEnv

  constructor() {
    const bin = temporaryDirectory()
    symlinkSync(BUILD.cli ?? CLI, join(bin, 'raft-p2p'))
    this.#env = {
      HOME: this.home,
      PATH: `${bin}:${dirname(process.execPath)}:/usr/bin:/bin`,
      SHELL: '/bin/sh',
      RAFT_P2P_DATA_ROOT: '',
      XDG_DATA_HOME: '',
      RAFT_P2P_LISTEN: '127.0.0.1:0',
    }
  }

  #spawn(...command: string[]): Running {
    return new Running({ command, cwd: this.home, env: this.#env, stdin: true })
  }

  start(line: string, words = 'Next steps'): Promise<Running> {
    return said(this.#spawn('sh', '-c', `exec ${line}`), words)
  }

  onTerminal(line: string, words = 'raft-p2p start rp1'): Promise<Running> {
    return said(this.#spawn('script', '-qec', `exec ${line}`, '/dev/null'), words)
  }

  async run(line: string, code = 0): Promise<string> {
    const running = this.#spawn('sh', '-c', line)
    assert.is((await running.ended(120_000)).code, code, `${line}: ${running.tail()}`)
    return running.stdout + running.stderr
  }
}

async function said(running: Running, words: string): Promise<Running> {
  const has = () => (running.stdout + running.stderr).includes(words)
  await eventually(
    () => `${words}: ${running.tail()}`,
    () => has() || running.exit,
  )
  assert.ok(has(), running.tail())
  return running
}

const dataOf = async (node: Running) => `${(await node.waitForEvent('node.listening')).data}`
const interrupt = (terminal: Running) => {
  terminal.write('\x03')
  return terminal.ended()
}

test.after.each(cleanUp)

test('it serves keys, files and apps, logs no secret, and each next step works', async () => {
  const n1 = new User()
  const n2 = new User()
  const node = await n1.start(`${START} --data 'my data'`, '--topic-file invitation.txt')
  const topicFile = join(await dataOf(node), 'topic')
  for (const path of [topicFile, n1.kept]) assert.is(statSync(path).mode & 0o777, 0o600)
  assert.not.match(node.stdout + node.stderr, readFileSync(topicFile, 'utf8').trim())
  const [url = ''] =
    /http\S+\/fn\/\S+/.exec(await n1.run(printed(node.stdout, 'raft-p2p deploy'))) ?? []
  assert.is(await (await fetch(url)).text(), 'visit number 1\n')
  await n1.run(`raft-p2p put a kept && ${printed(node.stdout, 'raft-p2p backup')}`)
  const unit = await n1.run(`${printed(node.stdout, 'raft-p2p service')} --print`)
  assert.match(
    unit,
    /my data" --stay-left --listen=127.0.0.1:0 --dht=off --no-lan --s3 --functions\n/,
  )
  await n1.run(`${printed(node.stdout, '(umask')} && cp invitation.txt ${n2.home}`)
  const added = await n2.start(printed(node.stdout, 'raft-p2p start'))
  for (const one of [node, added]) await said(await said(one, 's3.listening'), 'served at')
  assert.is(await n2.run('raft-p2p get a'), 'kept')
  assert.match(await n1.run(START, 1), 'already runs')
  await node.stop()
  const again = await n1.start(START, '--topic-file invitation.txt')
  assert.is(await n1.run('raft-p2p get a'), 'kept')
  assert.not.match(again.stdout, 'backup schedule')
  await Promise.all([added.stop(), again.stop()])
})

test('a terminal gets the one line that adds a machine, also after a rotation', async () => {
  const n1 = new User()
  const n2 = new User()
  const first = await n1.onTerminal(`${QUICK} --json`, '"steps"')
  assert.not.match(first.stdout, /rp1\w{20}/)
  await n1.run('raft-p2p put a kept && raft-p2p token rotate --yes')
  await interrupt(first)
  const node = await n1.onTerminal(QUICK)
  const line = printed(node.stdout, 'raft-p2p start rp1').trim()
  assert.match(line, /\.i\w{32} --dht=off --no-lan --peer=ws:\S+ --functions=false$/)
  const { stdout } = await n1.onTerminal('raft-p2p invite')
  const withoutKey = (text: string) => text.trim().replace(/\.i\w{32}/, '')
  assert.is(withoutKey(printed(stdout, 'raft-p2p start rp1')), withoutKey(line))
  const added = await n2.start(line)
  // This voids the invitation, as its expiry would.
  await n1.run('raft-p2p token rotate --revoke --yes')
  await added.stop()
  const again = await n2.start(line)
  assert.is(await n2.run('raft-p2p get a'), 'kept')

  await n2.run('raft-p2p leave --yes')
  await again.ended()
  await interrupt(node)
  const [topic] = readFileSync(n1.kept, 'utf8').split('.')
  assert.is(await n2.run(`grep -rl ${topic} .`, 1), '', 'no copy of the topic is left')
  assert.match(await n2.run(QUICK, 1), /has left its cluster.*invite.*--new/s)
  await n2.start(`${QUICK} --new`, 'cluster.founded')
})

test('an invitation admits one node for its time, and gives a client nothing', async () => {
  const n1 = new User()
  const n2 = new User()
  const n3 = new User()
  const node = await n1.start(QUICK, 'node.listening')
  // This command connects while the node is still blank, so its token changes under it.
  await n1.run('raft-p2p put a kept')
  const { url } = await node.waitForEvent('node.listening')
  const invite = async (flags: string) => printed(await n1.run(`raft-p2p invite ${flags}`), 'rp1')
  const once = await invite('--once')
  const expired = await invite('--valid 1ms')
  for (const words of ['get a', 'put a lost', 'token rotate --yes']) {
    const refusal = await n2.run(`raft-p2p ${words} --connect ${url} --topic ${once}`, 5)
    assert.match(refusal, 'the topic alone is not enough')
  }
  await n2.start(`${QUICK} ${once} --peer ${url}`)
  assert.is(await n2.run('raft-p2p get a'), 'kept')
  for (const [at, stale] of [once, expired, once.replace(/\.i\w+/, '')].entries())
    await (await n3.start(`${QUICK} ${stale} --peer ${url} --data d${at}`, 'not-invited')).stop()
  assert.is(JSON.parse(await n1.run('raft-p2p status --json')).members.length, 2)

  await node.stop()
  assert.not.match(await n1.run('raft-p2p invite --once', 4), 'rp1')
})

test('where the topic alone admits, --once and --valid are refused until the named step', async () => {
  const user = new User()
  await user.start(`raft-p2p join ${randomTopic()} --expect 1 --no-lan`, 'cluster.founded')
  assert.not.match(await user.run('raft-p2p invite'), /\.i\w{32}/)
  assert.not.match(await user.run('raft-p2p invite --valid 1h', 1), 'rp1')
  const refusal = await user.run('raft-p2p invite --once', 1)
  await user.run(`${printed(refusal, 'raft-p2p token rotate')} --yes`)
  assert.match(await user.run('raft-p2p invite --once'), /\.i\w{32}/)
})

test('without its data it waits for its cluster, and --new makes another secret', async () => {
  const user = new User()
  const node = await user.start(QUICK)
  const data = await dataOf(node)
  const invitation = readFileSync(user.kept, 'utf8').trim()
  const [topic, clusterId] = invitation.split('.')
  await node.stop()
  const waits = async (line: string): Promise<string> => {
    const blank = await user.start(line, `Waiting for a member of cluster ${clusterId}`)
    const { detail } = await blank.waitForEvent('node.returning')
    await blank.stop()
    return `${detail}`
  }
  await user.run('raft-p2p rejoin --yes')
  rmSync(user.kept)
  await waits(QUICK)
  rmSync(dirname(data), { recursive: true })
  await waits(`${QUICK} ${topic}`)
  const anew = printed(await waits(QUICK), 'raft-p2p start')
  await (await user.start(anew)).stop()
  const other = readFileSync(user.kept, 'utf8')
  assert.not.match(other, `${topic}`)
  assert.match(
    readFileSync(join(dirname(user.kept), `${clusterId}.invitation`), 'utf8'),
    `${topic}`,
  )
  assert.match(await user.run(anew, 2), 'leave out --new')
  await user.start(QUICK)
  assert.is(readFileSync(user.kept, 'utf8'), other)
})

test('the line that rejoin prints starts the node with its earlier flags', async () => {
  const one = new User()
  const two = new User()
  const { url } = await (await one.start(QUICK)).waitForEvent('node.listening')
  const invitation = printed(await one.run('raft-p2p invite'), 'rp1')
  const again = async (user: User): Promise<Running> => {
    const line = printed(await user.run('raft-p2p rejoin --yes'), 'raft-p2p start')
    const config = await user.run(`${line} --print-config`)
    assert.is(JSON.parse(config).functions, false, `${line}: ${config}`)
    return user.start(line)
  }
  await two.start(`${QUICK} ${invitation} --peer ${url}`)
  await again(two)
  assert.is(readFileSync(two.kept, 'utf8').trim(), invitation)
  // The only member of a cluster has none to return to.
  const alone = new User()
  await alone.start(QUICK)
  await again(alone)
})

test('after the loss of its data, a backup brings the one machine back', async () => {
  const user = new User()
  const node = await user.start(QUICK)
  const target = 'backups --key-file key'
  await user.run(
    `raft-p2p put a kept && raft-p2p backup init ${target} && raft-p2p backup run ${target}`,
  )
  await node.stop()
  rmSync(dirname(await dataOf(node)), { recursive: true })
  await (await user.start(QUICK, 'restore a backup')).stop()
  const restore = `raft-p2p backup restore ${target} --topic-file ${user.kept} --yes`
  await user.run(`${printed(await user.run(restore, 1), 'raft-p2p rejoin')} --yes && ${restore}`)
  await user.start(QUICK)
  assert.is(await user.run('raft-p2p get a'), 'kept')
})

test('beside a member that join has made it starts nothing, and names the way to run that', async () => {
  const user = new User()
  const node = await user.start(
    `raft-p2p join ${randomTopic()} --expect 1 --no-lan`,
    'cluster.founded',
  )
  await user.run('raft-p2p put a kept')
  await user.run(printed(await user.run(QUICK, 1), 'raft-p2p stop'))
  await node.ended()
  assert.match(await user.run(`${QUICK} --data mistyped`, 1), 'already has a node')
  await user.start(printed(await user.run(QUICK, 1), 'raft-p2p start'))
  assert.is(await user.run('raft-p2p get a'), 'kept')
})

test('a lone join points to it, and the directory of that join is no obstacle', async () => {
  for (const data of ['', '--data n1']) {
    const user = new User()
    const topic = randomTopic()
    const lone = await user.onTerminal(`raft-p2p join ${topic} --no-lan ${data}`, 'raft-p2p start')
    assert.match(printed(lone.stdout, 'raft-p2p start'), '--no-lan')
    await interrupt(lone)
    const node = await user.start(`${QUICK} ${data}`, '--topic-file invitation.txt')
    assert.not.match(readFileSync(user.kept, 'utf8'), topic)
    await node.stop()
    assert.match(
      await user.run(`${printed(node.stdout, 'raft-p2p service')} --print`),
      await dataOf(node),
    )
  }
})

test('closed ports stay closed at a bare start and on an added machine, and a copy of the secret founds nothing', async () => {
  const user = new User()
  const other = new User()
  const node = await user.start(
    `${QUICK} --s3 127.0.0.1:7788 --require-token`,
    '--topic-file invitation.txt',
  )
  assert.match(
    printed(node.stdout, 'raft-p2p start'),
    /--require-token .*--s3=127.0.0.1:7788 --functions=false/,
  )
  await node.stop()
  const configOf = async (one: User, flags = '') =>
    JSON.parse(await one.run(`raft-p2p start --print-config ${flags}`))
  assert.equal(
    await configOf(user),
    await configOf(user, '--no-lan --functions=false --s3 127.0.0.1:7788 --require-token'),
  )
  assert.is((await configOf(user, '--without s3')).s3, true)
  assert.match(await user.run('raft-p2p start --without s4', 2), '"s4" is none')
  assert.is((await configOf(other, `--topic-file ${await dataOf(node)}/topic`)).expect, 3)
})

test('wrong flags and --print-config leave nothing behind', async () => {
  const user = new User()
  const { expect, s3, functions } = JSON.parse(await user.run(`${QUICK} --print-config`))
  assert.equal([expect, s3, functions], [1, true, false])
  assert.match(await user.run(`${START} --expect 3`, 2), 'need a topic')
  assert.match(await user.run(`${START} --new ${randomTopic()}`, 2), 'a topic is given too')
  assert.match(await user.run(`${START} n1`, 2), 'this is a phrase')
  assert.equal(readdirSync(user.home), [])
})

test.run()
