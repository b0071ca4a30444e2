// timeout: 300 s
// long
// alone
/** Queries wait while their database moves to another node. */
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp } from '../../../support/process/harness.ts'
import type { AppNode } from '../workerd/app-cluster.ts'
import { call, sqlApp, startNodes } from './sql-app.ts'

const INSERT = call('sql', 'INSERT INTO notes VALUES (1)')
const COUNT = call('sql', 'SELECT count(*) FROM notes')

test.after(cleanUp)

test('no write fails or runs twice while its owner stops, and no read after a kill', async () => {
  const [first, second, third] = await startNodes({}, {}, {})
  await first.raft('deploy', sqlApp('app'))
  await first.until(call('sql', 'CREATE TABLE IF NOT EXISTS notes (text)'), undefined, 'app')
  let [count, isOver] = [0, false]
  const write = async (app: AppNode): Promise<void> => {
    for (; !isOver; await sleep(20)) {
      await app.ask(INSERT, 'app')
      count++
    }
  }
  const stop = async (): Promise<void> => {
    while (count < 10) await sleep(50)
    await first.node.stop()
    for (const enough = count + 10; count < enough && !isOver; ) await sleep(50)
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

test.run()
