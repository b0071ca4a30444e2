/** What a node must serve from the data of 0.6.0 (test/fixtures/v6), however it got that data. */
import { readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import * as assert from 'uvu/assert'
import { unpackFixture } from '../../fixtures/packed.ts'
import { ASSETS, BUCKET, DELETED, FILES, SCRIPT, WORKFLOWS } from '../../fixtures/v6/contents.ts'
import { eventually, http, ROOT, temporaryDirectory } from '../../support/process/harness.ts'
import { asAdmin } from '../../support/process/s3-cluster.ts'
import type { AppNode } from '../functions/workerd/app-cluster.ts'
import { checkBucket } from './fixture-node.ts'

const FIXTURE = join(ROOT, 'test/fixtures/v6')
export const expected = JSON.parse(readFileSync(join(FIXTURE, 'expected.json'), 'utf8'))

/** Returns a copy of this folder of the fixture. */
export function unpacked(name: 'data' | 'stand-by' | 'backup/plain'): string {
  const folder = temporaryDirectory()
  unpackFixture(join(FIXTURE, name), folder)
  return folder
}

export async function checkServed(app: AppNode, files = FILES): Promise<void> {
  // The server comes first, because no request may have started it.
  await eventually(
    () => `the server:\n${app.log}`,
    () => app.log.includes('the server runs'),
    90_000,
  )
  assert.is(await app.until('', undefined, 'server'), 'visited')
  await checkBucket(app, files, [DELETED])
  await checkScript(app)
  await checkStrictAccess(app)
  await checkSite(app)
  await checkWorkflows(app)
}

async function checkScript(app: AppNode): Promise<void> {
  const copy = join(temporaryDirectory(), 'copy')
  await app.raft('files', 'get', `${BUCKET}/${SCRIPT.key}`, copy)
  const { mode, mtimeMs } = statSync(copy)
  assert.equal([mode & 0o100, mtimeMs], [0o100, SCRIPT.modifiedMs])
}

async function checkStrictAccess(app: AppNode): Promise<void> {
  assert.is((await http(await app.node.url(), '/v1/kv/own/key')).status, 401)
  assert.equal(await app.until('', undefined, 'job'), ['done', 'unauthorised'])
}

async function checkSite(app: AppNode): Promise<void> {
  for (const [path, bytes] of Object.entries(ASSETS)) {
    const { body, type } = await eventually(`the asset ${path}`, async () => {
      const answer = await app.asset('album', path.replace('index.html', ''))
      return answer.status === 200 && answer
    })
    assert.ok(body.equals(bytes), path)
    assert.match(`${type}`, path.endsWith('.jpg') ? 'image/jpeg' : 'text/html')
  }
}

async function checkWorkflows(app: AppNode): Promise<void> {
  const statusOf = (id: string, passing: RegExp) =>
    app.until(`status,${id}`, ({ status }) => !passing.test(status), 'flows')
  const countOf = (step: string) => asAdmin(app.node, (admin) => admin.get(`apps/flows/${step}`))
  // No request has reached the app yet, so its stored alarm must wake this one.
  await eventually('the end of the overdue sleep', () => countOf('woke'), 90_000)
  const waiting = WORKFLOWS.filter((id) => id !== 'overdue')
  for (const id of waiting) assert.is((await statusOf(id, /running/)).status, 'waiting', id)

  // A resume replays the code, which must find its sleep where it has left it.
  for (const method of ['pause', 'resume']) {
    await app.ask(`${method},sleep`, 'flows')
    const { status } = await statusOf('sleep', /running|queued|waitingForPause/)
    assert.is(status, method === 'pause' ? 'paused' : 'waiting')
  }
  for (const id of waiting) await app.ask(`sendEvent,${id},go`, 'flows')
  // The sleep has won the first race, although the event `late` has arrived since.
  for (const [id, second] of Object.entries({
    event: 'go event',
    race: 'go race',
    overdue: 'woke',
  })) {
    const { status, output } = await statusOf(id, /waiting|running/)
    assert.equal([status, output], ['complete', ['slept', second, `early ${id}`]])
  }
  assert.is((await statusOf('sleep', /running/)).status, 'waiting')
  for (const step of [...WORKFLOWS, 'woke'])
    assert.is(await countOf(step), '1', `the step ${step} must run once`)
}
