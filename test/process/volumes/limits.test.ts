// timeout: 300 s
// long
/** `run` on a full disk, in a full cluster, and under an ordinary account. */
import { chmodSync, cpSync, mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp, ROOT, Running, raft, temporaryDirectory } from '../../support/process/harness.ts'
import { asAdmin } from '../../support/process/s3-cluster.ts'
import { failOver, type Machine, machinesOf, mayMount, tokenForRun } from './lab.ts'

const mounted = mayMount() ? test : test.skip
const asRoot = process.getuid?.() === 0 ? mounted : test.skip
test.after.each(cleanUp)

const two = async () => (await machinesOf(2, 1)) as [Machine, Machine]
const inOwnMounts = (line: string) => [
  'unshare',
  '--mount',
  'sh',
  '-c',
  `${line} && exec "$@"`,
  'sh',
]

asRoot('a full disk gives ENOSPC, and the successor has the part that was written', async () => {
  const [first, second] = await two()
  mkdirSync(first.folder)
  first.start(undefined, inOwnMounts(`mount -t tmpfs -o size=1500k none ${first.folder}`))
  await first.says('is the primary')
  assert.match(await first.sh('seq 1000000 > numbers'), 'No space left')
  const tree = await first.ask('/tree')
  await first.run.kill()
  second.start()
  await second.says('is the primary')
  assert.equal(await second.ask('/tree'), tree)
})

mounted('while the bucket is full, the answer waits, and no change is dropped', async () => {
  const [first, second] = await two()
  first.start()
  await first.says('is the primary')
  const limit = async (size: string) => {
    const words = ['bucket', 'set', 'vol-notes', '--max-size', size]
    const { code, stderr } = await raft([...words, '--data', `${first.node.options.data}`])
    assert.is(code, 0, stderr)
  }
  await limit('1MiB')
  let hash: string | undefined
  const answer = first.sh('head -c 20000000 /dev/urandom | tee large | md5sum').then((text) => {
    hash = text
  })
  await first.says('keeps failing, so answers may wait')
  assert.is(hash, undefined)
  await limit('1GiB')
  await answer
  await first.run.kill()
  second.start()
  await second.says('is the primary')
  assert.is(await second.sh('md5sum < large'), hash)
})

mounted('in a full state, a replica takes over, and the program goes on writing', async () => {
  const machines = await machinesOf(2, 1, ['--max-state', '2MiB'])
  const [first, second] = machines as [Machine, Machine]
  first.start()
  await first.says('is the primary')
  await asAdmin(first.node, async (client) => {
    for (let bytes = 2 ** 18, count = 0; bytes >= 1;)
      await client.put(`filler/${count++}`, Buffer.alloc(bytes)).catch((error) => {
        assert.is(error.code, 'quota')
        bytes /= 4
      })
  })
  second.start()
  await failOver(machines)
  // These writes are larger than the reserve, so the log must move into files, and into a base.
  for (let count = 0; count < 50; count++) await second.sh('head -c 25000 /dev/urandom >> small')
  const hash = await second.sh('head -c 5000000 /dev/urandom > large; cat small large | md5sum')
  first.start()
  await failOver(machines)
  assert.is(await first.sh('cat small large | md5sum'), hash)
})

mounted('an undo that does not fit says that the volume is unchanged', async () => {
  const [first] = await two()
  const at = (line: string) => raft([...line.split(' '), '--data', `${first.node.options.data}`])
  first.start()
  await first.says('is the primary')
  await first.sh('head -c 2000000 /dev/urandom > large')
  for (const line of ['config set restore-points=on', 'points take', 'bucket create vol-copy'])
    assert.is((await at(line)).code, 0, line)
  await at('bucket set vol-copy --max-size 1MiB')
  const { code, stderr } = await at('undo volume notes --to copy')
  assert.is.not(code, 0)
  assert.match(stderr, 'the volume is unchanged')
})

asRoot('an ordinary account mounts, and its program has its own id and no capability', async () => {
  const [machine] = await two()
  const { node } = machine
  const token = await tokenForRun(machine)
  // That account may not be able to reach the checkout or Node, so both get a second path.
  const home = temporaryDirectory()
  mkdirSync(join(home, 'project'))
  cpSync(process.execPath, join(home, 'node'))
  chmodSync(home, 0o1777)
  const run = (mode: string) => {
    const device = `mkdir -p dev && mount -t tmpfs none dev && mknod -m ${mode} dev/fuse c 10 229`
    const mounts = `${device} && mount --bind dev/fuse /dev/fuse && mount --bind ${ROOT} project`
    const command = [
      ...inOwnMounts(mounts),
      ...['setpriv', '--reuid=4321', '--regid=4321', '--clear-groups', './node'],
      ...['project/dist/node/raft-p2p.cjs', 'run', 'notes', '--volume', 'data', '--', 'sh', '-c'],
      'touch data/file && id -u && stat -c %u data/file && grep CapEff /proc/self/status',
    ]
    return node.url().then((url) => {
      const env = {
        HOME: home,
        RAFT_P2P_DATA_ROOT: home,
        RAFT_P2P_TOKEN: token,
        RAFT_P2P_CONNECT: url.replace('http', 'ws'),
      }
      return new Running({ command, cwd: home, env })
    })
  }
  const refused = await run('600')
  assert.is((await refused.ended()).code, 1)
  assert.match(refused.stderr, 'sudo chmod 666 /dev/fuse')
  const allowed = await run('666')
  assert.is((await allowed.ended()).code, 0, allowed.tail())
  assert.is(allowed.stdout, `4321\n4321\nCapEff:\t${'0'.repeat(16)}\n`)
})

test.run()
