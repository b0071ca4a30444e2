// timeout: 600 s
// long
/** `undo app`, on three nodes. */
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp, eventually, Running, runtimeCommand } from '../../support/process/harness.ts'
import { asAdmin } from '../../support/process/s3-cluster.ts'
import { story } from '../../support/story.ts'
import { type AppNode, projectOf, startApps } from '../functions/workerd/app-cluster.ts'
import { ledgerProject, upTo } from './ledger-app.ts'

const step = story(test)
let [app, other] = [] as unknown as [AppNode, AppNode]
test.after(cleanUp)

const points = async (): Promise<{ id: number; reason: string }[]> =>
  JSON.parse(await app.raft('points', '--json')).points
const take = async () => `${JSON.parse(await app.raft('points', 'take', '--json')).id}`
const write = (number: number, name = 'ledger') => app.until(`${number}`, undefined, name)
const holds = async (last: number, name = 'ledger') =>
  assert.equal(await other.until('all', undefined, name), Array(4).fill(upTo(last)))

step('a migration takes a point', async () => {
  ;[app, other] = (await startApps([{}, {}, {}])) as [AppNode, AppNode]
  const project = ledgerProject()
  await app.raft('deploy', project)
  await app.setSecret('SECRET', 'old', 'ledger')
  for (const _ of upTo(2)) await app.raft('d1', 'migrate', project)
  assert.equal(
    (await points()).map(({ reason }) => reason),
    ['before the migration 1.sql'],
  )
  await app.deployStateful()
})

step('DROP TABLE is undone, a replaced secret stays replaced, and no request fails', async () => {
  for (const number of upTo(3)) await write(number)
  await take()
  await write(4)
  await app.setSecret('SECRET', 'new', 'ledger')
  await app.raft('d1', 'execute', 'ledger', 'DROP TABLE numbers')
  await other.until('d1-write/count?0')
  let isDone = false
  const undone = app.raft('undo', 'app', 'ledger').finally(() => {
    isDone = true
  })
  const neighbour = async () => {
    for (let count = 1; !isDone; count++)
      assert.is(await other.ask('d1-increment/count'), await sleep(50, count))
  }
  const visitor = async () => {
    for (; !isDone; await sleep(50))
      assert.is((await other.send('secret', 'ledger', { signal: null })).text, '"new"')
  }
  await Promise.all([undone, neighbour(), visitor()])
  await holds(3)
  await write(4)
  await holds(4)
})

step('a copy runs only when it is started, with its own data and pending work', async () => {
  await app.until('order/first')
  await app.until('object-read/first', (count) => count === 1)
  await app.until('object-alarm/bell?8000')
  await take()
  await app.raft('undo', 'app', 'stateful', '--to', 'twin')
  await app.raft('undo', 'app', 'ledger', '--to', 'copy')
  assert.is((await app.send('all', 'copy')).status, 502)
  assert.is(app.instancePids.length, 2)
  assert.match(
    (await app.attempt(['undo', 'app', 'ledger', '--to', 'stateful'])).stderr,
    'needs a free name',
  )
  assert.match(
    (await app.attempt(['functions', 'start', 'twin'])).stderr,
    'a queue has one consumer',
  )
  await app.raft('functions', 'remove', 'stateful')
  await app.raft('functions', 'start', 'twin')
  await app.until('object-read/bell', (count) => count === 1, 'twin')
  await app.until('pay/first?cash', undefined, 'twin')
  await app.until('order-status/first', ({ status }) => status === 'complete', 'twin')
  await app.raft('functions', 'remove', 'twin')
  await app.raft('functions', 'start', 'copy')
  await write(5, 'copy')
  await holds(5, 'copy')
  await holds(4)
  await app.raft('functions', 'remove', 'copy')
})

step('an app does not run on half of a restore, and the same command finishes it', async () => {
  await take()
  await write(5)
  await asAdmin(app.node, async (admin) => {
    for (const round of upTo(20))
      await Promise.all(upTo(500).map((at) => admin.put(`kv/ledger-NOTES/x${round}-${at}`, '')))
    const command = new Running({
      command: [
        ...runtimeCommand('node'),
        'undo',
        'app',
        'ledger',
        '--data',
        `${app.node.options.data}`,
      ],
    })
    await eventually('the first write', async () => (await admin.get('kv/ledger-NOTES/5')) === null)
    command.child.kill('SIGKILL')
  })
  assert.match(await app.raft('functions'), /raft-p2p undo app ledger --at \d+/)
  for (const words of [
    ['functions', 'start', 'ledger'],
    ['deploy', ledgerProject()],
  ])
    assert.match((await app.attempt(words)).stderr, /raft-p2p undo app ledger --at \d+/)
  await eventually('no instance', () => app.instancePids.length + other.instancePids.length === 0)
  await take()
  await app.raft('undo', 'app', 'ledger')
  await holds(4)
})

step('the deletion of a class takes a point', async () => {
  const migrations = [
    { tag: 'v1', new_sqlite_classes: ['Book'] },
    { tag: 'v2', deleted_classes: ['Book'] },
  ]
  await app.raft(
    'deploy',
    projectOf('ledger', 'export default { fetch: () => Response.json(0) }', { migrations }),
  )
  assert.match(`${(await points()).at(-1)?.reason}`, /^before the deletion of a class/)
  await app.raft('undo', 'app', 'ledger')
  await holds(4)
})

step('a removed app returns with its secret, also after a rotation', async () => {
  await take()
  await app.raft('functions', 'remove', 'ledger')
  await app.raft('token', 'rotate')
  await app.raft('undo', 'app', 'ledger')
  await holds(4)
  assert.is(await app.until('secret', undefined, 'ledger'), 'new')
})

step('a removed app gets its newest secret, and not that of the point', async () => {
  const { id } = JSON.parse(await app.raft('points', 'take', '--json'))
  await app.setSecret('SECRET', 'newer', 'ledger')
  await app.raft('functions', 'remove', 'ledger')
  await app.raft('undo', 'app', 'ledger', '--at', `${id}`)
  assert.is(await app.until('secret', undefined, 'ledger'), 'newer')
  await app.raft('functions', 'remove', 'ledger')
  await app.setSecret('SECRET', 'new', 'ledger')
  await app.raft('undo', 'app', 'ledger', '--at', `${id}`)
  assert.is(await app.until('secret', undefined, 'ledger'), 'new')
})

step('an idle app causes no points', async () => {
  await app.raft('config', 'set', 'restore-points=1s:1m')
  await eventually('five seconds without a point', async () => {
    const before = (await points()).at(-1)
    await sleep(5000)
    return before?.reason === 'scheduled' && before.id === (await points()).at(-1)?.id
  })
})

test('an app runs again after an undo in a full state, with its present settings', async () => {
  const [full] = (await startApps([{ args: ['--max-state', '1MiB'] }])) as [AppNode]
  const answering = (value: number) =>
    projectOf('plain', `export default { fetch: () => Response.json(${value}) }`)
  await full.raft('deploy', answering(1))
  const { id } = JSON.parse(await full.raft('points', 'take', '--json'))
  await full.raft('deploy', answering(2), '--keep-running')
  await asAdmin(full.node, async (admin) => {
    for (let count = 0, bytes = 100_000; bytes >= 1; count++)
      await admin.put(`${count}`, 'f'.repeat(bytes)).catch(() => {
        bytes /= 10
      })
  })
  await full.raft('undo', 'app', 'plain', '--at', `${id}`, '--yes')
  assert.is(await full.until('', undefined, 'plain'), 1)
  assert.match(await full.raft('functions'), 'keeps running')
})

test.run()
