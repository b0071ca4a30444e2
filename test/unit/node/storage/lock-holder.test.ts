/**
 * Tests a lock whose socket refuses connections: its holder may be alive, or its process id may
 * have been reused.
 */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import fs from 'node:fs'
import { createServer } from 'node:net'
import { uptime } from 'node:os'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { acquireLock, isLocked } from '../../../../directory/lock.ts'
import { nodeDisk } from '../../../../directory/node-disk.ts'
import { eventually } from '../../../support/process/harness.ts'
import { temporaryDirectory } from '../../../support/storage/storage.ts'

/** As on macOS, the kernel lists no sockets. */
const disk: typeof nodeDisk = {
  ...nodeDisk,
  read: (path) => (path.startsWith('/proc/') ? null : nodeDisk.read(path)),
}

/** A directory with a socket that nobody listens on. */
async function refusingLock(name: string, madeMs = Date.now()): Promise<string> {
  const directory = temporaryDirectory()
  fs.mkdirSync(`${directory}/lock`)
  const server = createServer().listen(`${directory}/bound`)
  await once(server, 'listening')
  fs.utimesSync(`${directory}/bound`, new Date(madeMs), new Date(madeMs))
  fs.renameSync(`${directory}/bound`, `${directory}/lock/${name}`)
  await once(server.close(), 'close')
  return directory
}

async function isHeld(pid: number | undefined, madeMs?: number): Promise<boolean> {
  return isLocked(disk, await refusingLock(`${pid}-0a.sock`, madeMs))
}

const hasPs = fs.existsSync('/bin/ps')
if (!hasPs) console.log('SKIP ps is not installed here')
const withPs = hasPs ? test : test.skip

withPs('it is held while its process lives, and not by a later process with that id', async () => {
  const child = spawn('sleep', ['60'])
  try {
    assert.is(await isHeld(child.pid), true)
    assert.is(await isHeld(child.pid, Date.now() - 30_000), false, 'the id is used again')
    assert.is(await isHeld(1, Date.now() - uptime() * 1000 - 30_000), false, 'after a reboot')
    assert.is(await isHeld(process.pid, performance.timeOrigin - 100), false, 'its own id')
  } finally {
    child.kill('SIGKILL')
    await once(child, 'exit')
  }
  assert.is(await isHeld(child.pid), false)
})

withPs('a killed process that nobody has waited for holds nothing', async () => {
  const parent = spawn('sh', ['-c', 'sleep 60 & echo $!; exec sleep 60'])
  try {
    const pid = Number(String(await once(parent.stdout, 'data')))
    const directory = await refusingLock(`${pid}-0a.sock`)
    process.kill(pid, 'SIGKILL')
    await eventually('the lock is free', async () => !(await isLocked(disk, directory)))
  } finally {
    parent.kill('SIGKILL')
  }
})

test('other entries beside a dead socket do not keep the lock from being taken', async () => {
  const name = `${spawnSync('true').pid}-0a`
  const directory = await refusingLock(`${name}.sock`)
  fs.mkdirSync(`${directory}/lock/${name}.held`)
  const lock = await acquireLock(disk, directory)
  assert.equal(fs.readdirSync(`${directory}/lock`), [`${lock.name}.sock`])
  await lock.release()
})

if (process.platform === 'linux') {
  test("the copy of a running node's directory is free", async () => {
    const original = temporaryDirectory()
    const held = await acquireLock(nodeDisk, original)
    const [name = ''] = fs.readdirSync(`${original}/lock`)
    assert.is(await isLocked(nodeDisk, await refusingLock(name)), false)
    await held.release()
  })
}

test.run()
