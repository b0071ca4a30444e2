/** Which folders a node takes for its chunks by itself, and which need an operator. */
import {
  cpSync,
  mkdirSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { DiskNotes } from '../../../objects/in-node/disk-notes.ts'
import { diskBytesFor, LogReserve } from '../../../objects/in-node/log-reserve.ts'
import { MarkedDisk } from '../../../objects/in-node/marked-disk.ts'
import { cleanUp, temporaryDirectory } from '../../support/process/harness.ts'

test.after(cleanUp)

function diskOf(directory: string, objectsDir: string | null = null): MarkedDisk {
  return new MarkedDisk(
    { directory, objectsDir },
    new DiskNotes(directory),
    new LogReserve(directory, () => ({ bytes: 0, bytesMax: 0, historyBytes: 0 })),
  )
}
const outcomeOf = (call: Promise<unknown>) =>
  call.then(
    () => 'ok',
    ({ message }) => message,
  )
const started = (
  directory: string,
  objectsDir: string | null = null,
  expected: string | null = null,
) => outcomeOf(diskOf(directory, objectsDir).check(expected))

test('a folder that vanishes gets no write, not even before the next check', async () => {
  const data = temporaryDirectory()
  const mount = temporaryDirectory()
  const disk = diskOf(data, join(mount, 'chunks'))
  await disk.check(null)
  rmSync(disk.path, { recursive: true })
  assert.match(await outcomeOf(disk.write('a/b/c', [new Uint8Array(1)])), 'ENOENT')
  assert.match(await started(data, disk.path), 'not mounted')
  assert.equal(readdirSync(mount), [])
})

test('the chunks can be moved, and a forgotten flag is noticed', async () => {
  const data = temporaryDirectory()
  const other = join(temporaryDirectory(), 'chunks')
  await started(data)
  assert.match(await started(data, other), `The chunks were in ${data}/objects.d`)
  renameSync(join(data, 'objects.d'), other)
  assert.is(await started(data, other), 'ok')
  assert.match(await started(data), `The chunks were in ${other}`)
})

test('two nodes never share a folder', async () => {
  const folder = temporaryDirectory()
  const first = diskOf(temporaryDirectory(), folder)
  const second = diskOf(temporaryDirectory(), folder)
  assert.match(
    `${await Promise.all([first, second].map((one) => outcomeOf(one.check(null))))}`,
    'another node',
  )
  await first.accept()
  await second.accept()
  assert.match(await outcomeOf(first.check(null)), 'another node')
  assert.match(await outcomeOf(first.remove('a/b/c')), 'ENOENT')
  assert.is(await outcomeOf(second.check(null)), 'ok')
})

test('a folder without a marker is marked only if the copies of its member are there', async () => {
  const data = temporaryDirectory()
  mkdirSync(join(data, 'objects.d'))
  assert.match(await started(data, null, 'store'), 'not mounted')
  mkdirSync(join(data, 'objects.d/store'))
  assert.is(await started(data, null, 'store'), 'ok')
})

test('a plain objects.d may be copied or deleted, but a dangling link is a missing disk', async () => {
  const data = temporaryDirectory()
  const restored = temporaryDirectory()
  const folder = join(data, 'objects.d')
  await started(data)
  cpSync(folder, join(restored, 'objects.d'), { recursive: true })
  rmSync(folder, { recursive: true })
  assert.equal([await started(restored), await started(data)], ['ok', 'ok'])
  rmSync(folder, { recursive: true })
  symlinkSync(join(restored, 'absent'), folder)
  assert.match(await started(data), 'not mounted')
})

test('the reserve covers the 1.7 GiB that a state of 256 MiB has been seen to need', () => {
  assert.equal(
    [0, 256, 1024].map((mib) => diskBytesFor(mib * 2 ** 20, 2 ** 24) / 2 ** 20),
    [176, 1968, 4272],
  )
})

test("the first pack brings a ballast, which leaves an operator's own alone", async () => {
  const mount = temporaryDirectory()
  const disk = diskOf(temporaryDirectory(), mount)
  writeFileSync(join(mount, 'ballast'), 'own')
  await disk.check(null)
  await disk.write('store/packs/a', [Uint8Array.of(1)])
  const sizes = ['ballast', 'raft-p2p-ballast'].map((name) => statSync(join(mount, name)).size)
  assert.equal(sizes, [3, 512 * 1024])
})

test.run()
