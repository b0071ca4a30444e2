/**
 * `npm run soak:files [-- MEGABYTES]`: the trial of the file store with 1 GB, and then a full disk,
 * chunks that nobody may read, and files that are replaced while they are read. It needs the right
 * to mount a tmpfs.
 */
import { strict as assert } from 'node:assert'
import { randomBytes } from 'node:crypto'
import { appendFileSync, chmodSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { cleanUp, eventually, raft, temporaryDirectory } from '../../support/process/harness.ts'
import { mountDisk } from '../../support/process/mount-disk.ts'
import { hashOf, type StoreMachine } from './file-store.ts'
import { Files, runTrial, type Trial } from './files-trial.ts'

/** More than the buffers between a store and a reader that has paused. */
const READ_BYTES = 32e6
const LOG_BYTES = 200e6

const share = Number(process.argv[2] ?? 1000) / 1000
assert.ok(share >= 0.02, 'the size is in megabytes, from 20')
const secondsOf = (full: number): string =>
  `${Math.ceil(full * Math.min(1, Math.max(0.15, share)))}`
const trial: Trial = {
  place: temporaryDirectory(),
  bytes: 1e9 * share,
  chunkBytes: Math.ceil(4 * 1024 * 1024 * Math.min(1, share)),
  flags: ['--away', secondsOf(30), '--keep', secondsOf(60)],
  deadlineMs: 600_000,
  log: (line) => console.log(`${process.uptime().toFixed(0)} s: ${line}`),
}
const files = new Files(trial)

function untilGone(ids: readonly string[], machines: readonly StoreMachine[]): Promise<unknown> {
  const isGone = () => !machines.some(({ chunks }) => chunks.some((id) => ids.includes(id)))
  return eventually('the chunks of removed files to go', isGone, trial.deadlineMs)
}

async function fillDisk(machines: readonly StoreMachine[]): Promise<void> {
  const [full, ...others] = machines as [StoreMachine, StoreMachine, ...StoreMachine[]]
  const [other] = others
  // A machine with a full disk does not count for the quorum, and neither do the two that were
  // killed.
  for (const name of ['n4', 'n5']) {
    let said = ''
    const isRemoved = async (): Promise<boolean> => {
      const { code, stderr } = await raft(['members', 'remove', name, '--data', other.data])
      said = stderr
      return code === 0
    }
    await eventually(() => `the removal of ${name}: ${said}`, isRemoved)
  }
  const old = [...files.hashes.keys()].slice(0, 8)
  const filler = join(full.data, 'filler')
  const zeros = Buffer.alloc(1 << 22)
  assert.throws(() => {
    for (;;) appendFileSync(filler, zeros)
  }, /ENOSPC/)
  for (const [at, machine] of others.entries()) {
    await files.put(machine, `full/${at}`, randomBytes(4 * trial.chunkBytes))
  }
  await files.check(others)
  const removed: string[] = []
  for (const name of old) removed.push(...(await files.remove(other, name)))
  await untilGone(removed, machines)
  assert.match(full.running.stderr, /a chunk cannot be written: ENOSPC/)
  trial.log('a full disk has freed the chunks of removed files')
  rmSync(filler)
  await files.settle(machines)
}

/** On all machines at once: no copy is left to repair from. */
async function forbidReading(machines: readonly StoreMachine[]): Promise<void> {
  const paths = machines.flatMap(({ chunks, chunkFolder }) =>
    chunks.map((id) => join(chunkFolder, id)),
  )
  for (const path of paths) chmodSync(path, 0)
  const names = [...files.hashes].flatMap(([name, hash]) => (hash === hashOf('') ? [] : [name]))
  for (const machine of machines) {
    const answers = await Promise.all(names.map((name) => machine.ask('GET', `/${name}`)))
    assert.deepEqual(new Set(answers.map(({ status }) => status)), new Set([503]))
    assert.match(machine.running.stderr, /a chunk cannot be read/)
  }
  for (const path of paths) chmodSync(path, 0o644)
  trial.log(`${paths.length} unreadable copies were kept`)
  await files.check(machines)
}

async function replaceWhileRead(machines: readonly StoreMachine[]): Promise<void> {
  const [writer] = machines as [StoreMachine]
  const readers = []
  for (const [at, machine] of machines.entries()) {
    const name = `read/${at}`
    const body = randomBytes(READ_BYTES)
    await files.put(writer, name, body)
    const response = await machine.open('GET', `/${name}`)
    readers.push({ response, hash: hashOf(body) })
    await files.put(writer, name, randomBytes(1000))
  }
  // When the chunks of this file have gone, those of the replaced files were due too.
  await files.put(writer, 'marker', randomBytes(8 * trial.chunkBytes))
  await untilGone(await files.remove(writer, 'marker'), machines)
  for (const { response, hash } of readers) assert.equal(hashOf(await buffer(response)), hash)
  trial.log(`${readers.length} readers of replaced files have finished`)
}

process.env.RAFT_P2P_DHT = 'private'
const diskBytes = Math.ceil(1.3 * trial.bytes) + 4 * READ_BYTES + LOG_BYTES
const unmount = mountDisk(join(trial.place, 'n1'), diskBytes)
process.once('exit', () => unmount?.())
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))
try {
  assert.ok(unmount, 'the soak mounts a small disk: run it as root')
  const machines = await runTrial(trial, files)
  await fillDisk(machines)
  await forbidReading(machines)
  await replaceWhileRead(machines)
  await files.settle(machines)
  await files.check(machines)
} finally {
  unmount?.()
  await cleanUp()
}
