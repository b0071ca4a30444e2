// timeout: 400 s
// long
/**
 * Real nodes with copied, lost, full and damaged disks: they keep trying, and what they say is true
 * and helps.
 */
import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Scene } from '../../stage/scene.ts'
import { canMount, removeAll, smallDisk } from '../../support/process/disk-cluster.ts'
import {
  eventually,
  get,
  putUntilAcknowledged,
  Running,
  runtimeCommand,
} from '../../support/process/harness.ts'

const advice = suite('advice')
const onDisk = canMount() ? advice : advice.skip
let scene = new Scene()
advice.after.each(async () => {
  await scene.close()
  scene = new Scene()
})

/** The screen of `status` once it matches, with its lines joined. */
function screen(name: string, pattern: RegExp): Promise<{ text: string; code: unknown }> {
  let text = ''
  return eventually(
    () => `${pattern} on ${name}: ${text}`,
    async () => {
      const { stdout, exit } = await scene.run(name, 'status')
      text = stdout.replaceAll(/\s+/g, ' ')
      return pattern.test(text) && { text, code: exit?.code }
    },
  )
}

function hasAlarm(name: string, kind: string): Promise<boolean> {
  return eventually(`the alarm ${kind} on ${name}`, async () => {
    return (await scene.node(name).status()).alarms.some((alarm) => alarm.kind === kind)
  })
}

advice('a refused copy stays out, whatever restarts, and the original returns', async () => {
  await scene.found()
  const original = scene.node('n3')
  original.running.signal('SIGSTOP')
  spawnSync('cp', ['-a', `${scene.directory('n3')}/.`, scene.directory('copy')])
  original.running.signal('SIGCONT')
  await scene.healthy()
  const copy = scene.start('copy', { args: ['--name', 'n3'] })
  await Promise.all([hasAlarm('n1', 'clone'), hasAlarm('n2', 'clone')])

  await original.stop()
  const { text, code } = await screen('copy', /The members refuse this process/)
  assert.is(code, 4)
  assert.not.match(text, /start the node as before|raft-p2p recover/)
  original.restart()
  await original.ready()

  const others = ['n1', 'n2', 'copy'].map((name) => scene.node(name))
  await Promise.all([original, ...others].map((node) => node.kill()))
  for (const node of others) node.restart()
  await Promise.all([hasAlarm('n1', 'clone'), scene.write()])
  assert.is((await copy.status()).leaderId, null)
  await copy.stop()
  original.restart()
  await original.ready()
})

advice('two lost disks of three: every node says so, and its steps keep the data', async () => {
  await scene.found()
  await putUntilAcknowledged(await scene.node('n2').url(), 'k', 'v')
  for (const name of ['n1', 'n3']) await scene.node(name).kill()
  for (const name of ['n1', 'n3']) {
    rmSync(scene.directory(name), { recursive: true })
    scene.start(name)
  }
  for (const name of ['n1', 'n2', 'n3']) {
    const { text, code } = await screen(name, /n[13] and n[13] have lost their data/)
    assert.is(code, 4, text)
    assert.match(text, /quorum is lost.*new cluster on n2\b.*raft-p2p recover/)
    assert.not.match(text, /leader admits it|start the node as before/)
  }
  assert.match((await scene.run('n1', 'put a b --timeout 1s')).stderr, /raft-p2p recover` on n2/)

  const { clusterId } = await scene.node('n2').status()
  for (const name of ['n1', 'n2', 'n3']) await scene.node(name).stop()
  assert.is((await scene.run('n2', `recover --confirm ${clusterId?.slice(0, 8)}`)).exit?.code, 0)
  await scene.start('n2').ready()
  const topic = (await scene.run('n2', 'invite')).stdout.trim()
  for (const name of ['n1', 'n3']) {
    await scene.run(name, 'rejoin')
    assert.is(await get(await scene.start(name, { topic }).ready(), 'k'), 'v')
  }
})

onDisk(
  'a follower with a full disk survives a rotation and a restart, and catches up on its files',
  async () => {
    const directory = scene.directory('n3')
    smallDisk(100_000_000, directory)
    scene.atEnd(removeAll)
    // dd ends with an error when the disk is full.
    const fill = () =>
      spawnSync('dd', [
        'if=/dev/zero',
        `of=${directory}/filler`,
        'bs=4k',
        'oflag=append',
        'conv=notrunc',
      ])
    const endpoint = () =>
      existsSync(`${directory}/endpoint.json`) && readFileSync(`${directory}/endpoint.json`, 'utf8')
    await scene.found()
    const node = scene.node('n3')
    const before = endpoint()
    fill()
    assert.is((await scene.run('n2', 'token rotate')).exit?.code, 0)
    await hasAlarm('n3', 'disk-full')
    await screen('n2', /^DEGRADED.*one more failure stops writes.*The disk of n3 is full/)
    await screen('n3', /The disk of n3 is full/)
    rmSync(`${directory}/filler`)
    await eventually('new tokens in endpoint.json', () => endpoint() !== before)
    await scene.healthy()

    await node.stop()
    fill()
    node.restart()
    await hasAlarm('n3', 'disk-full')
    await screen('n3', /disk-full/)
    rmSync(`${directory}/filler`)
    await node.ready()
    await screen('n3', /^HEALTHY/)
  },
)

advice(
  'the only node has a damaged log: its intact part can be kept, and nothing goes unsaid',
  async () => {
    const node = scene.start('n1', { args: ['--expect', '1'] })
    const url = await node.ready()
    for (const key of ['early', 'damaged', 'late', 'last'])
      await putUntilAcknowledged(url, key, `${key} value`)
    const { clusterId } = await node.status()
    await node.stop()
    const log = `${scene.directory('n1')}/wal`
    const segment = `${log}/${readdirSync(log).sort()[0]}`
    const bytes = readFileSync(segment)
    bytes.write('X', bytes.indexOf('damaged value'))
    writeFileSync(segment, bytes)

    node.restart()
    await node.running.ended()
    assert.match(node.running.stderr, /only member.*snapshot restore.*recover --salvage/)
    assert.not.match(node.running.stderr, 'rejoin')
    assert.match((await scene.run('n1', 'recover')).stderr, 'recover --salvage')
    assert.match(
      (await scene.run('n1', 'recover --salvage')).stderr,
      /Entries \d+ to \d+ cannot be used/,
    )
    const salvaged = await scene.run('n1', `recover --salvage --confirm ${clusterId?.slice(0, 8)}`)
    assert.match(salvaged.stderr, /their writes are lost/)
    assert.ok(bytes.equals(readFileSync(segment.replace('/wal/', '/archive-1/wal/'))))
    node.restart()
    const again = await node.ready()
    assert.equal([await get(again, 'early'), await get(again, 'late')], ['early value', null])

    // A lost identity costs no write.
    await putUntilAcknowledged(again, 'new', 'kept')
    const digits = (await node.status()).clusterId?.slice(0, 8)
    await node.stop()
    writeFileSync(`${scene.directory('n1')}/identity.json`, '{')
    assert.is((await scene.run('n1', `recover --salvage --confirm ${digits}`)).exit?.code, 0)
    node.restart()
    assert.is(await get(await node.ready(), 'new'), 'kept')
    await node.stop()
    assert.match((await scene.run('n1', 'rejoin')).stderr, /no other node has its data.*archive-3/)
  },
)

advice('watch says when its only node is silent, and when it is back', async () => {
  const node = scene.start('n1', { args: ['--expect', '1'] })
  const url = await node.ready()
  const flags = ['--connect', url.replace('http', 'ws'), '--from', '1']
  const watch = new Running({ command: [...runtimeCommand('node'), 'watch', ...flags] })
  await putUntilAcknowledged(url, 'before', 'v')
  await eventually(
    () => watch.tail(),
    () => watch.stdout.includes('before'),
  )
  node.running.signal('SIGSTOP')
  await eventually(
    () => watch.tail(),
    () => watch.stderr.includes('No node answers'),
  )
  node.running.signal('SIGCONT')
  await putUntilAcknowledged(url, 'after', 'v')
  await eventually(
    () => watch.tail(),
    () => watch.stderr.includes('is back') && watch.stdout.includes('after'),
  )
  assert.is(watch.stdout.trim().split('\n').length, 2)
  assert.is((await watch.stop()).code === 1, false)
})

advice.run()
