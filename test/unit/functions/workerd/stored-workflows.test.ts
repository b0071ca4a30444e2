/** Workflows whose histories workerd's bundled engine has stored finish on our engine. */
import { readFileSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { codeOf } from './stored-workflows.ts'
import { WorkflowWorld } from './workflow-world.ts'

const { killedMs, histories } = JSON.parse(
  readFileSync(new URL('stored-workflows.json', import.meta.url), 'utf8'),
  (key, value) => (key === 'timestamp' && typeof value === 'string' ? new Date(value) : value),
)

async function finish(id: string): Promise<WorkflowWorld> {
  const world = new WorkflowWorld(codeOf(id, async () => {}))
  world.nowMs = killedMs + 10_000
  for (const [key, value] of Object.entries(histories[id])) world.stored.set(key, value)
  world.workflow.alarm()
  await world.run(5000)
  if (id === 'paused') world.workflow.resume()
  if (/waits|paused|loops|listens/.test(id)) world.workflow.sendEvent({ type: 'go' })
  await world.run()
  return world
}

for (const id of 'waits paused early sleeps busy retries loops listens ended'.split(' ')) {
  test(`the Workflow "${id}" completes, and repeats no finished step`, async () => {
    const { status, did } = await finish(id)
    assert.equal(status, { status: 'complete', output: 'result', error: undefined })
    assert.equal(did, id === 'ended' ? [] : ['last'])
  })
}

test('an interrupted rollback goes on at the step that was being undone', async () => {
  const { status, did } = await finish('undoes')
  assert.equal([Object(status).status, Object(status).error.message], ['errored', 'broken'])
  assert.equal(did, ['undo b broken', 'undo a broken'])
})

test.run()
