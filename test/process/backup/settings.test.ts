// timeout: 600 s
// long
/** What a repeated or shortened `backup` command keeps, shows and refuses. */
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { failureOf } from '../../../web/dashboard/upload-failure.ts'
import { removeAll } from '../../support/process/disk-cluster.ts'
import { CLI, eventually, NodeProcess, temporaryDirectory } from '../../support/process/harness.ts'
import { asAdmin, endpointOf } from '../../support/process/s3-cluster.ts'
import { haveRelease, releaseCli } from '../../support/release.ts'
import { SETTINGS, Site } from './site.ts'

const withRelease = haveRelease('0.4.0') && haveRelease('0.5.0') ? test : test.skip
test.after.each(removeAll)

test('the settings outlast the schedule and a change of the path, and a shorter retention names what goes', async () => {
  const site = await Site.of('folder')
  const first = await site.schedule(`backup schedule T ${SETTINGS}`)
  await site.run('backup run T')
  await site.run('backup schedule off')
  renameSync(site.location, `${site.location}2`)
  site.location += '2'
  assert.match(await site.run('backup prune T'), 'Removed 0 backups')
  assert.match(first, "Keep the cluster's topic")
  await sleep(1000)
  await site.schedule('backup schedule T')
  assert.match(await site.run('backup schedule --keep 1s:3s --dry-run'), /removes 1 backup: 1 of 2/)
  assert.match(await site.run('backup prune --keep 1s:1s --dry-run'), /2 backups: 1 of \S+, 2 of/)
  assert.match(await site.run('backup schedule --keep 1m:12m --dry-run'), 'means minutes')
  for (const action of ['prune', 'schedule']) {
    const line = site.words(`backup ${action} --keep 1y:1y`).join(' ')
    const terminal = site.start(['script', '--quiet', '--return', '--command', line, '/dev/null'])
    await eventually('the question', () => /365d:365d removes[\s\S]*Type yes/.test(terminal.stdout))
    terminal.write('no\n')
    await site.run(terminal, 1)
  }
  const { cron, keep, bytesPerSecond } = await site.status()
  assert.equal(
    [cron, keep, bytesPerSecond, await site.ids()],
    ['@yearly', '1s:400s', 5e7, [1, 2, 3]],
  )
  const copy = temporaryDirectory()
  cpSync(site.location, copy, { recursive: true })
  assert.match(await site.schedule('backup schedule --keep 1s:3s'), /removes 1 backup: 1 of 2/)
  assert.equal(await site.ids(), [2, 3, 4])
  assert.match(await site.run(`backup prune ${copy} ${site.key} --dry-run`), 'retention 1s:400s')
  await site.run('backup schedule off')
  for (const name of ['settings', 'settings.copy'])
    writeFileSync(join(site.location, name), 'damaged')
  assert.match(await site.run('backup prune T', 1), '--keep is required')
})

test('a prune remembers a longer retention, but not a shorter one', async () => {
  const site = await Site.of('folder')
  await site.run('backup init T')
  await site.run('backup prune T --keep 1s:100s')
  await site.run('backup prune T --keep 1d:1d')
  for (const _ of [1, 2]) await site.run('backup run T').then(() => sleep(1000))
  assert.match(await site.run('backup prune T'), 'Removed 0 backups')
})

withRelease(
  'the retention of a schedule of 0.4.0 applies, and 0.4.0 reads new backups',
  async () => {
    const cli = releaseCli('0.4.0')
    const site = await Site.of('folder', [{ cli }])
    const present = site.command
    const released = [process.execPath, cli]
    await site.cluster.putMany(1)
    await site.run('backup init T')
    await site.run('backup prune T --keep 1d:30d')
    site.command = released
    await site.schedule(`backup schedule T ${SETTINGS}`)
    site.command = present
    assert.match(await site.schedule('backup schedule T'), /@yearly .* 1s:400s/)
    assert.match(await site.run('backup schedule T --prune off', 1), 'upgrade this node')
    await site.run('backup schedule off')
    await site.run('backup run T')
    assert.match(await site.run('backup prune T'), 'Removed 0 backups')
    site.command = released
    assert.match(await site.run('backup verify T'), 'OK 3 backups and 1 chunk')
  },
)

withRelease(
  'a target of 0.4.0 serves 0.4.0 until a new command runs, and after a downgrade',
  async () => {
    const cli = releaseCli('0.4.0')
    const site = await Site.of('folder', [{ cli }])
    const { cluster } = site
    const present = site.command
    const released = [process.execPath, cli]
    await cluster.putMany(1)
    site.command = released
    for (const line of ['backup init T', 'backup run T', 'points take']) await site.run(line)
    await cluster.n(1).kill()
    cluster.nodes = [new NodeProcess({ ...cluster.n(1).options, cli: CLI })]
    await cluster.n(1).ready()
    await cluster.until((_, { featureLevel }) => featureLevel >= 5)
    await site.schedule(`backup schedule T ${SETTINGS}`)
    await site.run('backup run T')
    assert.match(await site.run('backup verify T'), 'OK 3 backups')
    site.command = present
    await site.run('backup run T')
    await site.run('files rm bucket/file-0')
    assert.match(await site.run('undo files bucket --at 1'), '1 to bring back')
    site.command = released
    for (const action of ['prune', 'run', 'verify'])
      assert.match(await site.run(`backup ${action} T`, 1), 'has backups of format 2')
    site.command = present
    const advice = await site.run('backup downgrade T')
    assert.match(advice, /"no manifest".*They are whole/)
    const restore = /raft-p2p (backup restore .* --at 3 --data)/.exec(advice)
    site.command = released
    await site.run(`${restore?.[1]} ${temporaryDirectory()}`)
    assert.match(await site.run('backup prune T --keep 1d:1d', 1), 'is no manifest')
    site.command = present
    assert.match(await site.run('backup verify T'), 'OK 4 backups and 1 chunk')
  },
)

withRelease('a member of 0.4.0 gets no chance to ignore --prune off or keepsExisting', async () => {
  const site = await Site.of('s3', [{}, { cli: releaseCli('0.4.0') }, {}])
  const { cluster } = site
  await cluster.putMany(1)
  const upload = (node: number, key: string) =>
    asAdmin(cluster.n(node), ({ files }) =>
      files.put('bucket', key, 'other', { ifAbsent: true }).then(
        () => 'stored',
        (error) => failureOf(error).text,
      ),
    )
  assert.match(await upload(2, 'file-0'), 'might replace a file unasked')
  assert.match(await upload(1, 'file-0'), 'has appeared meanwhile')
  assert.is(await upload(1, 'new'), 'stored')
  await cluster.readAll()
  const line = 'backup schedule T --prune off'
  assert.match(await site.run(line, 1), 'would still prune')
  site.command = [process.execPath, releaseCli('0.5.0')]
  assert.match(await site.run(line, 1), 'would still prune')
  assert.is((await site.status()).target, undefined)
  site.location = temporaryDirectory()
  assert.match(await site.run(line), 'removes nothing')
})

test('an unmounted target is not begun anew without --new', async () => {
  const site = await Site.of('folder')
  await site.schedule(`backup schedule T ${SETTINGS}`)
  renameSync(site.location, `${site.location}.away`)
  mkdirSync(site.location)
  const link = join(temporaryDirectory(), 'link')
  symlinkSync(dirname(site.location), link)
  for (const line of [
    'schedule T',
    'schedule',
    'init T',
    `schedule ${link}/backups/ --no-encryption`,
  ])
    assert.match(await site.run(`backup ${line}`, 3), 'is not mounted')
  await site.run('backup schedule off')
  await site.run('backup schedule T', 3)
  assert.equal(readdirSync(site.location), [])
  await site.schedule('backup schedule T --new')
  assert.equal(await site.ids(), [1])
})

test('a bucket of the cluster itself is refused, but not another of that name', async () => {
  const site = await Site.of('s3')
  site.keys = site.cluster.credentials as Site['keys']
  const own = `${await endpointOf(site.cluster.n(1))}/bucket/a%20b`
  for (const action of ['init', 'schedule'])
    assert.match(await site.run(`backup ${action} ${own} ${site.key}`, 1), 'outside the cluster')
  assert.is((await site.cluster.n(1).status()).objects?.objects, 0)
  await site.run('bucket create vault')
  await site.run('backup init T')
  await site.run('backup run T')
})

test('each target has its own age', async () => {
  const site = await Site.of('folder')
  const other = temporaryDirectory()
  await site.schedule(`backup schedule T ${SETTINGS}`)
  const sinceMs = Date.now()
  for (const action of ['init', 'run']) await site.run(`backup ${action} ${other} --no-encryption`)
  const leastMs = Date.now() - sinceMs
  const { ageMs, others } = await site.status()
  assert.ok(Number(ageMs) > leastMs)
  assert.equal(
    others?.map((one) => [one.target, one.ageMs < Number(ageMs)]),
    [[other, true]],
  )
  await site.cluster.shows(new RegExp(`old in ${other}`))
  const beforeMs = Date.now()
  await site.run('backup run')
  assert.ok(Number((await site.status()).ageMs) <= Date.now() - beforeMs)
})

test('get extracts a prefix, replaces nothing, and stays within the folder', async () => {
  const site = await Site.of('s3')
  const sizes = { 'a/': 0, 'a/large': 3e6, 'a/b/small': 9, ab: 1, 'c/link/x': 1, 'c/ok': 1 }
  for (const [key, size] of Object.entries(sizes)) await site.cluster.put(key, size)
  const out = join(temporaryDirectory(), 'out')
  const outside = temporaryDirectory()
  await site.run('files put /dev/null bucket/c/../escaped')
  await site.schedule(`backup schedule T ${SETTINGS}`)
  assert.match(await site.run(`backup get T bucket/a ${out}`), '(2 files')
  for (const key of ['a/large', 'a/b/small'] as const)
    assert.ok(readFileSync(join(out, key.slice(2))).equals(Buffer.alloc(sizes[key], key)), key)
  writeFileSync(join(out, 'large'), 'newer')
  assert.match(
    await site.run(`backup get bucket/a/ ${out}`, 1),
    /1 already there[\s\S]*not replaced/,
  )
  assert.is(readFileSync(join(out, 'large'), 'utf8'), 'newer')
  symlinkSync(outside, join(out, 'link'))
  assert.match(await site.run(`backup get bucket/c ${out}`, 1), 'Left out 2 files')
  assert.equal(
    [readdirSync(outside), readdirSync(dirname(out)), existsSync(join(out, 'ok'))],
    [[], ['out'], true],
  )
  await site.run(`backup get T bucket/a/lar ${out}/file`, 3)
  assert.equal((await site.run('backup files bucket/a/b')).match(/bucket\S+/g), [
    'bucket/a/b/small',
  ])
})

test.run()
