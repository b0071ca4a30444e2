/** What the host's check of an instance's memory costs. */
import { createHook } from 'node:async_hooks'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { WorkerdChild } from '../../../../functions/workerd/child.ts'

test('reading the memory of a process does not use the thread pool', async () => {
  const started: string[] = []
  const hook = createHook({ init: (_, type) => void started.push(type) }).enable()
  await new WorkerdChild().residentMb().catch(() => {})
  hook.disable()
  assert.not.match(started.join(), 'FSREQ')
})

test.run()
