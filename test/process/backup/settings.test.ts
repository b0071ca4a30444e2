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
import { removeAll } from '../../support/process/disk-cluster.ts'
import { eventually, temporaryDirectory } from '../../support/process/harness.ts'
import { endpointOf } from '../../support/process/s3-cluster.ts'
import { SETTINGS, Site } from './site.ts'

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
