// timeout: 300 s
// long
/** What a volume sends and fetches, and what it does to a small disk. */

import { statfsSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp, eventually } from '../../support/process/harness.ts'
import { mountDisk } from '../../support/process/mount-disk.ts'
import { asAdmin } from '../../support/process/s3-cluster.ts'
import { hasFindings, type Machine, machinesOf, mayMount, ok, tokenForRun } from './lab.ts'
import { meterOf, rewriting } from './meter.ts'

const mounted = mayMount() ? test : test.skip
const asRoot = process.getuid?.() === 0 ? mounted : test.skip
const disks: (() => void)[] = []
test.after.each(() => {
  for (const remove of disks.splice(0)) remove()
  return cleanUp()
})

const baseOf = ({ node }: Machine) =>
  asAdmin(node, async (admin) => JSON.parse(`${await admin.get('volumes/notes/base')}`))

mounted('new bytes cross the line once, and a clean stop needs no fetch', async () => {
  const [first, second, third] = (await machinesOf(3, 1)) as [Machine, Machine, Machine]
  const token = await tokenForRun(first)
  const [primary, replica] = await Promise.all([meterOf(first, token), meterOf(second, token)])
  await primary.join()
  await replica.join()
  const written = await primary.during(async () => {
    await first.sh('dd if=/dev/urandom of=large bs=4k count=20480')
    await first.python(rewriting('large', 3))
  })
  assert.ok((await baseOf(first)).sequence > 20, 'the rewritten pages have caused a base')
  assert.ok(
    written.sent < 80 + 3 * 3,
    `80 MiB were written and 3 rewritten, and ${written.sent} sent`,
  )

  // The replica misses batches that continue a stream.
  await first.sh('head -c 8000000 /dev/urandom > newer; echo one >> lines')
  await replica.during(async () => {}, 500)
  await second.run.stop()
  await first.sh('echo two >> lines')
  const again = await replica.during(replica.join, 500)
  assert.ok(again.fetched < 0.1, `the replica fetched ${again.fetched} MiB`)
  const tree = await first.ask('/tree')
  await first.run.stop()
  await second.says('is the primary')
  assert.equal(await second.ask('/tree'), tree)
  const back = await primary.during(primary.join, 500)
  assert.ok(back.fetched < 0.1, `the former primary fetched ${back.fetched} MiB`)

  // A base of a resumed copy has the changes from before its stop too.
  await second.run.stop()
  await first.says('is the primary')
  const { sequence } = await baseOf(first)
  await first.python(rewriting('newer', 1))
  await first.sh('head -c 20M /dev/urandom > passing; rm passing')
  await eventually('a new base', async () => (await baseOf(first)).sequence > sequence, 30_000)
  const last = await first.ask('/tree')
  await first.run.stop()
  await third.join()
  assert.equal(await third.ask('/tree'), last)
})

/** The second machine is a replica whose folder is a disk of this size. */
async function besideSmallDisk(bytes: number): Promise<[Machine, Machine]> {
  const [first, second] = (await machinesOf(2, 1)) as [Machine, Machine]
  await first.join()
  const remove = mountDisk(second.folder, bytes)
  assert.ok(remove)
  disks.push(remove)
  await second.join()
  return [first, second]
}

asRoot('a replica stands back while the volume does not fit on its disk', async () => {
  const [first, second] = await besideSmallDisk(100 * 2 ** 20)
  await first.sh('head -c 130000000 /dev/urandom > large')
  await second.says('lacks space for the volume')
  await hasFindings(first, 'volume-no-room')
  assert.match(await ok(first, 'volumes'), 'no replica')
  assert.not.match(second.run.stderr, 'ENOSPC')
  await first.sh('rm large; echo kept > small')
  const isBack = () => /lacks space[\s\S]*is a replica/.test(second.run.stderr)
  await eventually(() => second.run.tail(), isBack, 60_000)
  await hasFindings(first, '')
  await first.run.stop()
  await second.says('is the primary')
  assert.is(await second.sh('ls; cat small'), 'small\nkept\n')
})

asRoot('batches that are small enough for keys leave the reserve free too', async () => {
  const [first, second] = await besideSmallDisk(40e6)
  await first.sh(
    'for n in $(seq 200); do yes $n | head -c 250000 >> text; sync text; done',
    120_000,
  )
  await second.says('lacks space for the volume')
  const { bavail, bsize } = statfsSync(second.folder)
  assert.ok(bavail * bsize > 500_000, `${bavail * bsize} bytes are free`)
})

asRoot('a replica takes over although the volume does not fit beside its old copy', async () => {
  const [first, second] = await besideSmallDisk(50e6)
  await first.sh('head -c 30000000 /dev/urandom > old')
  await ok(first, 'volumes move notes')
  await second.says('is the primary')
  await second.run.stop()
  const { sequence } = await baseOf(first)
  await first.sh('rm old; head -c 30000000 /dev/urandom > new')
  await eventually('a new base', async () => (await baseOf(first)).sequence > sequence, 30_000)
  const tree = await first.ask('/tree')
  await first.run.kill()
  await eventually('the end of the term', () =>
    asAdmin(first.node, async (admin) => (await admin.get('volumes/notes/primary')) === null),
  )
  await second.join()
  assert.equal(await second.ask('/tree'), tree)
})

test.run()
