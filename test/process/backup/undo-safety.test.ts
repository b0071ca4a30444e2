// timeout: 500 s
// long
/** `undo`, `points` and `config set` destroy nothing unasked, and come to their end. */
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { askFiles } from '../../../client/file-requests.ts'
import { DiskCluster, removeAll } from '../../support/process/disk-cluster.ts'
import { eventually, Running, runtimeCommand, TOPIC } from '../../support/process/harness.ts'
import { asAdmin, chunkFilesOf } from '../../support/process/s3-cluster.ts'
import { upTo } from './ledger-app.ts'

test.after.each(removeAll)

const idsOf = (cluster: DiskCluster): Promise<number[]> =>
  asAdmin(cluster.n(1), async (admin) =>
    (await askFiles(admin, 'points', {})).head.map(({ id }) => id),
  )
const remove = (cluster: DiskCluster, key: string) =>
  cluster.send({ method: 'DELETE', path: `/bucket/${key}` })
const adviceIn = (text: string): string => `${/raft-p2p (undo .*?)( --data .*)?$/m.exec(text)?.[1]}`

/** Lets the schedule take one point. */
async function scheduled(cluster: DiskCluster): Promise<void> {
  const { length } = await idsOf(cluster)
  await cluster.run('config set restore-points=1s:1m')
  await eventually('a point', async () => (await idsOf(cluster)).length > length)
  await cluster.run('config set restore-points=off')
}

test('a default that brings nothing back changes nothing, and its advice works', async () => {
  const cluster = await DiskCluster.of([{}])
  const put = (key: string, size = 20_000) =>
    Promise.all([
      cluster.put(key, size),
      asAdmin(cluster.n(1), (admin) => admin.put(`k/${key}`, `${size}`)),
    ])
  const commands = ['undo files bucket', 'undo keys k/']
  for (const key of ['lost', 'stays']) await put(key)
  await scheduled(cluster)
  await Promise.all([remove(cluster, 'lost'), cluster.run('del k/lost')])
  await scheduled(cluster)
  await put('stays', 30_000)
  for (const command of commands)
    assert.match(await cluster.run(command, { code: 3 }), 'remove 0 and change 1')
  assert.match(await cluster.run('undo files bucket/lost', { code: 3 }), '--at 1 --missing-only')
  await put('new')
  assert.match(await cluster.run('undo files bucket --dry-run'), 'this undo is refused')
  for (const command of commands) {
    const refusal = await cluster.run(command, { code: 3 })
    assert.match(refusal, /1 +\S+Z +1 +1 +1 +scheduled\s+2 +\S+Z +0 +1 +1 +scheduled/)
    await cluster.run(adviceIn(refusal))
  }
  await cluster.readAll()
  assert.match(await cluster.run('undo keys k/s'), /1 to change[\s\S]*Restored/)
  assert.match(await cluster.run('undo keys k/', { code: 3 }), 'remove 2 and change 0')
  assert.match(await cluster.run('undo keys k/ --at 2'), /2 to remove[\s\S]*Restored/)
  await cluster.run('points take before the migration 1.sql')
  await put('newer')
  await cluster.run('undo keys k/', { code: 3 })
  await cluster.run('points take')
  await put('newest')
  assert.match(await cluster.run('undo files bucket'), /1 to remove[\s\S]*Restored/)
  for (const at of ['31.12', '14.30', '14:30', '31.12.2026'])
    assert.match(await cluster.run(`undo keys k/ --at ${at}`, { code: 2 }), 'is ambiguous')
})

test('a default that changes values lists the earlier points', async () => {
  const cluster = await DiskCluster.of([{}])
  for (const value of ['good', 'mistake']) {
    await cluster.run(`put k/a ${value}`)
    await scheduled(cluster)
  }
  await cluster.run('put k/a newer')
  const plan = await cluster.run('undo keys k/ --dry-run')
  assert.match(plan, /older than point 2[\s\S]*1 +\S+Z +scheduled\s+2 +\S+Z +scheduled/)
  assert.match(await cluster.run(adviceIn(plan)), /From point 1 .* 1 to change/)
  assert.not.match(await cluster.run('undo keys k/ --at 2 --dry-run'), 'older than')
})

test('uploads in quick succession fill the capacity, and no more', async () => {
  const cluster = await DiskCluster.of([{ args: ['--capacity', '20MB'] }])
  await cluster.putMany(9, 2e6)
  assert.is(await cluster.put('beyond', 4e6), 507)
})

test('a delete of more than the share can be undone', async () => {
  const cluster = await DiskCluster.of([{ args: ['--capacity', '20MB'] }])
  await cluster.putMany(3, 4e6)
  await cluster.run('points take')
  await cluster.run('files rm --recursive bucket')
  await cluster.run('points take')
  await sleep(12_000)
  await cluster.run('undo files bucket --at 1')
  await cluster.readAll()
})

test('an undo that cannot fit under a lower limit changes nothing', async () => {
  const cluster = await DiskCluster.of([{}])
  await asAdmin(cluster.n(1), async (admin) => {
    await Promise.all(upTo(40).map((at) => admin.put(`k/${at}`, Buffer.alloc(60_000))))
    await cluster.run('points take')
    await admin.deleteRange({ prefix: 'k/' })
    await cluster.run('config set max-state=2MiB')
    assert.match(
      await cluster.run('undo keys k/', { code: 1 }),
      /needs 2\.3 MiB in the state.*Nothing was changed/,
    )
    assert.equal([(await admin.list('k/')).items, await idsOf(cluster)], [[], [1]])
    await cluster.run('config set max-state=4MiB')
    assert.match(await cluster.run('undo keys k/'), /40 to bring back[\s\S]*Restored/)
  })
})

test('a setting names the points that it removes', async () => {
  const cluster = await DiskCluster.of([{ args: ['--capacity', '100MB'] }])
  for (const _ of upTo(3)) await cluster.put('file', 3e6).then(() => scheduled(cluster))
  assert.not.match(await cluster.run('config set restore-points=1s:1m,1w:1y'), 'removes')
  assert.not.match(await cluster.run('config get restore-points'), /[wy]/)
  for (const [setting, ids] of Object.entries({
    '=1s:1s': [1, 2],
    '=off': [1, 2, 3],
    '-share=5': [1],
    '-share=9': [],
  }))
    assert.equal(
      JSON.parse(await cluster.run(`config set restore-points${setting} --dry-run --json`))
        .removedPoints,
      ids,
    )
  assert.match(await cluster.run('config set restore-points=on --dry-run'), 'This removes')
  assert.match(await cluster.run('config set restore-points=1m:12m --dry-run'), 'minute')
  assert.equal(await idsOf(cluster), [1, 2, 3])
  assert.match(
    await cluster.run('config set restore-points=1s:2s'),
    /1 restore point for good.*\nPOINT.*\n1 /,
  )
  await eventually('the removal', async () => `${await idsOf(cluster)}` === '2,3')
})

test('the hold of an interrupted backup is listed and removed', async () => {
  const cluster = await DiskCluster.of([{}])
  await cluster.putMany(1)
  for (const digit of 'ab')
    await asAdmin(cluster.n(1), (admin) =>
      askFiles(admin, 'holdPoint', { blob: digit.repeat(24), step: 'begin' }),
    )
  await cluster.deleteAll()
  assert.match(await cluster.run('points remove all --dry-run'), 'and 2 holds')
  await cluster.run('points remove hold-aaaaaaaa')
  assert.equal((await cluster.run('points')).match(/hold-\w+/g), ['hold-bbbbbbbb'])
  await cluster.run('points remove all')
  await eventually('no chunk', () => chunkFilesOf(cluster.n(1)).length === 0)
})

test('one small member that is full of live files costs no point', async () => {
  const cluster = await DiskCluster.of([{}, {}, { args: ['--capacity', '10MB'] }])
  await cluster.put('deleted', 6e6)
  await cluster.run('points take')
  await remove(cluster, 'deleted')
  await cluster.putMany(6, 2e6)
  await sleep(12_000)
  await cluster.run('undo files bucket --missing-only')
  await cluster.readAll()
})

test("an undo whose result fits a bucket's quota finishes", async () => {
  const cluster = await DiskCluster.of([{}])
  await cluster.put('a', 900_000)
  await cluster.putMany(210, 1)
  await cluster.put('z', 20_000)
  await cluster.run('bucket set bucket --max-size 1MB')
  await cluster.run('points take')
  await remove(cluster, 'a')
  for (const key of ['y', 'z'])
    await cluster.send({ method: 'PUT', path: `/bucket/${key}`, body: Buffer.alloc(450_000) })
  await cluster.run('undo files bucket')
  await cluster.readAll()
})

test('an undo whose result fits max-state finishes', async () => {
  const cluster = await DiskCluster.of([{ args: ['--max-state', '2MiB'] }])
  await asAdmin(cluster.n(1), async (admin) => {
    const fill = async (prefix: string) => {
      for (const at of upTo(600)) await admin.put(`k/${prefix}${at}`, 'x'.repeat(2000))
    }
    await fill('a')
    await cluster.run('points take')
    await Promise.all(upTo(600).map((at) => admin.delete(`k/a${at}`)))
    await fill('z')
    assert.match(await cluster.run('undo keys k/'), /600 to bring back, 0 to change, 600 to remove/)
    assert.match(await cluster.run('undo keys k/'), 'Nothing differs')
    for (let at = 0; await admin.put(`k/junk${at}`, 'x'.repeat(200)).catch(() => null);) at++
    assert.match(await cluster.run('undo keys k/'), /Restored. Point \d has the state from just/)
  })
  await cluster.putMany(30, 10)
  await cluster.run('points take')
  for (const key of cluster.stored.keys())
    await cluster.send({ method: 'PUT', path: `/bucket/${key}`, body: Buffer.alloc(16_000) })
  assert.is(await cluster.put('more', 1), 507)
  await cluster.run('undo files bucket')
  await cluster.readAll()
})

test('an undo replaces a file by a smaller one, although keys leave the catalog no room', async () => {
  const cluster = await DiskCluster.of([{ args: ['--max-state', '2MiB'] }])
  await cluster.putMany(20, 16_000)
  await cluster.put('doc', 10)
  await cluster.run('points take')
  await cluster.send({ method: 'PUT', path: '/bucket/doc', body: Buffer.alloc(200) })
  await asAdmin(cluster.n(1), async (admin) => {
    for (let at = 0; await admin.put(`${at}`, Buffer.alloc(30_000)).catch(() => null);) at++
    await admin.delete('0')
  })
  assert.is(await cluster.put('doc', 300), 507)
  await cluster.run('undo files bucket')
  await cluster.readAll()
})

for (const fault of ['Ctrl-C', '13 s without a node', 'the loss of its node']) {
  test(`an undo comes to its end after ${fault}`, async () => {
    const cluster = await DiskCluster.of(fault.includes('loss') ? [{}, {}, {}] : [{}])
    const first = cluster.n(1)
    const last = cluster.n(cluster.nodes.length)
    if (first !== last) await cluster.run('leader transfer n1')
    const command = await asAdmin(first, async (admin) => {
      for (const round of upTo(20))
        await Promise.all(upTo(1000).map((at) => admin.put(`a/${round}-${at}`, '')))
      await cluster.run('points take')
      // A client with a token, as from --data, dials no address that it was not given.
      const where =
        first === last
          ? ['--data', `${first.options.data}`]
          : ['--connect', await first.url(), '--topic', TOPIC]
      const words = [...'undo keys a/ --to b/'.split(' '), ...where]
      const running = new Running({ command: [...runtimeCommand('node'), ...words] })
      await eventually('the first write', async () => (await admin.get('b/1-1')) !== null)
      running.child.kill(fault === 'Ctrl-C' ? 'SIGINT' : 'SIGSTOP')
      assert.is(await admin.get('b/9-999'), null)
      return running
    })
    const ended = () =>
      eventually(
        'the end',
        () => (command.child.exitCode ?? command.child.signalCode) !== null,
        45_000,
      )
    if (fault === 'Ctrl-C') {
      await ended()
      assert.match(command.stderr, 'not finished. Point 2 has the state from just before')
      await cluster.run(adviceIn(command.stderr))
    } else {
      await first.kill()
      command.child.kill('SIGCONT')
      if (first === last) await sleep(13_000).then(() => first.restart())
      await ended()
      assert.is(command.child.exitCode, 0, command.stderr)
    }
    assert.match(await cluster.run('undo keys a/ --to b/', { node: last }), '20000 unchanged')
  })
}

test.run()
