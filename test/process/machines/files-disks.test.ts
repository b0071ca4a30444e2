// timeout: 300 s
// long
/** The file store keeps its files through trouble with disks, slow readers and `rejoin`. */
import { randomBytes } from 'node:crypto'
import { appendFileSync, chmodSync, readdirSync, statfsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { patience } from '../../support/patience.ts'
import { canMount } from '../../support/process/disk-cluster.ts'
import { cleanUp, eventually, raft, temporaryDirectory } from '../../support/process/harness.ts'
import { mountDisk } from '../../support/process/mount-disk.ts'
import { hashOf, STORE_FOLDER, StoreMachine } from './file-store.ts'

const MB = 1_000_000
const flags = ['--chunk', `${MB}`, '--keep', `${2 * patience()}`]

const disks = suite('the disks of a file store')
const onDisk = canMount() ? disks : disks.skip
let store: StoreMachine
let unmount: (() => void) | null = null
disks.before(() => {
  store = new StoreMachine({ place: temporaryDirectory(), name: 'n1', expect: 1, flags })
})
disks.after(async () => {
  unmount?.()
  await cleanUp()
})

disks('a chunk that cannot be read for a while is kept', async () => {
  await store.put('text', 'precious')
  const path = join(store.chunkFolder, hashOf('precious'))
  chmodSync(path, 0)
  const answer = await store.ask('GET', '/text').catch(() => null)
  assert.equal(store.chunks, [hashOf('precious')])
  assert.is(answer?.status, 503)
  assert.match(store.running.stderr, 'a chunk cannot be read: EACCES')
  chmodSync(path, 0o644)
  assert.is(`${await store.get('text')}`, 'precious')
})

disks('an upload does not rely on a copy that has rotted', async () => {
  await store.put('rots', 'fresh')
  writeFileSync(join(store.chunkFolder, hashOf('fresh')), 'mould')
  await store.put('again', 'fresh')
  assert.is(`${(await store.ask('GET', '/again')).body}`, 'fresh')
})

disks('a reader finishes a file that is replaced, and then its chunks go', async () => {
  // More than the sockets hold.
  const body = randomBytes(24 * MB)
  await store.put('film', body)
  const response = await store.open('GET', '/film')
  await store.put('film', 'another')
  await store.put('marker', 'marker')
  await store.remove('marker')
  await eventually('later garbage to go', () => !store.chunks.includes(hashOf('marker')))
  assert.is(hashOf(await buffer(response)), hashOf(body))
  await eventually('its chunks to go', () => !store.chunks.includes(hashOf(body.subarray(-MB))))
})

disks('recover keeps the chunks; rejoin archives them, and a restore finds them', async () => {
  const { data } = store
  const machine = ['--data', data, '--machine', join(STORE_FOLDER, 'catalog.js')]
  const backup = join(temporaryDirectory(), 'backup')
  const run = async (args: string[]): Promise<string> => {
    const { code, stdout, stderr } = await raft(args)
    assert.is(code, 0, stderr)
    return stdout
  }
  await store.put('text', 'precious')
  await run(['snapshot', 'save', backup, '--data', data])
  const { clusterId } = JSON.parse(await run(['status', '--json', '--data', data]))
  await store.running.stop()
  const chunks = store.chunks
  await run(['rejoin', '--data', data])
  assert.equal(readdirSync(join(data, 'archive-1/chunks')), chunks)

  await run(['snapshot', 'restore', backup, ...machine])
  store = new StoreMachine(store.options)
  assert.is(`${await store.get('text')}`, 'precious')
  await eventually('a copy outside the archive', () => store.chunks.includes(hashOf('precious')))
  const restored = JSON.parse(await run(['status', '--json', '--data', data])).clusterId
  assert.is.not(restored, clusterId)
  await store.running.stop()
  await run(['recover', ...machine, '--confirm', restored.slice(0, 8)])
  assert.ok(store.chunks.includes(hashOf('precious')))
  assert.equal(readdirSync(join(data, 'archive-1/chunks')), chunks)
})

onDisk('a full disk gets its room back when files are removed', async () => {
  const place = temporaryDirectory()
  unmount = mountDisk(join(place, 'n1'), 64 * MB)
  const [full, other] = ['n1', 'n2', 'n3'].map(
    (name) => new StoreMachine({ place, name, expect: 3, flags }),
  ) as [StoreMachine, StoreMachine]
  const freeBytes = (): number => statfsSync(full.data).bavail * statfsSync(full.data).bsize
  await full.url()
  await other.put('old', randomBytes(10 * MB))
  await eventually('the third copies', () => full.chunks.length === 10)
  assert.throws(() => {
    for (;;) appendFileSync(join(full.data, 'filler'), Buffer.alloc(MB))
  }, /ENOSPC/)
  const body = randomBytes(2 * MB)
  await other.put('new', body)
  await other.remove('old')
  const wanted = [hashOf(body.subarray(0, MB)), hashOf(body.subarray(MB))].sort()
  await eventually(
    () => `only the new chunks, not ${full.chunks}`,
    () => `${full.chunks.sort()}` === `${wanted}`,
  )
  assert.ok(freeBytes() > 7 * MB)

  // Chunks leave room for the log.
  await other.put('large', randomBytes(12 * MB))
  assert.ok(freeBytes() > 2 * MB, `${freeBytes()}`)
})

disks.run()
