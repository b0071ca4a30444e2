// timeout: 240 s
// long
/** The disk of one node's working files is too small. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp, eventually } from '../../../support/process/harness.ts'
import { type AppNode, STATEFUL_APP, startApps } from '../workerd/app-cluster.ts'
import { smallDisk } from './machine-faults.ts'

const disk = smallDisk(12)
const withDisk = disk === null ? test.skip : test
let n1: AppNode
let n2: AppNode

test.before(async () => {
  if (disk === null) return
  const small = { data: disk.data, args: ['--name', 'n1'], env: { TMPDIR: disk.path } }
  ;[n1, n2] = (await startApps([small, {}])) as [AppNode, AppNode]
  await n2.raft('deploy', STATEFUL_APP)
})
test.after.each(() => disk?.free())
test.after(async () => {
  disk?.unmount()
  await cleanUp()
})

async function untilStatus(isWanted: (text: string) => boolean): Promise<void> {
  let text = ''
  await eventually(
    () => text,
    async () => {
      text = (await n2.raft('status')).replace(/\s+/g, ' ')
      return isWanted(text)
    },
  )
}

withDisk('another node takes the objects over, and status says why', async () => {
  await n1.until('object-write/a?before')
  disk?.fill()
  assert.is(await n2.until('object-write/a?after'), 'after')
  await untilStatus((text) =>
    /DEGRADED.*On n1: The function stateful does not run: .*functions\.d.*(full|No space)/.test(
      text,
    ),
  )
  assert.is(
    (await n1.send('object-read/a')).text,
    'the function stateful does not run: the disk of this node is full\n',
  )
  disk?.free()
  assert.is(await n1.until('object-read/a'), 'after')
  await untilStatus((text) => !text.includes('does not run'))
})

withDisk('an object that outgrows the disk moves, with all its rows', async () => {
  await n1.until('object-write/large?kept')
  let rows = 0
  while (rows < 8) {
    const next = await n2.until('object-row/large?2000000')
    assert.ok(next > rows)
    rows = next
  }
  assert.is(await n2.until('object-read/large'), 'kept')
})

test.run()
