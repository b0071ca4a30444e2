// timeout: 300 s
// long
// alone
/** Queries wait while their database moves to another node, and a restore frees all objects. */
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp, raft, TOPIC, temporaryDirectory } from '../../../support/process/harness.ts'
import type { AppNode } from '../workerd/app-cluster.ts'
import { BOXES, call, sqlApp, startNodes } from './sql-app.ts'

const INSERT = call('sql', 'INSERT INTO notes VALUES (1)')
const COUNT = call('sql', 'SELECT count(*) FROM notes')

test.after(cleanUp)

test('no write fails or runs twice while its owner stops, and no read after a kill', async () => {
  const [first, second, third] = await startNodes({}, {}, {})
  await first.raft('deploy', sqlApp('app'))
  await first.until(call('sql', 'CREATE TABLE IF NOT EXISTS notes (text)'), undefined, 'app')
  let count = 0
  let isOver = false
  const write = async (app: AppNode): Promise<void> => {
    for (; !isOver; await sleep(20)) {
      await app.ask(INSERT, 'app')
      count++
    }
  }
  const stop = async (): Promise<void> => {
    while (count < 10) await sleep(50)
    await first.node.stop()
    for (const enough = count + 10; count < enough && !isOver;) await sleep(50)
  }
  const end = (): void => {
    isOver = true
  }
  await Promise.all([write(second).finally(end), stop().finally(end)])
  assert.equal(await third.ask(COUNT, 'app'), [[count]])

  first.node.restart()
  await first.until(COUNT, undefined, 'app')
  await second.killAll()
  assert.equal(await third.ask(COUNT, 'app'), [[count]])
})

test('no call to a Durable Object fails or runs twice while its owner stops', async () => {
  const [first, second] = await startNodes({}, {}, {})
  await first.raft('deploy', sqlApp('app', undefined, BOXES))
  await second.until(call('ping'), undefined, 'app')
  await first.until(call('box', 'one', 'put', 'key', 0), undefined, 'app')
  let count = 0
  let isOver = false
  const write = async (): Promise<void> => {
    for (; !isOver; await sleep(20)) {
      assert.is(await second.ask(call('box', 'one', 'get', 'key'), 'app'), count)
      await second.ask(call('box', 'one', 'put', 'key', count + 1), 'app')
      count++
    }
  }
  const stop = async (): Promise<void> => {
    while (count < 10 && !isOver) await sleep(50)
    await first.node.stop()
    for (const enough = count + 10; count < enough && !isOver;) await sleep(50)
  }
  const end = (): void => {
    isOver = true
  }
  await Promise.all([write().finally(end), stop().finally(end)])
})

test('the first call to an object after a restore succeeds', async () => {
  const [old] = await startNodes({})
  await old.raft('deploy', sqlApp('app', undefined, BOXES))
  await old.until(call('box', 'one', 'put', 'key', 'value'), undefined, 'app')
  const target = [temporaryDirectory(), '--no-encryption']
  const data = temporaryDirectory()
  await old.raft('backup', 'init', ...target)
  await old.raft('backup', 'run', ...target)
  await old.killAll()
  const restore = ['backup', 'restore', ...target, '--topic', TOPIC, '--data', data]
  const { code, stderr } = await raft(restore)
  assert.is(code, 0, stderr)
  const restored = old.with({ data })
  await restored.node.running.waitForEvent('functions', undefined, 90_000)
  await restored.until(call('ping'), undefined, 'app')
  assert.is(await restored.ask(call('box', 'one', 'get', 'key'), 'app'), 'value')
})

test.run()
