// timeout: 600 s
// long
/** `raft-p2p backup` with a folder as its target. */
import { existsSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { canMount, DiskCluster, removeAll, smallDisk } from '../../support/process/disk-cluster.ts'
import {
  eventually,
  http,
  NodeProcess,
  ROOT,
  Running,
  raft,
  runtimeCommand,
  TOPIC,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { leading } from '../../support/process/leading.ts'
import { asAdmin, chunkFilesOf, startS3Cluster } from '../../support/process/s3-cluster.ts'
import { fileWith } from '../etcd/programs.ts'
import { variablesOf } from '../objects/s3-programs.ts'

const onDisks = canMount() ? test : test.skip
test.after.each(removeAll)

/** Runs a command that needs no cluster. */
async function offline(line: string, code = 0, env = {}): Promise<string> {
  const result = await raft(line.split(' '), { env })
  assert.is(result.code, code, `${line}: ${result.stdout}${result.stderr}`)
  return result.stdout + result.stderr
}

async function prepared(folder = join(temporaryDirectory(), 'backups')) {
  const cluster = await DiskCluster.of([{}])
  const target = `${folder} --key-file ${temporaryDirectory()}/key`
  assert.match(await cluster.run(`backup init ${target}`), 'has a new key')
  const run = async () => JSON.parse(await cluster.run(`backup run ${target} --json`))
  const files = (kind: string) =>
    (readdirSync(folder, { recursive: true }) as string[])
      .filter((path) => path.startsWith(kind) && /(-|\/[0-9a-f]{24})(?!.*tmp$)/.test(path))
      .map((path) => join(folder, path))
  return { cluster, folder, target, run, files }
}

/** Starts a cluster from a backup, which must have the user and the files of `old`. */
async function restored(old: DiskCluster, target: string, size = 1): Promise<DiskCluster> {
  const cluster = new DiskCluster()
  const data = temporaryDirectory()
  for (const node of old.nodes) await node.kill()
  const { clusterId } = JSON.parse(await offline(`backup restore ${target} --data ${data} --json`))
  await cluster.add({ data })
  while (cluster.nodes.length < size) await cluster.add({ topic: `${TOPIC}.${clusterId}` })
  for (const node of cluster.nodes) await node.ready()
  cluster.credentials = old.credentials
  for (const entry of old.stored) cluster.stored.set(...entry)
  return cluster
}

test('backups are incremental and encrypted, and are read without a cluster', async () => {
  const { cluster, target, run, files } = await prepared()
  for (const [key, bytes] of Object.entries({ plaintext: 5e6, 'plaintext/b.txt': 100, empty: 0 }))
    await cluster.put(key, bytes)
  await cluster.run('points take')
  assert.ok((await run()).sentBytes > 5e6)
  await cluster.put('later', 20_000)
  assert.ok((await run()).sentBytes < 60_000)
  await cluster.shows(/old in \S+; no schedule/)
  assert.equal(
    files('').filter((path) => readFileSync(path).includes('plaintext')),
    [],
  )
  const fresh = await restored(cluster, target)
  await fresh.readAll()
  assert.is((await fresh.settled()).chunks, 4)
  assert.match(
    await fresh.run(`backup run ${target}`, { code: 1 }),
    /has the backups of cluster[\s\S]*--take-over/,
  )
  await fresh.run(`backup init ${target} --take-over`)
  assert.match(await fresh.run(`backup run ${target}`), /OK backup 3 .* KiB sent/)
  assert.equal((await offline(`backup ls ${target} --at 1`)).match(/bucket\S+/g), [
    'bucket/empty',
    'bucket/plaintext',
    'bucket/plaintext/b.txt',
  ])
  await fresh.run(`backup prune ${target}`)
  await fresh.n(1).kill()
  for (const [key, bytes] of cluster.stored) {
    const file = join(temporaryDirectory(), 'file')
    await offline(`backup get ${target} bucket/${key} ${file} --at 2`)
    assert.ok(readFileSync(file).equals(Buffer.alloc(bytes, key)), key)
  }
})

test('a killed run is continued, and neither it nor overlapping runs and prunes harm a backup', async () => {
  const { cluster, target, run, files } = await prepared()
  await cluster.put('old', 1e6)
  await run()
  await cluster.deleteAll()
  await cluster.putMany(10, 1e6)
  const slowly = (rate: string) =>
    new Running({
      command: [
        ...runtimeCommand('node'),
        ...`backup run ${target} --rate ${rate} --data ${cluster.n(1).options.data}`.split(' '),
      ],
    })
  const killed = slowly('1MB')
  await eventually('some chunks', () => files('chunks').length >= 4)
  killed.child.kill('SIGKILL')
  assert.match(await offline(`backup verify ${target}`), 'OK 1 backup and 1 chunk')
  assert.ok((await run()).sentBytes < 7.1e6)
  await cluster.putMany(20, 1e6)
  const slow = slowly('2MB')
  await eventually('more chunks', () => files('chunks').length > 11)
  // The run still needs these files.
  await cluster.deleteAll()
  await Promise.all([1, 2].map(() => cluster.run(`backup prune ${target} --keep 1d:1d`)))
  assert.is((await slow.ended()).code, 0, slow.tail())
  assert.match(await offline(`backup verify ${target}`), 'OK 1 backup and 30 chunks')
  // The two indexes of the killed run stay until its hold has expired.
  assert.equal([files('chunks').length, files('states').length], [30, 5])
})

test('verify names the damaged files, and restore brings back the rest', async () => {
  const { cluster, target, run, files } = await prepared()
  await cluster.putMany(2)
  await run()
  const [flipped = '', lost = ''] = files('chunks')
  const [state = ''] = files('states')
  await cluster.put('whole', 20_000)
  await run()
  for (const path of [flipped, state])
    writeFileSync(
      path,
      readFileSync(path).map((byte, at) => (at === 99 ? byte ^ 1 : byte)),
    )
  rmSync(lost)
  const report = await offline(`backup verify ${target}`, 1)
  for (const line of [
    /^states\S+ is damaged/m,
    /backup 2: bucket\/file-.: \S+ is damaged/,
    /backup 2: bucket\/file-.: \S+ is missing/,
  ])
    assert.match(report, line)
  assert.not.match(report, 'bucket/whole')
  assert.match(
    await offline(`backup restore ${target} --data ${temporaryDirectory()}`, 1),
    'has lost 2 chunks',
  )
  rmSync(flipped)
  await run()
  assert.not.match(await offline(`backup verify ${target}`, 1), /bucket\/|cannot be restored/)
  for (const path of files('segments')) rmSync(path)
  const last = await offline(`backup verify ${target}`, 1)
  assert.match(last, 'Backup 1, 2, 3 cannot be restored whole.')
  assert.not.match(last, 'All else')
})

test('refill spreads the files over a new cluster, and replaces lost chunks', async () => {
  const { cluster, target, run } = await prepared()
  await cluster.putMany(3, 3e6)
  await run()
  const fresh = await restored(cluster, `${target} --state-only`, 3)
  assert.equal(chunkFilesOf(fresh.n(1)), [])
  assert.match(await fresh.run(`backup refill ${target}`), 'Refilled 6 chunks')
  await fresh.run('files check')
  await fresh.settled()
  await fresh.readAll()
})

onDisks('a wrong key and a full or unmounted target are named', async () => {
  const { cluster, folder, target, run } = await prepared(smallDisk(3e6))
  const refusal = (words: string, code = 1) => cluster.run(`backup ${words}`, { code })
  await run()
  assert.match(
    await refusal(`run ${folder} --key-file ${fileWith('another long key')}`),
    'the key does not open',
  )
  assert.match(await refusal(`run ${folder} --no-encryption`), '--key-file is required')
  assert.match(await refusal(`run ${folder}`, 2), 'either --key-file')
  assert.match(await refusal('init nas:/backups --no-encryption', 2), 'https://HOST/BUCKET')
  const unmounted = temporaryDirectory()
  assert.match(await refusal(`run ${unmounted} --no-encryption`, 3), 'it is not mounted')
  assert.equal(readdirSync(unmounted), [])
  await cluster.put('large', 5e6)
  assert.match(await refusal(`run ${target}`), /the disk of \S+ is full/)
  assert.match(await offline(`backup verify ${target}`), 'OK 1 backup')
})

test('a failed run of the schedule is a finding until one succeeds', async () => {
  const { cluster, folder, target } = await prepared()
  const scheduled = await raft([
    ...`backup schedule ${target} --data ${cluster.n(1).options.data} --cron`.split(' '),
    '*/3 * * * * *',
  ])
  assert.is(scheduled.code, 0, scheduled.stderr)
  await cluster.shows(/ old; at \*\/3/)
  renameSync(folder, `${folder}.away`)
  await cluster.shows(/The backup to \S+ has failed: .*mounted/)
  assert.match(
    (await http(await cluster.n(1).url(), '/metrics')).text,
    /backup_age_seconds \d[\s\S]*backup_failing 1/,
  )
  assert.not.ok(existsSync(folder))
  renameSync(`${folder}.away`, folder)
  await cluster.until((_, { backup }) => !backup?.failure)
  const key = readFileSync(`${target.split(' ').at(-1)}`, 'utf8').trim()
  for (const line of ['status --json', 'config --json', 'members --json'])
    assert.not.match(await cluster.run(line), key)
  const fresh = await restored(cluster, target)
  await fresh.shows(/from before a restore .* --take-over/)
})

test('a command without flags keeps the settings of the schedule, also after a restore', async () => {
  const { cluster, target, run } = await prepared()
  const count = async () => (await offline(`backup list ${target}`)).match(/^\d+ /gm)?.length
  const schedule = async (one: DiskCluster, flags: string, backups: number) => {
    await one.run(`backup schedule ${target} ${flags}`.trim())
    await eventually(`${backups} backups`, async () => (await count()) === backups)
    // A prune waits for the end of the scheduled run.
    assert.match(await one.run(`backup prune ${target}`), 'Removed 0 backups')
    const { cron, keep, bytesPerSecond } = (await one.n(1).status()).backup ?? {}
    await sleep(1000)
    return [cron, keep, bytesPerSecond]
  }
  await run()
  await sleep(1000)
  const settings = ['@yearly', '1s:100s', 2e6]
  assert.equal(await schedule(cluster, '--cron @yearly --keep 1s:100s --rate 2MB', 2), settings)
  assert.equal(await schedule(cluster, '', 3), settings)
  const fresh = await restored(cluster, target)
  assert.equal(await schedule(fresh, '--take-over', 4), settings)
  assert.equal(await schedule(fresh, '--rate none', 5), ['@yearly', '1s:100s', undefined])
})

test('the schedule makes one backup a tick, across a leader kill', async () => {
  const vault = await startS3Cluster(1)
  const env = variablesOf(vault.credentials)
  await raft(['bucket', 'create', 'vault', '--data', `${vault.nodes[0]?.options.data}`])
  const cluster = await DiskCluster.of([{}, {}, {}])
  await cluster.putMany(3)
  const target = `${vault.endpoints[0]}/vault --no-encryption`
  const words = [
    ...`backup schedule ${target} --keep 1s:100s --rate 2MB --data ${cluster.n(1).options.data} --cron`.split(
      ' ',
    ),
    '*/5 * * * * *',
  ]
  assert.match(
    (await raft(words, { env: { ...env, AWS_SECRET_ACCESS_KEY: 'wrong' } })).stderr,
    'SignatureDoesNotMatch',
  )
  assert.is((await raft(words, { env })).code, 0)
  const leader = await leading(cluster.nodes)
  await leader.running.waitForEvent('backup.made', ({ id }) => id === 2)
  await cluster.put('large', 9e6)
  await eventually(
    'the middle of a run',
    () => chunkFilesOf(vault.nodes[0] as NodeProcess).length > 4,
  )
  await leader.kill()
  const next = await leading(cluster.nodes.filter((one) => one !== leader))
  await next.running.waitForEvent('backup.made', ({ id }) => id === 4)
  await cluster.run('backup schedule off', { node: next })
  const { backups } = JSON.parse(await offline(`backup list ${target} --json`, 0, env))
  const ticks = backups.map(({ atMs }: { atMs: number }) => Math.floor(atMs / 5000))
  assert.equal([ticks.length >= 4, ticks], [true, [...new Set(ticks)]])
  await offline(`backup verify ${target}`, 0, env)
})

test('a cluster with its own state machine is backed up and restored', async () => {
  const machine = ['--machine', join(ROOT, 'test/fixtures/bank-machine.js')]
  const old = temporaryDirectory()
  const fresh = temporaryDirectory()
  const target = `${temporaryDirectory()} --no-encryption`
  const payAt = async (data: string, cash: number) => {
    const node = new NodeProcess({ data, args: ['--expect', '1', ...machine] })
    await node.ready()
    assert.is(await asAdmin(node, (admin) => admin.call('pay')), cash)
    return node
  }
  const node = await payAt(old, 90)
  for (const verb of ['init', 'run', 'run', 'prune'])
    await offline(`backup ${verb} ${target} --data ${old}`)
  await node.kill()
  await offline(`backup verify ${target}`)
  await offline(`backup restore ${target} --data ${fresh} ${machine.join(' ')}`)
  await payAt(fresh, 80)
})

test.run()
