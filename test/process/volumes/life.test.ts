// timeout: 500 s
// long
/** A volume is listed, moved, copied, undone, exported, backed up and removed. */

import { execSync } from 'node:child_process'
import fs from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { listenOnLoopback } from '../../../base/streams.ts'
import type { Alert } from '../../../server/alerts/send-alert.ts'
import {
  cleanUp,
  eventually,
  NodeProcess,
  raft,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import {
  at,
  behindPrimary,
  hasFindings,
  Machine,
  machinesOf,
  mayMount,
  ok,
  primaryOf,
  refused,
} from './lab.ts'
import { treeOf } from './random-calls.ts'

const mounted = mayMount() ? test : test.skip
const asRoot = process.getuid?.() === 0 ? mounted : test.skip
test.after.each(cleanUp)

async function pair(): Promise<[Machine, Machine]> {
  const machines = await machinesOf(2, 1)
  await ok(machines[0] as Machine, 'config set restore-points=on')
  for (const one of machines) {
    one.start()
    await one.says('this machine is')
  }
  return machines as [Machine, Machine]
}

/** The calls leave a base, files of the log, and batches in keys. */
async function fill(machine: Machine, seed: number): Promise<string[]> {
  await machine.ask(`/calls?seed=${seed}&from=0&count=600`)
  for (let count = 0; count < 3; count++) await machine.sh('head -c 1500000 /dev/urandom > large')
  for (let count = 0; count < 60; count++) await machine.sh(`echo ${seed} ${count} >> small`)
  return machine.ask('/tree')
}

asRoot('status shows the machines, and a move keeps the last write', async () => {
  const machines = await machinesOf(3, 1)
  const [first, , third] = machines as [Machine, Machine, Machine]
  const named = (name: string) => [
    'unshare',
    '--uts',
    'sh',
    '-c',
    `hostname ${name} && exec "$@"`,
    'sh',
  ]
  for (const [index, one] of machines.entries()) {
    one.start(undefined, named(`m${index + 1}`))
    await one.says('this machine is')
    if (index === 0) await hasFindings(first, 'volume-no-replica')
  }
  await first.sh('head -c 2048 /dev/urandom > file')
  const line = /notes: 2(\.0)? KiB, primary m1, replicas m2 and m3\n/
  await eventually('the line', async () => line.test(await ok(first, 'volumes')))
  assert.match((await at(first, 'status')).stdout, line)
  await hasFindings(first, '')
  await refused(first, 'volumes move notes m4', 'needs a replica on m4, but notes has m')
  await first.sh('echo last > last')
  assert.match(await ok(first, 'volumes move notes m3'), 'The primary of notes is m3.')
  assert.is(await primaryOf(machines), third)
  assert.is(await first.sh('cat last'), 'last\n')

  for (let count = 1; count <= 3; count++) {
    await third.ask('/exit?code=7').catch(() => {})
    await eventually('the failure', () => third.run.stderr.split('exit code 7').length > count)
  }
  await hasFindings(first, 'volume-failing')
  assert.match((await at(first, 'status')).stdout, /On m3, it has ended with exit\s+code 7/)
  await Promise.all(machines.map(({ run }) => run.stop()))
  await hasFindings(first, 'volume-down')
})

mounted('a volume without a replica causes an alert, and a replica ends it', async () => {
  const got: string[] = []
  const server = createServer(async (request, answer) => {
    const { state, kind } = (await json(request)) as Alert
    got.push(`${state} ${kind}`)
    answer.writeHead(200, { connection: 'close' }).end()
  }).unref()
  const [first, second] = (await machinesOf(2)) as [Machine, Machine]
  await ok(first, `alerts set http://127.0.0.1:${await listenOnLoopback(server)}/ --after 1s`)
  for (const [machine, state] of [
    [first, 'firing'],
    [second, 'resolved'],
  ] as const) {
    machine.start()
    await eventually(
      () => `${state} in ${got}`,
      () => got.includes(`${state} volume-no-replica`),
      60_000,
    )
  }
})

asRoot('a replica with a full disk is a finding, and gets no move', async () => {
  const [first, second] = (await machinesOf(2, 1)) as [Machine, Machine]
  first.start()
  await first.says('is the primary')
  await first.sh('head -c 3000000 /dev/urandom > large')
  fs.mkdirSync(second.folder)
  const mount = `mount -t tmpfs -o size=1m none ${second.folder} && exec "$@"`
  second.start(undefined, ['unshare', '--mount', 'sh', '-c', mount, 'sh'])
  await hasFindings(first, 'volume-no-room')
  await refused(first, 'volumes move notes', 'needs a replica, but notes has none')
})

mounted('an undo goes back on every machine, and can be undone', async () => {
  const machines = await pair()
  const [first] = machines
  const before = await fill(first, 1)
  await ok(first, 'points take')
  const after = await fill(first, 2)
  assert.match(await ok(first, 'undo volume notes --dry-run'), 'Nothing was changed')
  assert.equal(await first.ask('/tree'), after)
  await ok(first, 'put other value')
  await refused(first, 'undo keys volumes/notes/', 'undo volume notes')
  await refused(first, 'undo files vol-notes --at 1', 'undo volume notes --at 1')
  await at(first, 'undo keys v --at 1')
  assert.equal(await first.ask('/tree'), after)

  const { pointBefore } = JSON.parse(await ok(first, 'undo volume notes --json'))
  assert.equal(await first.ask('/tree'), before)
  const later = await fill(first, 3)
  await (await primaryOf(machines)).run.kill()
  const survivor = await primaryOf(machines)
  assert.equal(await survivor.ask('/tree'), later)
  await ok(first, `undo volume notes --at ${pointBefore}`)
  assert.equal(await survivor.ask('/tree'), after)

  await ok(first, 'undo volume notes --at 1 --to earlier')
  await refused(first, `volumes copy earlier ${first.folder}/inner`, 'must lie outside')
  const folder = join(temporaryDirectory(), 'copy')
  await ok(first, `volumes copy earlier ${folder}`)
  assert.equal(treeOf(folder), before)
  await refused(first, 'undo volume notes --at 1 --to earlier', 'needs a free name')
  await refused(first, 'undo volume absent --at 1', 'has no volume absent')
})

mounted('a volume is removed only when it is stopped, and an undo brings it back', async () => {
  const machines = await pair()
  const [first] = machines
  const tree = await fill(first, 1)
  assert.match(
    await ok(first, 'files rm vol-notes --recursive --dry-run'),
    'holds the volume notes',
  )
  assert.match(await ok(first, 'bucket list'), 'a volume')
  await refused(first, 'volumes remove notes', 'only when no machine runs it')
  await Promise.all(machines.map(({ run }) => run.stop()))
  const keys = await ok(first, 'list volumes/')
  assert.match(await ok(first, 'volumes remove notes --dry-run'), 'removes the volume notes')
  assert.is(await ok(first, 'list volumes/'), keys)
  const [, hint] =
    /To undo this: .*(undo volume notes --at \d+)/.exec(await ok(first, 'volumes remove notes')) ??
    []
  assert.is(await ok(first, 'list volumes/'), '')
  assert.not.match(await ok(first, 'bucket list'), 'vol-notes')
  await ok(first, `${hint}`)
  first.start()
  await first.says('is the primary')
  assert.equal(await first.ask('/tree'), tree)
})

mounted("a key that is only named like a volume's log is listed, exported and undone", async () => {
  const [first] = await pair()
  await first.sh('echo one > value')
  const key = 'volumes/mine/log/000000000000001'
  await ok(first, `put ${key} old`)
  await ok(first, 'points take')
  for (const line of ['list', 'list --keys-only'])
    assert.equal((await ok(first, line)).match(/\S*log\/\d+/g), [key])
  assert.match(await ok(first, 'export'), key)
  await ok(first, `put ${key} new`)
  await ok(first, 'undo keys v --at 1')
  await refused(first, 'undo volume notes --at 1 --to mine', `but there is ${key}`)
  assert.is((await ok(first, `get ${key}`)).trim(), 'old')
  assert.not.match(await ok(first, 'export --prefix volumes/notes/log'), 'volumes/notes')
  assert.match(await ok(first, 'del --prefix volumes/ --dry-run'), 'This deletes 1 key ')
  await refused(first, 'del --prefix volumes/notes/ --dry-run', 'hold the volume notes')
  const { stderr } = await at(first, 'del --prefix volumes/mine/')
  await ok(first, /To undo this: .*(undo keys .*)/.exec(stderr)?.[1] ?? stderr)
  assert.is((await ok(first, `get ${key}`)).trim(), 'old')
})

mounted(
  'a log whose base is gone is not taken for a new volume, and an undo mends it',
  async () => {
    const [first] = (await machinesOf(1)) as [Machine]
    await ok(first, 'config set restore-points=on')
    first.start()
    await first.says('is the primary')
    for (const word of ['one', 'two']) await first.sh(`echo ${word} >> value`)
    await first.run.stop()
    await ok(first, 'points take')
    await behindPrimary(first, [['delete', 'volumes/notes/base']])
    const other = new Machine(first.node, [first.port, first.target])
    assert.is.not((await other.start().ended()).code, 0)
    assert.match(other.run.stderr, /but there is volumes\/notes\/log.*undo volume notes/s)
    await ok(first, 'undo volume notes')
    other.start()
    assert.is(await (await primaryOf([other])).sh('cat value'), 'one\ntwo\n')
  },
)

mounted('`leave` and `recover` say what happens to a volume', async () => {
  const [first, second] = (await machinesOf(2, 2)) as [Machine, Machine]
  first.start()
  await first.says('is the primary')
  await first.sh('echo kept > value')
  await hasFindings(second, 'volume-no-replica')
  assert.match(await ok(second, 'leave --dry-run'), 'The volume notes stays in the cluster')
  const { clusterId } = await first.node.status()
  await Promise.all([first.run.kill(), first.node.stop(), second.node.stop()])
  assert.match(
    await ok(first, `recover --confirm ${clusterId?.slice(0, 8)}`),
    /go on from this state too: notes\./,
  )
  first.node.restart()
  await first.node.ready()
  first.start()
  assert.is(await (await primaryOf([first])).sh('cat value'), 'kept\n')
})

mounted('an export, an undo from a backup and a restored cluster have the same files', async () => {
  const [first, second] = await pair()
  const tree = await fill(first, 1)
  const root = temporaryDirectory()
  const target = `${root}/backups --no-encryption`
  await ok(first, `backup init ${target}`)
  await ok(first, `backup run ${target}`)
  await ok(first, `export --all ${root}/export`)
  assert.equal(treeOf(`${root}/export/volumes/notes`), tree)
  assert.match(
    `${execSync('sha256sum -c SHA256SUMS', { cwd: `${root}/export` })}`,
    'notes/small: OK',
  )
  assert.not.match(fs.readFileSync(`${root}/export/keys.jsonl`, 'utf8'), 'volumes/')
  assert.not.ok(fs.existsSync(`${root}/export/buckets`))
  assert.not.match(await ok(first, 'export'), 'volumes/')

  await fill(first, 2)
  await ok(first, `undo volume notes --from ${target}`)
  assert.equal(await first.ask('/tree'), tree)

  // The folder of the first machine is then ahead of the restored cluster.
  await fill(first, 3)
  await Promise.all([first.run.kill(), second.run.kill(), first.node.kill()])
  const data = temporaryDirectory()
  const restored = await raft(['backup', 'restore', ...target.split(' '), '--data', data])
  assert.is(restored.code, 0, restored.stderr)
  const node = new NodeProcess({ ...first.node.options, data })
  await node.ready()
  const again = Object.assign(new Machine(node, [first.port, first.target]), {
    folder: first.folder,
  })
  again.start()
  await again.says('is the primary')
  assert.equal(await again.ask('/tree'), tree)
})

mounted('an undo is refused if its point has lost a chunk, and a backup repairs that', async () => {
  const [first] = await pair()
  // One write makes large chunks, which do not share a file with the chunk of the point.
  const hash = await first.sh(
    'dd if=/dev/urandom of=large bs=3M count=1 iflag=fullblock status=none && md5sum < large',
  )
  const target = `${temporaryDirectory()}/backups --no-encryption`
  await ok(first, `backup init ${target}`)
  await ok(first, `backup run ${target}`)
  await ok(first, 'points take')
  await first.node.stop()
  execSync("find objects.d -name '*-0000' -delete", { cwd: `${first.node.options.data}` })
  first.node.restart()
  await eventually('the loss', async () =>
    /vol-notes\/log/.test((await at(first, 'files check')).stdout),
  )
  assert.match((await at(first, 'files salvage')).stdout, /notes has lost.*undo volume notes/s)
  await refused(first, 'undo volume notes', 'no member in reach has it')
  assert.not.match(first.run.stderr, 'a command takes')
  await ok(first, `undo volume notes --from ${target}`)
  assert.is(await first.sh('md5sum < large'), hash)
})

mounted('a write token can neither change nor run the volume', async () => {
  const [first, second] = (await machinesOf(2, 1)) as [Machine, Machine]
  const token = (await ok(first, 'token --role write')).trim()
  const away = ['--connect', (await first.node.url()).replace('http', 'ws'), `--token=${token}`]
  const env = { RAFT_P2P_DATA_ROOT: temporaryDirectory() }
  second.start()
  await second.says('is the primary')
  await second.sh('echo kept > value')
  for (const line of ['del volumes/notes/next', 'files rm vol-notes --recursive --without-point'])
    assert.match(
      (await raft([...line.split(' '), ...away], { env })).stderr,
      / the grants --write volumes\/notes\/ --write-bucket vol-notes/,
    )
  assert.is((await raft(['put', 'volumes/other/base', 'mine', ...away], { env })).code, 0)
  first.start(away, ['env', `RAFT_P2P_DATA_ROOT=${env.RAFT_P2P_DATA_ROOT}`])
  assert.is((await first.run.ended()).code, 5)
  assert.is(await second.sh('head -c 100000 /dev/urandom > large; cat value'), 'kept\n')
})

mounted('a member that is cut off still copies the files', async () => {
  const machines = await machinesOf(3)
  const [first, ...others] = machines as [Machine, ...Machine[]]
  first.start()
  await first.says('is the primary')
  const tree = await fill(first, 1)
  await eventually(
    'all copies',
    async () => (await first.node.status()).objects?.missingCopies === 0,
  )
  await Promise.all(others.map(({ node }) => node.kill()))
  await eventually('no leader', async () => (await first.node.status()).leaderId === null)
  const folder = join(temporaryDirectory(), 'copy')
  await refused(first, `volumes copy notes ${folder} --timeout 2s`, 'add --stale')
  await ok(first, `volumes copy notes ${folder} --stale`)
  assert.equal(treeOf(folder), tree)
  await refused(first, `volumes copy notes ${folder} --stale`, 'needs a new folder')
})

test.run()
