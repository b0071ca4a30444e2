// timeout: 600 s
// long
/**
 * Five versions of a site of 200 MB on one node, which shares 512 MiB with its host and workerd.
 */
import { createCipheriv } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  cleanUp,
  eventually,
  raft,
  TOPIC,
  temporaryDirectory,
} from '../../../support/process/harness.ts'
import {
  canLimitMemory,
  MemoryCgroup,
  removeCgroups,
} from '../../../support/process/memory-cgroup.ts'
import { story } from '../../../support/story.ts'
import { type AppNode, startApps } from '../workerd/app-cluster.ts'

const MIB = 2 ** 20
const PHOTOS = Array.from({ length: 20 }, (_, at) => at)
const PHOTO_BYTES = 10e6

const step = canLimitMemory() ? story(test) : test.skip
const site = temporaryDirectory()
const target = join(temporaryDirectory(), 'backups')
let group: MemoryCgroup
let app: AppNode
let point = 0

test.after(() => cleanUp().then(removeCgroups))

function photoOf(version: number, at: number): Buffer {
  const cipher = createCipheriv('aes-128-ctr', Buffer.alloc(16, version), Buffer.alloc(16, at))
  return cipher.update(Buffer.alloc(PHOTO_BYTES))
}

async function expectVersion(version: number): Promise<void> {
  for (const at of PHOTOS) {
    const wanted = photoOf(version, at)
    await eventually(
      () => `photo ${at} of version ${version}\n${app.log.slice(-2000)}`,
      async () => wanted.equals((await app.asset('site', `${at}.jpg`)).body),
    )
  }
  assert.is(group.kills, 0)
}

step('five versions are deployed, and take next to nothing of the state', async () => {
  group = new MemoryCgroup(512 * MIB)
  ;[app] = (await startApps([{ prefix: group.prefix }])) as [AppNode]
  // The commands run outside the node's cgroup, as on a laptop.
  const { data } = app.node.options
  app.raft = async (...words) => {
    const { code, stdout, stderr } = await raft([...words, '--data', `${data}`], {
      deadlineMs: 300_000,
    })
    assert.is(code, 0, `${words.join(' ')}: ${stderr}`)
    return stdout
  }
  for (const version of [1, 2, 3, 4, 5]) {
    writeFileSync(join(site, 'index.html'), `${version}`)
    for (const at of PHOTOS) writeFileSync(join(site, `${at}.jpg`), photoOf(version, at))
    await app.raft('deploy', 'site', site)
    if (version === 2) point = JSON.parse(await app.raft('points', 'take', '--json')).id
  }
  await expectVersion(5)
  const { state } = await app.node.status()
  assert.ok(Number(state?.bytesMax) <= 120 * MIB && Number(state?.bytes) < MIB, `${state?.bytes}`)
})

step('a rollback brings back the version before', async () => {
  await app.raft('deploy', 'site', '--rollback')
  await expectVersion(4)
})

step('an undo brings back the version of its point, after the site was removed', async () => {
  await app.raft('functions', 'remove', 'site', '--yes')
  await app.raft('undo', 'app', 'site', '--at', `${point}`, '--yes')
  await expectVersion(2)
})

step('an export has the photos', async () => {
  const out = join(temporaryDirectory(), 'out')
  await app.raft('export', '--all', out)
  for (const at of PHOTOS)
    assert.ok(readFileSync(join(out, `apps/site/assets/${at}.jpg`)).equals(photoOf(2, at)))
})

step('a cluster that is restored from a backup serves them', async () => {
  await app.raft('backup', 'init', target, '--no-encryption')
  await app.raft('backup', 'run', target, '--no-encryption')
  await app.killAll()
  const data = join(temporaryDirectory(), 'restored')
  const words = ['backup', 'restore', target, '--no-encryption', '--take-over', '--data', data]
  const { code, stderr } = await raft(words, {
    env: { RAFT_P2P_TOPIC: TOPIC },
    deadlineMs: 300_000,
  })
  assert.is(code, 0, stderr)
  app = app.with({ data })
  await app.node.running.waitForEvent('functions', ({ text }) => /served at/.test(`${text}`))
  await expectVersion(2)
})

test.run()
