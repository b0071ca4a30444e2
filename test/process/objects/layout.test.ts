// timeout: 600 s
// long
/** Zones, capacities and draining, as an operator sets them. */
import { basename, join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { ranked } from '../../../objects/chunks/ranking.ts'
import { canMount, DiskCluster, removeAll, smallDisk } from '../../support/process/disk-cluster.ts'
import {
  agreed,
  eventually,
  type NodeProcess,
  raft,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { chunkFilesOf, endpointOf, raw } from '../../support/process/s3-cluster.ts'
import { onTerminal } from '../cli/terminal.ts'

test.after.each(removeAll)
const namesOn = (node: NodeProcess) => chunkFilesOf(node).map((path) => basename(path))
const filesOf = ({ nodes }: DiskCluster) => nodes.flatMap(chunkFilesOf).sort()

test('a drain never lowers the copies; leave offers it, and warns a script', async () => {
  const cluster = await DiskCluster.of([{}, {}, {}, {}, {}])
  await cluster.putMany(40)
  await cluster.settled()
  let fewest = 3
  let isOver = false
  const watching = cluster.until(({ fewestCopies }) => {
    fewest = Math.min(fewest, fewestCopies)
    return isOver
  })
  assert.match(await cluster.run('members remove n5 --dry-run'), 'layout drain')
  assert.match(
    await cluster.run('layout drain n5'),
    /This copies \d+ KiB.*No chunks are left on n5.*draining: /s,
  )
  assert.match(await cluster.run('layout'), /n5 .* drained/)
  assert.not.match(await cluster.run('leave', { node: cluster.n(5) }), 'warning')
  const terminal = await onTerminal(
    ['leave', '--data', `${cluster.n(4).options.data}`],
    'yes',
    'yes',
    'first? [Y/n]',
  )
  assert.match(terminal.stdout, 'has left')
  isOver = true
  await watching
  assert.equal(
    [fewest, ...cluster.nodes.slice(0, 3).map((node) => namesOn(node).length)],
    [3, 40, 40, 40],
  )
  await agreed(cluster.nodes.slice(0, 3))
  assert.match(
    await cluster.run('leave --drain', { node: cluster.n(3), code: 1 }),
    'needs 3 other members',
  )
  assert.match(
    await cluster.run('leave', { node: cluster.n(3) }),
    /warning: .*781 KiB of chunks, which have one copy fewer/,
  )
  await cluster.readAll()
})

test('votes and copies spread over zones, and a bucket can require a second one', async () => {
  const cluster = await DiskCluster.of(
    [1, 2, 3].map(() => ({ args: ['--zone', 'Home', '--max-voters', '3'] })),
  )
  await cluster.putMany(20)
  await cluster.shows(/zone home .*the quorum does not survive; data is lost, as 391 KiB wait/)
  await cluster.add({ args: ['--zone', 'parents'] })
  await cluster.add({ args: ['--zone', 'relay', '--capacity', '0'] })
  await cluster.until(
    (_, { zones }) => zones?.filter((one) => one.dataSurvives && one.quorumSurvives).length === 3,
  )
  await cluster.shows(/zone home [^:]*: if it is lost, the quorum survives; the data survives/)
  await cluster.until(({ disks }) => disks.every((one) => one.capacityBytes !== undefined))
  // Each chunk needs a copy outside the home, where only n4 has a disk.
  assert.match(
    await cluster.run('layout set n4 --capacity 30MiB --dry-run'),
    /usable capacity.* to 30 MiB/,
  )
  await cluster.run('bucket set bucket --zones 2')
  await cluster.putMany(5)
  assert.equal(
    [4, 5].map((at) => namesOn(cluster.n(at)).length),
    [25, 0],
  )
  await cluster.n(4).kill()
  const request = { method: 'PUT', path: '/bucket/refused', body: Buffer.alloc(20_000) }
  await eventually('a refusal', async () => {
    const { status, body } = await raw(await endpointOf(cluster.n(1)), cluster.credentials, request)
    assert.is(status, 503)
    return `${body}`.includes('requires a copy in a second zone')
  })
  await cluster.shows(/CRITICAL uploads-blocked/)
  await cluster.run('bucket set bucket --zones 1')
  await cluster.putMany(1)
})

test('a capacity is a limit, and a command overrules its flag', async () => {
  const cluster = await DiskCluster.of([{ args: ['--capacity', '8MiB'] }])
  assert.is(await cluster.put('large', 9 * 2 ** 20), 507)
  assert.match(
    await cluster.run('layout set n1 --capacity 20MiB'),
    'The usable capacity, with all copies, goes from 8.0 MiB to 20 MiB.',
  )
  // A member reports the size of its disk a moment after its start.
  await eventually('the disk as a limit too', async () => {
    const beyond = await cluster.run('layout set n1 --capacity 900TB --dry-run --json')
    return JSON.parse(beyond).usableBytes[1] < 9e14
  })
  await cluster.n(1).stop()
  cluster.n(1).restart()
  assert.match(
    `${(await cluster.n(1).running.waitForEvent('config.overruled')).text}`,
    'layout set 1 --capacity',
  )
  assert.is(await cluster.put('large', 9 * 2 ** 20), 200)
  await cluster.shows(/room 11 MiB for files/)
  assert.match(await cluster.run('layout set n1 --capacity 0', { code: 1 }), 'at least one member')
  assert.match(await cluster.run('layout set n9 --zone a', { code: 3 }), 'there is no member n9')
  for (const line of [
    'set n1',
    'set --zone a',
    'set n1 --capacity 500',
    'set n1 --zone a/b',
    'drain n1 --zone a',
    'move',
  ])
    assert.is((await raft(['layout', ...line.split(' ')])).code, 2, line)
})

const withMounts = canMount() ? test : test.skip
withMounts('a change moves what it has announced', async () => {
  const cluster = await DiskCluster.of(
    [900e6, 900e6, 100e6, 100e6].map((bytes) => {
      const data = temporaryDirectory()
      smallDisk(bytes, join(data, 'objects.d'))
      return { data, args: ['--capacity', '80MB'] }
    }),
  )
  await cluster.putMany(40)
  const ids = (await agreed(cluster.nodes)).map(({ memberId }) => Number(memberId))
  await cluster.settled()
  await eventually(
    'files on exactly their targets',
    () =>
      filesOf(cluster).length === 120 &&
      cluster.nodes.every((node, at) =>
        namesOn(node).every((name) => ranked(name, ids)[3] !== ids[at]),
      ),
  )
  const before = filesOf(cluster)
  assert.match(await cluster.run('layout undrain n1 --dry-run'), 'This moves no data')
  assert.equal(filesOf(cluster), before)
  const { movingBytes } = JSON.parse(await cluster.run('layout set n1 n2 --capacity disk --json'))
  await eventually('all chunks on the large disks', () =>
    [1, 2].every((at) => namesOn(cluster.n(at)).length === 40),
  )
  await cluster.settled()
  assert.is(20_000 * filesOf(cluster).filter((path) => !before.includes(path)).length, movingBytes)
  await cluster.readAll()
})

test.run()
