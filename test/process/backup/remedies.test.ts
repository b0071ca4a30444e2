// timeout: 900 s
// long
/**
 * Provokes each finding of backups and points on a cluster with settings of its own, and runs the
 * commands of the remedy as they are printed. The finding must end, and nothing else may change.
 */
import { mkdirSync, renameSync, rmdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { backupFindings } from '../../../diagnosis/backups.ts'
import type { Finding } from '../../../diagnosis/finding.ts'
import { KINDS } from '../../../diagnosis/kinds.ts'
import { canMount, removeAll, smallDisk } from '../../support/process/disk-cluster.ts'
import { DEADLINE_MS, eventually, temporaryDirectory } from '../../support/process/harness.ts'
import { chunkFilesOf } from '../../support/process/s3-cluster.ts'
import { SETTINGS, Site } from './site.ts'

interface Row {
  readonly kind: string
  readonly target: 'folder' | 's3' | 'disk'
  provoke(site: Site): Promise<unknown>
  /** What the remedy asks for in words. Its commands run before this too, and must do no harm. */
  fix?(site: Site): unknown
}

const again = (site: Site) => site.schedule('backup schedule')
const works = ({ s3 }: Site) => Object.assign(s3, { fault: () => null })
const refusing = (method: string, folder: string) => (site: Site) => {
  site.s3.objects.set('states/00000000-00.0', Buffer.of())
  site.s3.fault = (given, key) => given === method && key.startsWith(folder) && '403 AccessDenied'
  return again(site)
}

const TABLE: Record<string, Row> = {
  'points that together exceed their share': {
    kind: 'points-evicted',
    target: 'folder',
    async provoke(site) {
      await site.run('layout set n1 --capacity 100MB')
      await site.run('config set restore-points-share=2')
      for (const bytes of [1.5e6, 1.4e6]) {
        await site.cluster.put('film', bytes)
        await site.run('points take')
      }
      await site.cluster.put('film', 1)
    },
  },
  'an unmounted disk': {
    kind: 'backup-failed',
    target: 'folder',
    async provoke(site) {
      await site.run(site.start([...site.words('backup schedule --cron'), '*/4 * * * * *']))
      renameSync(site.location, `${site.location}.away`)
      mkdirSync(site.location)
    },
    fix({ location }) {
      rmdirSync(location)
      renameSync(`${location}.away`, location)
    },
  },
  'a full disk': {
    kind: 'backup-failed',
    target: 'disk',
    async provoke(site) {
      await site.cluster.put('new', 3e5)
      assert.throws(() => writeFileSync(join(site.location, 'film'), Buffer.alloc(3e6)))
      return again(site)
    },
    fix: ({ location }) => rmSync(join(location, 'film')),
  },
  'a disk with room for a backup without its twins': {
    kind: 'backup-copies-missing',
    target: 'disk',
    provoke(site) {
      assert.throws(() => writeFileSync(join(site.location, 'film'), Buffer.alloc(3e6)))
      return again(site)
    },
    fix: ({ location }) => rmSync(join(location, 'film')),
  },
  'keys that may not write': {
    kind: 'backup-failed',
    target: 's3',
    provoke: refusing('PUT', ''),
    fix: works,
  },
  'a restore of a backup with a shorter retention': {
    kind: 'backup-failed',
    target: 'folder',
    async provoke(site) {
      const data = temporaryDirectory()
      await site.cluster.n(1).kill()
      await site.run(`backup restore T --at 1 --data ${data}`)
      site.cluster.nodes = []
      await site.cluster.add({ data })
    },
  },
  'a run that takes long': {
    kind: 'backup-late',
    target: 's3',
    async provoke(site) {
      await site.run(site.start([...site.words('backup schedule --cron'), '*/4 * * * * *']))
      await eventually('two more runs', async () => (await site.ids()).length >= 4)
      site.s3.fault = (method) => method === 'PUT' && '503 SlowDown'
    },
    fix: works,
  },
  'keys that may not delete': {
    kind: 'backup-prune-failed',
    target: 's3',
    provoke: refusing('DELETE', ''),
  },
  'keys that may not read': {
    kind: 'backup-unreadable',
    target: 's3',
    provoke: refusing('GET', 'chunks/'),
    fix: works,
  },
  'a damaged chunk of a deleted file': {
    kind: 'backup-damaged',
    target: 's3',
    async provoke(site) {
      await site.cluster.deleteAll()
      await site.run('points remove all')
      await eventually('no chunks', () => chunkFilesOf(site.cluster.n(1)).length === 0)
      site.s3.damage(site.s3.keys('chunks/')[0])
      await again(site)
    },
  },
  'damage that `backup verify` has found': {
    kind: 'backup-damaged',
    target: 's3',
    async provoke(site) {
      site.s3.damage(site.s3.keys('chunks/')[0])
      await site.run('backup verify', 1)
    },
  },
}

test.after.each(removeAll)

test('the table has every finding of backups and points', () =>
  assert.equal(
    new Set(Object.values(TABLE).map(({ kind }) => kind)),
    new Set(Object.keys(KINDS).filter((kind) => /^(backup|points)-/.test(kind))),
  ))

test('without a point, the hint of an undo leads to the scheduled backup', async () => {
  const site = await Site.of('folder')
  await site.run('config set restore-points=off')
  await site.run('put k old')
  await site.schedule('backup schedule T --cron @yearly')
  await site.run('put k new')
  const refused = await site.run('undo keys k --exact', 3)
  await site.run(`${/last backup: \S+ (undo .* --from backup)/.exec(refused)?.[1]}`)
  assert.match(await site.run('get k'), 'old')
})

for (const [name, { kind, target, provoke, fix }] of Object.entries(TABLE))
  (target !== 'disk' || canMount() ? test : test.skip)(`${kind}: ${name}`, async () => {
    const site = await Site.of(target === 's3' ? 's3' : 'folder')
    const { cluster } = site
    if (target === 'disk') smallDisk(2e6, site.location)
    await site.run('config set restore-points=2h:4d max-state=100MiB')
    await cluster.putMany(2)
    await site.run('points take')
    await site.schedule('backup schedule T --cron @yearly --keep 1s:1s --rate 50MB')
    await site.schedule(`backup schedule T ${SETTINGS}`)
    const kinds = async () => backupFindings(await cluster.n(1).status()).map((one) => one.kind)
    const settings = async () => {
      const { backup, points } = await cluster.n(1).status()
      const { settings } = JSON.parse(await site.run('config --json'))
      assert.ok(settings)
      return [backup?.target, backup?.cron, backup?.bytesPerSecond, points?.count, settings]
    }

    await provoke(site)
    await eventually(
      kind,
      async () => (await kinds()).includes(kind as never) || sleep(300, false),
      2 * DEADLINE_MS,
    )
    const before = await settings()
    const status = site.start('status --json')
    await status.ended()
    const { steps } = JSON.parse(status.stdout).findings.find((one: Finding) => one.kind === kind)
    const paste = async () => {
      // The operator's shell has neither the key nor the S3 keys.
      for (const { command } of steps.filter((one: Finding['steps'][0]) => one.command))
        await site
          .start(
            ['sh', '-c', command.replaceAll(/(^|&& )raft-p2p/g, `$1${site.command.join(' ')}`)],
            { AWS_ACCESS_KEY_ID: '', AWS_SECRET_ACCESS_KEY: '' },
          )
          .ended()
    }
    const made = () =>
      cluster.n(1).running.events.filter(({ event }) => event === 'backup.made').length
    if (fix) await paste()
    await fix?.(site)
    const madeBefore = made()
    await paste()
    if (kind.startsWith('backup')) await eventually('a whole backup', () => made() > madeBefore)

    assert.equal(await settings(), before)
    await eventually('the end of the finding', async () => (await kinds()).length === 0)
    assert.equal([(await site.status()).keep, (await site.ids()).slice(0, 2)], ['1s:400s', [1, 2]])
    await cluster.readAll()
  })

test.run()
