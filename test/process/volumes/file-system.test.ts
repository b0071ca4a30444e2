// timeout: 300 s
// long
/** A volume behaves like a plain folder, and its replica is equal to it. */

import { existsSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Contents } from '../../../volumes/copy/contents.ts'
import { holding } from '../../../volumes/handover.ts'
import { writeBase } from '../../../volumes/log/base-writer.ts'
import { LogReader } from '../../../volumes/log/log-reader.ts'
import { restore } from '../../../volumes/log/restore.ts'
import { type BaseRecord, Outdated, VolumeStore } from '../../../volumes/store.ts'
import { cleanUp, eventually, temporaryDirectory } from '../../support/process/harness.ts'
import { asAdmin } from '../../support/process/s3-cluster.ts'
import { SEED } from '../../support/seed.ts'
import { type Machine, mayMount, primaryOf, started } from './lab.ts'
import { callAt, treeOf } from './random-calls.ts'

const mounted = mayMount() ? test : test.skip
test.after.each(cleanUp)

const pair = (flags?: string[]) => started(2, flags)

mounted(
  'random calls give the results and the tree of a plain folder, also after takeovers',
  async () => {
    const machines = await pair()
    const plain = temporaryDirectory()
    for (let from = 0; from < 4000; from += 1000) {
      const primary = await primaryOf(machines)
      const other = machines.find((one) => one !== primary) as Machine
      const results = await other.ask(`/calls?seed=${SEED}&from=${from}&count=1000`)
      for (const [at, result] of results.entries())
        assert.is(result, callAt(plain, SEED, from + at), `step ${from + at}`)
      const exact = await primary.ask('/tree?exact')
      assert.equal(await primary.run.stop(), { code: 0, signal: null }, primary.run.tail())
      assert.equal(await other.ask('/tree'), treeOf(plain))
      assert.equal(await other.ask('/tree?exact'), exact)
      primary.start()
    }
    const base = await asAdmin(machines[0].node, (admin) => admin.get('volumes/notes/base'))
    assert.ok(JSON.parse(`${base}`).sequence > 0, 'the log was never cut')
  },
)

mounted(
  'locks, shared mappings, dates, pipes and sockets work, and the rest has its errno',
  async () => {
    const [first, second] = await pair()
    const script = `
import errno, fcntl, mmap, os, socket, subprocess
f = open('mapped', 'w+b'); f.truncate(8192)
m = mmap.mmap(f.fileno(), 8192); m[5000:5005] = b'hello'; m.flush()
fcntl.flock(f, fcntl.LOCK_EX); fcntl.lockf(f, fcntl.LOCK_EX)
for call in ['flock', 'lockf']:
  line = "import fcntl; fcntl.%s(open('mapped', 'r+'), fcntl.LOCK_EX | fcntl.LOCK_NB)" % call
  print(call, b'BlockingIOError' in subprocess.run(['python3', '-c', line], capture_output=True).stderr)
s = socket.socket(socket.AF_UNIX); s.bind('socket'); s.listen(); socket.socket(socket.AF_UNIX).connect('socket')
os.mkfifo('pipe'); os.utime('pipe', ns=(5, -1500000000))
open('sparse', 'w').truncate(2 ** 40)
for call in [lambda: os.setxattr('mapped', 'user.a', b'b'), lambda: os.mknod('null', 0o20666, 259)]:
  try: call()
  except OSError as error: print(errno.errorcode[error.errno])`
    assert.match(await first.python(script), /^flock True\nlockf True\nENOTSUP\nEPERM\n$/)
    await first.run.kill()
    const seen = await second.sh(
      'ls; tr -d "\\0" < mapped; stat -c " %F %.3Y" pipe; stat -c %s sparse',
    )
    assert.is(seen, `mapped\npipe\nsparse\nhello fifo -1.500\n${2 ** 40}\n`)
  },
)

mounted('local files stay out of the log, and cannot get a replicated name', async () => {
  const [first, second] = await pair(['--local', 'cache/', '--local', '*.log'])
  await first.sh('mkdir cache; echo 1 > cache/a; echo 2 > cache/b; echo 3 > app.log; echo 4 > kept')
  const revision = () =>
    asAdmin(first.node, async (admin) => (await admin.getItem('volumes/notes/step'))?.revision)
  const before = await revision()
  assert.is(await first.sh('echo more >> app.log; touch cache/c; cat kept'), '4\n')
  assert.is(await revision(), before)
  assert.match(await first.sh('ln cache/a linked'), 'cross-device')
  await first.says('the name linked, which --local does not cover')
  await first.sh('mv cache/b moved')
  await first.run.kill()
  assert.is(await second.sh('find . | sort; cat moved'), '.\n./cache\n./kept\n./moved\n2\n')
})

mounted('a damaged copy is fetched again, at a start and after a takeover', async () => {
  const [first, second] = await pair()
  // The second file is rewritten until both are in a base.
  await first.sh('seq 100000 > a; for n in 1 2 3 4 5 6; do head -c 1000000 /dev/urandom > b; done')
  const contentsOf = ({ folder }: Machine) => {
    const contents = join(folder, 'raft-p2p-volume/contents')
    return readdirSync(contents).map((name) => join(contents, name))
  }
  await first.sh('echo last > c')
  await eventually('the replica', () => contentsOf(second).length === 3)
  for (const path of contentsOf(second)) writeFileSync(path, 'bad', { flag: 'r+' })
  const tree = await first.ask('/tree')
  await first.run.stop()
  assert.is(await second.ask('/tree').catch(() => 'no answer'), 'no answer')
  await second.says('the local copy cannot be used')
  assert.equal(await second.ask('/tree'), tree)
  await second.run.stop()
  for (const path of contentsOf(first)) writeFileSync(path, 'damage', { flag: 'r+' })
  assert.ok(existsSync(`${contentsOf(first)[0]}`))
  first.start()
  await first.says('is the primary')
  assert.equal(await first.ask('/tree'), tree)
})

mounted("damage on the primary's disk does not replace the cluster's copy", async () => {
  const [first, second] = await pair()
  await second.run.stop()
  const rewrite = () => first.sh('head -c 1000000 /dev/urandom > large').catch(() => {})
  const baseNumber = async () =>
    JSON.parse(`${await asAdmin(first.node, (admin) => admin.get('volumes/notes/base'))}`).sequence
  await first.sh('echo intact > small')
  while ((await baseNumber()) === 0) await rewrite()
  // The file has the first inode after the root, and shares its pack with the large one.
  writeFileSync(join(first.folder, 'raft-p2p-volume/contents/2'), 'broken', { flag: 'r+' })
  for (const before = await baseNumber(); (await baseNumber()) === before;) await rewrite()
  await first.run.stop()
  second.start()
  await second.says('is the primary')
  assert.is(await second.sh('cat small'), 'intact\n')
})

mounted('damage beside newly written bytes is neither read nor stored', async () => {
  const [first, second] = await pair()
  await second.run.stop()
  await first.sh('echo intact > small')
  writeFileSync(join(first.folder, 'raft-p2p-volume/contents/2'), 'broken', { flag: 'r+' })
  assert.is(await first.sh('echo more >> small').catch(() => 'no answer'), 'no answer')
  await first.says('the disk or another program has changed')
  assert.is(await first.sh('echo more >> small; cat small'), 'intact\nmore\n')
})

mounted('a copy that has missed a whole log does not count as current', async () => {
  const [first, second] = await pair()
  await first.sh('echo new > value')
  await first.run.stop()
  await second.says('is the primary')
  await second.run.stop()
  await asAdmin(first.node, async (admin) => {
    const { signal } = new AbortController()
    const store = new VolumeStore(admin, 'notes')
    const parts = { store, contents: new Contents(temporaryDirectory()), signal }
    const base = (await store.base(signal)) as BaseRecord
    const old = await restore(parts, base)
    const copy = await restore({ ...parts, contents: new Contents(temporaryDirectory()) }, base)
    await new LogReader(store, copy, signal).catchUp((request) => request())
    const log = { cut: () => copy.sequence, stored: async () => {} }
    await holding(store, String, (term) => writeBase({ term, copy, log }, base))
    const failure = await new LogReader(store, old, signal)
      .catchUp((one) => one())
      .catch((why) => why)
    assert.instance(failure, Outdated)
  })
})

mounted('an idle program adds no entry to the log', async () => {
  const [first] = await pair()
  await first.sh('echo once > value')
  const index = async () => (await first.node.status()).commitIndex
  await eventually('ten quiet seconds', async () => {
    const before = await index()
    await sleep(10_000)
    return (await index()) === before
  })
})

mounted('the bucket shrinks after large files are deleted', async () => {
  const [first] = await pair()
  await first.sh('head -c 12000000 /dev/urandom > large')
  const isInBase = async () =>
    JSON.parse(`${await asAdmin(first.node, (admin) => admin.get('volumes/notes/base'))}`)
      .sizeBytes > 12e6
  while (!(await isInBase())) await first.sh('head -c 2000000 /dev/urandom > other')
  await first.sh('rm large other')
  await eventually(
    'the space',
    async () => Number((await first.node.status()).objects?.bytes) < 100_000,
  )
})

mounted('rewriting one file keeps the keys and the bucket bounded', async () => {
  const [first, second] = await pair()
  for (let round = 0; round < 30; round++)
    await first.sh('head -c 2000000 /dev/urandom | dd of=database conv=notrunc bs=64k status=none')
  const small = `for n in $(seq 10); do echo $n >> small; done`
  for (let round = 0; round < 700; round++) await first.sh(small)
  const { bytes, keys } = await asAdmin(first.node, async (admin) => {
    let bytes = 0
    for await (const { size } of admin.files.list('vol-notes')) bytes += size
    return { bytes, keys: (await admin.list('volumes/notes/log/')).items.length }
  })
  assert.ok(bytes < 3 * 2_000_000 + 2 ** 21, `${bytes} bytes`)
  assert.ok(keys < 520, `${keys} keys`)
  const tree = await first.ask('/tree')
  await Promise.all([second.run.stop(), first.run.stop()])
  rmSync(second.folder, { recursive: true })
  second.start()
  await second.says('is the primary')
  assert.equal(await second.ask('/tree'), tree)
})

test.run()
