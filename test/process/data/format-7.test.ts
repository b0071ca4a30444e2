// timeout: 300 s
/**
 * The data directory and the backup that 0.7.0 wrote (test/fixtures/v7) open whole. This needs
 * neither git history nor FUSE, and holds at any date. With FUSE, a program runs on the volume too.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { connect } from '../../../client/node.ts'
import { unpackFixture } from '../../fixtures/packed.ts'
import { DOMAIN, FAR_CRON, FILES, PAGE, VOLUME } from '../../fixtures/v7/contents.ts'
import { asCopied, type Listing, listingOf } from '../../fixtures/v7/listing.ts'
import { pointsOf } from '../../fixtures/writing.ts'
import {
  cleanUp,
  eventually,
  ROOT,
  Running,
  runtimeCommand,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { adminStatusOf } from '../../support/process/s3-cluster.ts'
import type { AppNode } from '../functions/workerd/app-cluster.ts'
import { mayMount } from '../volumes/lab.ts'
import { checkBucket, started } from './fixture-node.ts'
import { outputOf } from './versions.ts'

const FIXTURE = join(ROOT, 'test/fixtures/v7')
const expected = JSON.parse(readFileSync(join(FIXTURE, 'expected.json'), 'utf8'))
const { atPoint, atEnd } = expected.volume as Record<'atPoint' | 'atEnd', Listing>

const unpacked = () => unpackFixture(FIXTURE, temporaryDirectory())

test.after.each(cleanUp)

async function checkVolume(app: AppNode, listing: Listing): Promise<void> {
  const copy = join(temporaryDirectory(), 'copy')
  await app.raft('volumes', 'copy', VOLUME, copy)
  assert.equal(asCopied(listingOf(copy)), asCopied(listing))
}

async function checkServed(app: AppNode): Promise<void> {
  await checkBucket(app, FILES, [])
  // The app reads a key outside its prefix, so it needs the grant that the upgrade step names.
  await eventually('its refusal', async () => {
    await app.send('', 'hello')
    return /"own\/key".*user grant fn_hello/.test(app.log)
  })
  await app.raft('user', 'grant', 'fn_hello', '--read', 'own/')
  assert.equal(await app.until('', undefined, 'hello'), ['sesame', 'value'])
  await eventually('the site', async () => `${(await app.asset('site', '')).body}` === PAGE)
  await checkVolume(app, atEnd)
  const user = await connect(await app.node.url(), { token: expected.token })
  try {
    assert.ok(await user.get(`volumes/${VOLUME}/base`))
    assert.is(await user.get('own/key').catch(({ code }) => code), 'unauthorised')
  } finally {
    user.close()
  }
}

test('a data directory serves its keys, users, files, apps and volume, and undoes the volume', async () => {
  const app = await started(unpacked().data)
  await checkServed(app)
  const { clusterId, backup } = await adminStatusOf(app.node)
  assert.equal([clusterId, backup?.cron], [expected.clusterId, FAR_CRON])
  assert.match(await app.raft('domain', 'list'), new RegExp(`${DOMAIN}.*${VOLUME}`))
  // The schedule may have added a point since the start.
  assert.equal((await pointsOf(app.node)).slice(0, 1), expected.points)
  await app.raft('undo', 'volume', VOLUME, '--at', `${expected.points[0].id}`, '--yes')
  await checkVolume(app, atPoint)
})

test('the plain backup restores all of that, and exports the volume', async () => {
  const target = [join(unpacked().backup, 'plain'), '--no-encryption']
  const data = temporaryDirectory()
  assert.match(await outputOf('present', ['backup', 'verify', ...target]), /^OK 1 backup/)
  const out = join(temporaryDirectory(), 'out')
  await outputOf('present', ['export', '--all', out, '--from', ...target])
  assert.equal(asCopied(listingOf(join(out, 'volumes', VOLUME))), asCopied(atEnd))
  await outputOf('present', ['backup', 'restore', ...target, '--data', data])
  await checkServed(await started(data))
})

const withFuse = mayMount() ? test : test.skip

withFuse("a program finds every inode as it was, in the release's folder of `run`", async () => {
  const { data } = unpacked()
  await started(data)
  const folder = join(data, '../run')
  const lister = JSON.stringify(join(FIXTURE, 'listing.ts'))
  const code = `console.log(JSON.stringify(require(${lister}).listingOf(process.argv[1])))`
  const run = ['run', VOLUME, '--volume', folder, '--data', data]
  const running = new Running({
    command: [...runtimeCommand('node'), ...run, '--', process.execPath, '-e', code, folder],
  })
  assert.is((await running.ended(60_000)).code, 0, running.tail())
  assert.equal(JSON.parse(running.stdout), atEnd)
})

test.run()
