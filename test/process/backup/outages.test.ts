// timeout: 600 s
// long
/** A backup while its target, its node or its lock comes and goes. */
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { S3_DAMAGES } from '../../support/mock-s3.ts'
import { removeAll } from '../../support/process/disk-cluster.ts'
import { eventually, TOPIC } from '../../support/process/harness.ts'
import { leading } from '../../support/process/leading.ts'
import { asAdmin, chunkFilesOf } from '../../support/process/s3-cluster.ts'
import { SETTINGS, Site } from './site.ts'

test.after.each(removeAll)

async function prepared(nodes: Parameters<typeof Site.of>[1] = [{}]): Promise<Site> {
  const site = await Site.of('s3', nodes)
  await site.cluster.putMany(12)
  await site.run('backup init T')
  return site
}

/** Starts a run, and holds its writes to a folder of the target back until `resume`. */
async function pausedAt(site: Site, folder: string, env = {}) {
  let isPaused = false
  let resume = () => {}
  const resumed = new Promise<void>((resolve) => {
    resume = resolve
  })
  site.s3.fault = (method, key) => {
    if (method !== 'PUT' || !key.startsWith(folder)) return null
    isPaused = true
    return resumed
  }
  const running = site.start('backup run T', env)
  await eventually(
    () => `a write to ${folder}: ${running.tail()}`,
    () => isPaused,
  )
  return { running, resume }
}

test('a run outlasts 20 s of 503, and a RequestTimeout', async () => {
  const site = await prepared()
  const once = ['400 RequestTimeout']
  let endMs: number | undefined
  site.s3.fault = (_, key) => {
    if (!key.startsWith('chunks/')) return key.startsWith('backups/') && once.pop()
    endMs ??= Date.now() + 20_000
    return Date.now() < endMs && '503 SlowDown'
  }
  assert.match(await site.run('backup run T'), /OK backup 1[\s\S]*still trying: .*503/)
  assert.match(await site.run('backup verify T'), 'OK 1 backup and 12 chunks')
})

test('a run outlasts 15 s without a node, and does not send its state again', async () => {
  const site = await prepared()
  const { running, resume } = await pausedAt(site, 'chunks/')
  await site.cluster.n(1).kill()
  resume()
  await sleep(15_000)
  site.cluster.n(1).restart()
  await site.run(running)
  assert.match(await site.run('backup verify T'), 'OK 1 backup and 12 chunks')
  assert.is(site.s3.keys('states/').length, 3)
})

test('a run goes on at another node, also in the middle of the state', async () => {
  const site = await prepared([{}, {}, {}])
  await asAdmin(site.cluster.n(1), async (admin) => {
    for (const key of 'abcde') await admin.put(key, Buffer.alloc(1e6))
  })
  await site.cluster.settled()
  // With --data a command waits for that node.
  const leader = await leading(site.cluster.nodes)
  const env = {
    RAFT_P2P_DATA: undefined,
    RAFT_P2P_TOPIC: TOPIC,
    RAFT_P2P_CONNECT: await leader.url(),
  }
  const { running, resume } = await pausedAt(site, 'segments/', env)
  await leader.kill()
  resume()
  await site.run(running)
  assert.match(await site.run('backup verify T'), 'OK 1 backup and 12 chunks')
})

for (const folder of ['chunks/', 'backups/'])
  test(`a run that began with a full state is whole after a prune before its ${folder}`, async () => {
    const site = await prepared()
    // The state is well above its limit, because unused spare blobs would leave room for a lock.
    await asAdmin(site.cluster.n(1), async (admin) => {
      for (const key of 'ab') await admin.put(key, Buffer.alloc(6e5))
    })
    await site.run('config set max-state=1MiB')
    const isFull = (wanted: boolean) =>
      site.cluster.until((_, { alarms }) => alarms.some(({ kind }) => kind === 'quota') === wanted)
    await isFull(true)
    // Leases take the whole reserve, and then also the room that the node's upkeep frees.
    const { running, resume } = await asAdmin(site.cluster.n(1), async (admin) => {
      const grant = () => admin.grantLease(600_000).catch(({ code }) => code)
      const grantMany = () => Promise.all(Array.from({ length: 100 }, grant))
      while (!(await grantMany()).includes('quota'));
      const topUp = setInterval(grantMany, 50)
      return pausedAt(site, folder).finally(() => clearInterval(topUp))
    })
    await site.run('config set max-state=64MiB')
    await isFull(false)
    await site.run('backup prune T')
    resume()
    await site.run(running)
    assert.match(await site.run('backup verify T'), 'OK 1 backup and 12 chunks')
  })

test('Ctrl-C releases the hold of a run', async () => {
  const site = await prepared()
  const { running } = await pausedAt(site, 'chunks/')
  running.signal('SIGINT')
  assert.is((await running.ended()).signal, 'SIGINT')
  await site.cluster.deleteAll()
  await eventually('no chunks', () => chunkFilesOf(site.cluster.n(1)).length === 0)
})

for (const how of S3_DAMAGES)
  test(`a scheduled run heals files: ${how}`, async () => {
    const site = await prepared()
    await site.schedule(`backup schedule T ${SETTINGS}`)
    for (const key of [...site.s3.keys('chunks/').slice(3, 6), site.s3.keys('states/').at(-1)])
      site.s3[how](key)
    await site.run('backup verify T', 1)
    await site.schedule(`backup schedule T ${SETTINGS}`)
    assert.match(await site.run('backup verify T'), 'OK 2 backups and 12 chunks')
  })

test('no prune takes the whole backup before one that was found damaged', async () => {
  const site = await prepared()
  await site.run('backup run T')
  const older = site.s3.keys('segments/')
  site.s3.fault = (method, key) => {
    if (method !== 'PUT' || !key.startsWith('backups/')) return
    const fresh = site.s3.keys('segments/').filter((one) => !older.includes(one))
    // These are a segment and its twin.
    for (const path of fresh.slice(0, 2)) site.s3.damage(path)
  }
  await site.schedule('backup schedule T --cron @yearly --keep 1d:1d')
  await site.cluster.shows(/has damaged backup 2/)
  await site.run('backup prune T')
  assert.equal(await site.ids(), [1, 2])
})

test('verify counts unreadable files, and names what they affect', async () => {
  const site = await prepared()
  await site.run('backup run T')
  site.s3.fault = (_, key) => key.startsWith('chunks/') && '403 AccessDenied'
  const { damaged, unreadable } = JSON.parse(await site.run('backup verify T --json', 1))
  assert.equal([damaged.length, unreadable], [12, 12])
})

test.run()
