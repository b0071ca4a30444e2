// timeout: 500 s
// long
/** When the cluster loses a part of a volume, a whole copy is kept, and repairs it. */
import { execSync } from 'node:child_process'
import fs from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp, eventually, http } from '../../support/process/harness.ts'
import { asAdmin } from '../../support/process/s3-cluster.ts'
import {
  at,
  behindPrimary,
  type Machine,
  machinesOf,
  mayMount,
  ok,
  refused,
  started,
} from './lab.ts'
import { treeOf } from './random-calls.ts'

const mounted = mayMount() ? test : test.skip
test.after.each(cleanUp)

/** The first machine runs a volume with a pack, a file of the log, and batches in keys. */
async function filled(): Promise<[Machine, Machine, unknown]> {
  const [first, second] = (await machinesOf(2, 1)) as [Machine, Machine]
  fs.mkdirSync(first.folder)
  execSync('head -c 900000 /dev/urandom > imported; ln -s imported link', { cwd: first.folder })
  await first.join()
  await first.sh('dd if=/dev/urandom of=logged bs=900k count=1 iflag=fullblock status=none')
  for (const word of ['one', 'two', 'three']) await first.sh(`echo ${word} >> small`)
  return [first, second, await first.ask('/tree?exact')]
}

const contentsOf = ({ folder }: Machine) => treeOf(join(folder, 'raft-p2p-volume/contents'))

const logKeysOf = ({ node }: Machine) =>
  asAdmin(node, async (admin) =>
    (await admin.list('volumes/notes/log/')).items.map(({ key }) => key),
  )

async function loseChunks(machine: Machine): Promise<void> {
  await machine.node.stop()
  execSync("find objects.d -name '*-0000' -delete", { cwd: `${machine.node.options.data}` })
  machine.node.restart()
  await eventually('the loss', async () =>
    /vol-notes\//.test((await at(machine, 'files check')).stdout),
  )
}

const removeFiles = (kind: string) => (machine: Machine) =>
  ok(machine, `files rm vol-notes/${kind}/ --recursive --without-point --yes`)

const LOSSES = {
  chunks: loseChunks,
  pack: removeFiles('packs'),
  manifest: removeFiles('manifests'),
  async bucket(machine: Machine) {
    await ok(machine, 'files rm vol-notes --recursive --without-point --yes')
    await ok(machine, 'bucket remove vol-notes --yes')
  },
  'file of the log': removeFiles('log'),
  'end of the log': async (machine: Machine) =>
    behindPrimary(machine, [['delete', `${(await logKeysOf(machine)).at(-1)}`]]),
  'key of the log': async (machine: Machine) =>
    behindPrimary(machine, [['delete', `${(await logKeysOf(machine)).at(-2)}`]]),
}

/** A machine that has never had a copy shows whether the cluster has all. */
async function isWholeAgain(first: Machine, second: Machine, tree: unknown): Promise<void> {
  await first.run.kill()
  await second.join()
  assert.equal(await second.ask('/tree?exact'), tree)
}

for (const [name, lose] of Object.entries(LOSSES)) {
  mounted(`a copy that was stopped repairs a lost ${name}`, async () => {
    const [first, second, tree] = await filled()
    await first.run.stop()
    await lose(first)
    first.start()
    await eventually(
      () => first.run.tail(),
      () => /repaired from this machine's copy/.test(first.run.stderr),
      90_000,
    )
    // Storing all takes long, and the program would spoil the copy for a second attempt.
    if (['manifest', 'bucket'].includes(name))
      assert.not.match(first.run.stderr, /starts the program.*repaired from/s)
    assert.equal(await first.ask('/tree?exact'), tree)
    await isWholeAgain(first, second, tree)
  })
}

mounted('a running primary notices lost files and keys, and stores them again', async () => {
  const [first, second, tree] = await filled()
  for (const lose of [LOSSES.pack, LOSSES['file of the log'], LOSSES['key of the log']])
    await lose(first)
  await first.says('the cluster has lost')
  await first.says('has the whole volume again')
  await isWholeAgain(first, second, tree)
})

mounted('a replica that takes over stores again what it has from a lost key', async () => {
  const [first, second] = await filled()
  await second.join()
  await first.sh('dd if=/dev/urandom of=last bs=100k count=1 status=none')
  const tree = await first.ask('/tree?exact')
  await eventually('the replica', () => contentsOf(second).length === contentsOf(first).length)
  await LOSSES['key of the log'](first)
  await first.run.kill()
  await second.says('has the whole volume again')
  fs.rmSync(first.folder, { recursive: true })
  await isWholeAgain(second, first, tree)
})

mounted('no answer leaves on top of a lost key', async () => {
  const [first, second] = await filled()
  await behindPrimary(first, [['delete', `${(await logKeysOf(first)).at(-1)}`]])
  await first.sh('echo four >> small')
  await isWholeAgain(first, second, await first.ask('/tree?exact'))
})

mounted('a copy that cannot repair the cluster is left as it is', async () => {
  const [first] = await filled()
  await first.run.kill()
  const before = contentsOf(first)
  await LOSSES['file of the log'](first)
  first.start()
  await first.says('see `undo volume notes --dry-run`')
  await first.run.stop()
  assert.equal(contentsOf(first), before)
})

mounted('a copy that is behind or damaged does not replace the volume', async () => {
  const [first, second] = await filled()
  await second.join()
  await second.run.stop()
  await first.sh('head -c 100000 /dev/urandom > missed; echo four >> small')
  await first.run.stop()
  await LOSSES['file of the log'](first)
  second.start()
  await second.says('start the machine that was the primary last')
  const contents = join(first.folder, 'raft-p2p-volume/contents')
  const path = join(contents, `${fs.readdirSync(contents).at(-1)}`)
  const intact = fs.readFileSync(path)
  fs.writeFileSync(path, 'bad', { flag: 'r+' })
  first.start()
  await first.says('another program has changed')
  fs.writeFileSync(path, intact)
  assert.is(await second.sh('cat small'), 'one\ntwo\nthree\nfour\n')
})

mounted("the node lets only a volume's primary change its keys", async () => {
  const [first] = await started(1)
  await first.sh('echo kept > value')
  const [key] = await logKeysOf(first)
  for (const line of [
    `del ${key}`,
    `put ${key} x`,
    'del volumes/notes/base',
    'del volumes/notes/primary',
    'del --prefix volumes/notes/ --yes',
  ])
    await refused(first, line, /hold the volume notes.*volumes remove notes/s)
  await asAdmin(first.node, (admin) => admin.txn({ do: [['deleteRange', { from: 'a', to: 'z' }]] }))
  await ok(first, 'put volcano 1')
  assert.is(await ok(first, 'del --prefix vol --yes'), 'OK 1\n')
  const url = await first.node.url()
  assert.is(
    (await http(url, `/v1/kv/${encodeURIComponent(`${key}`)}`, { method: 'DELETE' })).status,
    401,
  )
  await ok(first, 'put volumes/other/base mine')
  assert.equal(await logKeysOf(first), [key])
})

test.run()
