// long
/** Writes of one key wait for a leader that is paused. */
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { BUILD } from '../../support/process/disk-cluster.ts'
import { cleanUp } from '../../support/process/harness.ts'
import { leading } from '../../support/process/leading.ts'
import { endpointOf, raw, startS3Cluster } from '../../support/process/s3-cluster.ts'

test.after(cleanUp)

test('all PUTs succeed, at one follower or at two, and one of them stays', async () => {
  // The followers must wait for this leader, and not elect another.
  const { nodes, credentials } = await startS3Cluster(3, { ...BUILD, args: ['--election', '8s'] })
  const leader = await leading(nodes)
  const followers = await Promise.all(nodes.filter((one) => one !== leader).map(endpointOf))
  const put = (at: number, path: string, body = '') =>
    raw(followers[at], credentials, { method: 'PUT', path, body })
  assert.is((await put(0, '/box')).status, 200)
  for (const at of [0, 1]) assert.is((await put(at, '/box/warm', 'x')).status, 200)
  const cases = [
    { key: 'same', at: 0, laterMs: 0 },
    { key: 'apart', at: 1, laterMs: 0 },
    { key: 'later', at: 1, laterMs: 400 },
    { key: 'last', at: 1, laterMs: 2200 },
  ]
  leader.running.signal('SIGSTOP')
  const answers = cases.flatMap(({ key, at, laterMs }) => [
    put(0, `/box/${key}`, 'one'),
    sleep(laterMs).then(() => put(at, `/box/${key}`, 'two')),
  ])
  await sleep(2500)
  leader.running.signal('SIGCONT')
  assert.equal(
    (await Promise.all(answers)).map(({ status }) => status),
    answers.map(() => 200),
  )
  for (const { key } of cases)
    assert.match(
      (await raw(followers[0], credentials, { path: `/box/${key}` })).body.toString(),
      /^(one|two)$/,
    )
})

test.run()
