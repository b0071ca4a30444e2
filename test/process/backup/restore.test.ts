// timeout: 600 s
// long
/** `recover` and the restores, by the commands that they print (docs/operating/restore.md). */
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { nodeDisk } from '../../../directory/node-disk.ts'
import { succeeds } from '../../../node/founding/succession.ts'
import { checkInvite } from '../../../node/local/directory-checks.ts'
import { type IdentityRecord, readIdentity } from '../../../node/storage/identity.ts'
import { Operator, printed } from '../../stage/operator.ts'
import { freePort } from '../../support/free-port.ts'
import { cleanUp, eventually, http, temporaryDirectory } from '../../support/process/harness.ts'
import { projectOf } from '../functions/workerd/app-cluster.ts'

test.after.each(cleanUp)

const TARGET = "'our vault' --key-file key"
const SCHEDULE = `raft-p2p backup schedule ${TARGET} --cron '7 4 * * *' --keep 30d:3650d --rate 9MB`
const FILES = "find . -type f ! -path '*/lock/*' -exec cksum {} + | sort"

/** Starts a cluster of one node in `a`, with a key and a file. */
async function living(flags = '') {
  const ops = new Operator()
  await ops.run('raft-p2p topic > topic && head -c 300000 /dev/urandom > film')
  const node = await ops.join(
    `raft-p2p join --topic-file topic --data a --name attic --expect 1 ${flags}`,
  )
  await ops.healthy('a', 1)
  await ops.run(
    'raft-p2p put k v && raft-p2p bucket create films && raft-p2p files put film films/one && raft-p2p invite > invitation',
  )
  return { ops, node }
}

async function backUp(ops: Operator) {
  await ops.run(SCHEDULE)
  return ops.until('a', ({ backup }) => backup?.ageMs != null)
}

test('the old invitation starts a recovered or restored node, and leads the others to it', async () => {
  const { ops, node } = await living()
  const join = (data: string) => ops.join(`raft-p2p join --topic-file invitation --data ${data}`)
  const second = await join('b')
  const { clusterId } = await ops.until('b', ({ objects }) => objects?.objects === 1)
  await ops.run(
    `raft-p2p snapshot save file && raft-p2p backup init ${TARGET} && raft-p2p backup run ${TARGET}`,
  )
  await Promise.all([node.stop(), second.stop()])
  await ops.run(
    `raft-p2p recover --data b --confirm ${clusterId?.slice(0, 8)} && raft-p2p rejoin --data a`,
  )
  const both = [await join('b'), await join('a')]
  await ops.until('a', ({ memberId, leaderId }) => memberId !== null && leaderId !== null)
  assert.is(await ops.run('raft-p2p get k --data a'), 'v')
  await Promise.all(both.map((one) => one.stop()))
  for (const source of ['snapshot restore file', `backup restore ${TARGET}`]) {
    await ops.run(`rm -rf c && raft-p2p ${source} --data c`)
    const restored = await join('c')
    const copy = await ops.until('c', ({ leaderId }) => leaderId)
    assert.not.ok(
      succeeds(`${copy.clusterId}`, `${clusterId}`),
      'invited nodes would join the copy',
    )
    assert.is(await ops.run('raft-p2p get k --data c'), 'v')
    await ops.run(`raft-p2p backup run ${TARGET}`, 1)
    await restored.stop()
  }
  const refusal = await ops.run(`raft-p2p join $(cat topic).${'0'.repeat(32)} --data c`, 1)
  assert.match(refusal, /wrong-cluster.*No other node has this data/)
  assert.not.match(refusal, 'rejoin')
})

test("it fits a recovered directory whose id does not show the old cluster's", async () => {
  const { ops, node } = await living()
  await node.stop()
  await ops.run('raft-p2p recover --data a --confirm $(cut -d. -f2 invitation | cut -c1-8)')
  const path = join(ops.home, 'a')
  const invitation = readFileSync(join(ops.home, 'invitation'), 'utf8').trim()
  // A recovery at feature level 4 drew a random id, so only the archive links the two clusters.
  const identity = { ...readIdentity(nodeDisk, path), clusterId: 'f'.repeat(32) } as IdentityRecord
  assert.not.throws(() => checkInvite(path, identity, invitation))
  assert.throws(() => checkInvite(temporaryDirectory(), identity, invitation), /belongs to cluster/)
})

test('a dry run changes no file', async () => {
  const { ops, node } = await living()
  const { clusterId } = await backUp(ops)
  const second = await ops.join('raft-p2p join --topic-file invitation --data b')
  await ops.until('b', ({ objects }) => objects?.fewestCopies === 2)
  assert.match(
    await ops.run('raft-p2p leave --data b --dry-run'),
    /leaves its cluster.*holds 293 KiB/s,
  )
  await ops.until('b', ({ members }) => members.length === 2)
  await ops.run('raft-p2p snapshot save file')
  await Promise.all([node.stop(), second.stop()])
  const before = await ops.run(FILES)
  for (const line of [
    `recover --data a --confirm ${clusterId?.slice(0, 8)}`,
    'recover --salvage --data a',
    'rejoin --data a --yes',
    'snapshot restore file --data c',
    `backup restore ${TARGET} --take-over --data c`,
    `backup restore ${TARGET} --drill --data c`,
  ])
    assert.match(await ops.run(`raft-p2p ${line} --dry-run && test ! -e c`), 'Nothing was changed.')
  assert.is(await ops.run(FILES), before)
})

test('a take-over needs no further command, also after a rotation and from a moved target', async () => {
  const { ops, node } = await living()
  await ops.join('raft-p2p join --topic-file invitation --data b --name shed')
  await ops.until('a', ({ members }) => members.length === 2)
  await ops.run(
    'raft-p2p layout set attic --zone home && raft-p2p layout set shed --zone garden --capacity 1GB && raft-p2p token rotate',
  )
  const keys = async () => JSON.parse(await ops.run('raft-p2p token --json')).token
  const token = await keys()
  const old = await backUp(ops)
  await ops.run('raft-p2p stop --all')
  await node.ended()
  await ops.run("rm -r a b && mv 'our vault' moved")
  const restore = 'raft-p2p backup restore moved --key-file key --take-over'
  assert.match(await ops.run(`${restore} --data first-try`), 'It has a NEW topic')
  const output = await ops.run(
    `${restore} --topic-file topic --data a --name attic --objects-dir 'big disk'`,
  )
  assert.match(
    output,
    new RegExp(
      `^Backup 1 of 20.*Z, of cluster ${old.clusterId}: .* whole.*It has the old topic`,
      's',
    ),
  )
  await ops.join(`raft-p2p join ${printed(output, '--topic-file /')}`)
  for (const flags of ['--data b --name shed', '--data c --zone home'])
    await ops.join(`raft-p2p join --topic-file a/cluster.invitation ${flags}`)
  const { backup, zones, objects, clusterId } = await ops.healthy('a', 3)
  assert.equal(
    [backup?.cron, backup?.keep, backup?.bytesPerSecond],
    ['7 4 * * *', old.backup?.keep, 9e6],
  )
  assert.equal(zones?.map(({ name, memberIds }) => name + memberIds.length).sort(), [
    'garden1',
    'home2',
  ])
  assert.ok(objects?.disks.some(({ capacityBytes }) => capacityBytes === 1e9))
  assert.is(await keys(), token)
  await eventually('the first backup of the new cluster', async () =>
    (await ops.run('raft-p2p backup list moved --key-file key')).includes(
      `${clusterId?.slice(0, 8)}`,
    ),
  )
  await ops.run('raft-p2p files get films/one - | cmp - film && raft-p2p files rm films/one')
  await eventually(
    'the collection',
    async () => (await ops.run("find 'big disk' -size +200k")) === '' || sleep(500, false),
  )
})

test('an old disk that joins after a take-over keeps its newer chunks until the operator agrees', async () => {
  const { ops, node } = await living()
  await backUp(ops)
  await ops.run('yes newer | head -c 300000 > new; raft-p2p files put new films/newer')
  await node.stop()
  await ops.run(
    `raft-p2p rejoin --data a && raft-p2p backup restore ${TARGET} --take-over --topic-file topic --data c`,
  )
  for (const data of ['c', 'a']) await ops.join(`raft-p2p join --topic-file topic --data ${data}`)
  await ops.until(
    'c',
    ({ members, objects }) => members.length === 2 && objects?.missingCopies === 0,
  )
  await sleep(3000)
  const kept = () => ops.run('grep -ralx newer a/objects.d || true')
  assert.match(await kept(), 'objects.d')
  await ops.run('raft-p2p files resume-collection --data c')
  await eventually('the collection', async () => (await kept()) === '' || sleep(500, false))
})

for (const bytes of [300_000, 20_000]) {
  test(`a take-over keeps the chunk of a newer file of ${bytes} bytes that it finds`, async () => {
    const { ops, node } = await living()
    await backUp(ops)
    await ops.run(`yes newer | head -c ${bytes} > new; raft-p2p files put new films/newer`)
    await node.stop()
    const output = await ops.run(
      `raft-p2p rejoin --data a && raft-p2p backup restore ${TARGET} --take-over --data a`,
    )
    assert.match(output, 'It stays until')
    await ops.join('raft-p2p join --topic-file topic --data a')
    await ops.until('a', ({ findings }) => findings.some(({ kind }) => kind === 'collection-held'))
    assert.match(await ops.run('grep -ralx newer a/objects.d'), 'objects.d')
  })
}

test('a restored cluster does not inherit points-evicted', async () => {
  const { ops, node } = await living('--capacity 10MB --restore-points-share 5')
  for (const _ of [1, 2])
    await ops.run(
      'raft-p2p points take && raft-p2p files rm films/one && raft-p2p files put film films/one',
    )
  await ops.until('a', ({ findings }) => findings.some(({ kind }) => kind === 'points-evicted'))
  await backUp(ops)
  await node.stop()
  await ops.run(`raft-p2p backup restore ${TARGET} --data b`)
  await ops.join('raft-p2p join --topic-file topic --data b')
  const { findings } = await ops.until('b', ({ objects, leaderId }) => objects && leaderId)
  assert.not.match(findings.map(({ kind }) => kind).join(), 'points-evicted')
})

/** Each trigger counts itself in a key, and the alarm and the consumer repeat themselves. */
const APP = `import { DurableObject } from 'cloudflare:workers'
export class Clock extends DurableObject {
  async alarm() { await this.env.kv.increment('apps/busy/alarm'); await this.wind() }
  wind() { return this.ctx.storage.setAlarm(Date.now() + 1000) }
}
export default {
  scheduled: (_, env) => env.kv.increment('apps/busy/cron'),
  async queue(_, env) { await env.kv.increment('apps/busy/queue'); await env.JOBS.send(1, { delaySeconds: 1 }) },
  async fetch({ url }, env) {
    const to = new URL(url).searchParams.get('to')
    if (to) return new Response(await fetch(to).then(() => 'reached', () => 'offline'))
    await Promise.all([env.CLOCK.getByName('one').wind(), env.JOBS.send(1)])
    return new Response('wound')
  },
}`

/** It has no state, and needs the cluster for its answer. */
const CALLER = `export default {
  async fetch({ url }, env) {
    const result = await fetch(new URL(url).searchParams.get('to')).then(() => 'reached', () => 'offline')
    await env.kv.get('apps/NAME/any')
    return new Response(result)
  },
}`

test('a drill is silent, and stays apart from the living cluster', async () => {
  const heard: string[] = []
  const server = createServer(({ url = '' }, answer) => {
    heard.push(url)
    answer.end()
  })
  // The TLS handshake of an order gets no answer, so the order is still due in the backup.
  server.on('clientError', () => heard.push('/acme'))
  await once(
    server
      .listen(0, '127.0.0.1')
      .unref()
      .on('connection', (one) => one.unref()),
    'listening',
  )
  const outside = `127.0.0.1:${(server.address() as AddressInfo).port}`
  const ports = [await freePort(), await freePort()]
  const ask = (at: number, query: string, wanted: string, name = 'busy') =>
    eventually(
      wanted,
      async () =>
        (await http(`http://127.0.0.1:${ports[at]}`, `/fn/${name}/${query}`)).text === wanted ||
        sleep(300, false),
    )
  const { ops, node } = await living(
    `--functions 127.0.0.1:${ports[0]} --https 127.0.0.1:0 --http-port 0`,
  )
  const project = projectOf('busy', APP, {
    durable_objects: { bindings: [{ name: 'CLOCK', class_name: 'Clock' }] },
    migrations: [{ tag: 'v1', new_sqlite_classes: ['Clock'] }],
    queues: {
      producers: [{ binding: 'JOBS', queue: 'jobs' }],
      consumers: [{ queue: 'jobs', max_batch_timeout: 0 }],
    },
  })
  await ops.run(
    `raft-p2p deploy ${project} --cron '* * * * * *' && raft-p2p functions allow busy ${outside}`,
  )
  await ask(0, `?to=http://${outside}/app`, 'reached')
  const module = join(temporaryDirectory(), 'module.js')
  writeFileSync(module, CALLER.replace('NAME', 'module'))
  await ops.run(
    `raft-p2p deploy module ${module} && raft-p2p deploy ${projectOf('project', CALLER.replace('NAME', 'project'), {})}`,
  )
  for (const name of ['project', 'module']) {
    await ops.run(`raft-p2p functions allow ${name} ${outside}`)
    await ask(0, `?to=http://${outside}/app`, 'reached', name)
  }
  await ask(0, '', 'wound')
  const counts = (data: string) => ops.run(`raft-p2p list apps/busy/ --json --data ${data}`)
  await eventually(
    'all triggers',
    async () => /alarm.*cron.*queue/s.test(await counts('a')) || sleep(500, false),
  )
  await ops.run(`raft-p2p alerts set http://${outside}/alert --after 1s`)
  await ops.run(
    `raft-p2p domain add films.test --s3 --acme https://${outside}/acme --timeout 2s`,
    null,
  )
  await eventually('an order', () => heard.includes('/acme'))
  const { clusterId } = await backUp(ops)

  const restore = `raft-p2p backup restore ${TARGET} --drill --topic-file topic`
  await ops.run(`RAFT_P2P_DATA=a ${restore}`, 2)
  await ops.run(`${restore} --data d --take-over`, 2)
  assert.match(await ops.run(`${restore} --data d --objects-dir a/objects.d`, 1), 'is in use')
  const output = await ops.run(`${restore} --data d`)
  for (const file of ['topic', 'invitation'])
    assert.match(await ops.run(`raft-p2p join --topic-file ${file} --data d`, 1), 'is a drill')
  await node.stop()
  heard.length = 0
  await ops.join(`${printed(output, 'raft-p2p join')} --functions 127.0.0.1:${ports[1]}`)
  const before = await counts('d')
  for (const name of ['busy', 'project', 'module'])
    await ask(1, `?to=http://${outside}/app`, 'offline', name)
  // Another cluster has taken the alarms over within this time.
  await sleep(20_000)
  assert.equal([await counts('d'), heard], [before, []])
  const { isDrill, backup, alerts } = await ops.healthy('d', 1)
  assert.equal([isDrill, backup, alerts], [true, undefined, undefined])
  await ops.run('raft-p2p files get films/one - --data d | cmp - film')
  const screen = await ops.run('raft-p2p status --data d')
  assert.match(screen, /^drill /m)
  assert.not.match(
    output + screen + (await ops.run(`raft-p2p backup run ${TARGET} --data d`, null)),
    '--take-over',
  )
  for (const line of [`${SCHEDULE} --take-over`, `raft-p2p backup init ${TARGET} --take-over`])
    assert.match(await ops.run(`! ${line} --data d`), 'drill')

  await ops.join('raft-p2p join --topic-file topic --data a')
  await ops.run(`raft-p2p get k && raft-p2p backup run ${TARGET}`)
  const status = await ops.run('raft-p2p status')
  assert.match(status, `${clusterId}`)
  assert.not.match(status, 'second-cluster')
})

test.run()
