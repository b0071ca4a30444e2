// timeout: 300 s
// long
/** The webhook and `status --check`, while members come and go. */
import { createServer } from 'node:http'
import { json } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { listenOnLoopback } from '../../../base/streams.ts'
import { type Alert, sendAlert } from '../../../server/alerts/send-alert.ts'
import { freePort } from '../../support/free-port.ts'
import {
  cleanUp,
  eventually,
  http,
  leaderOf,
  type NodeProcess,
  Running,
  raft,
  TOPIC,
} from '../../support/process/harness.ts'
import { startS3Cluster } from '../../support/process/s3-cluster.ts'
import { areInstalled, fileWith } from '../etcd/programs.ts'

test.after.each(cleanUp)

test('each finding has one begin and one end, through a lost quorum, restarts and a failing webhook', async () => {
  const got: string[] = []
  let status = 404
  const server = createServer(async (request, answer) => {
    const { state, kind, text } = (await json(request)) as Alert & { text: string }
    const isRight = text && request.headers.authorization === `Basic ${btoa('me:p@ss')}`
    if (status === 200 && isRight && kind !== 'disk-slow') got.push(`${state} ${kind}`)
    answer.writeHead(status, { connection: 'close' }).end()
  }).unref()
  const url = `http://me:p%40ss@127.0.0.1:${await listenOnLoopback(server)}/secret`
  const next = async (...wanted: string[]) => {
    await eventually(
      () => `${wanted}, but got ${got}`,
      () => got.length >= wanted.length,
      60_000,
    )
    assert.equal(got.splice(0), wanted)
  }
  const { nodes } = await startS3Cluster(3)
  const leader = await leaderOf(nodes)
  const [second, last] = nodes.filter((one) => one !== leader) as [NodeProcess, NodeProcess]
  const on = ({ options }: NodeProcess, ...words: string[]) =>
    raft([...words, '--data', `${options.data}`])
  assert.match((await on(last, 'alerts', 'set', url)).stderr, /but sent 404\n.*Nothing was changed/)
  status = 200
  await on(last, 'alerts', 'set', url, '--after', '3s')
  await next('test test')
  assert.is((await on(last, 'status', '--check')).code, 0)

  status = 500
  await leader.kill()
  await eventually('the finding', async () =>
    (await on(last, 'status')).stdout.includes('alerts-failing'),
  )
  assert.not.match(JSON.stringify(await last.status()), /secret|p%40ss/)
  status = 200
  await next('firing member-down')
  const checks = [
    on(last, 'status'),
    on(last, 'status', '--check'),
    on(leader, 'status', '--check'),
    raft(['status', '--check', '--topic', TOPIC], { env: last.options.env ?? {} }),
  ]
  assert.equal(
    (await Promise.all(checks)).map(({ code }) => code),
    [0, 1, 4, 1],
  )

  // The last member knows the webhook even if it starts without a quorum.
  await Promise.all([second.kill(), last.kill()])
  last.restart()
  await next('firing no-quorum')
  await last.running.waitForEvent('alert.sent')
  await last.kill()
  last.restart()
  await last.running.waitForEvent('alarm.raised', ({ kind }) => kind === 'no-quorum')
  await sleep(5000)
  second.restart()
  await next('resolved no-quorum')
  leader.restart()
  await next('resolved member-down')
  await on(last, 'leader', 'transfer')
  await sleep(5000)
  assert.equal(got, [])
  await on(last, 'alerts', 'off')
  await eventually('no webhook', async () => (await last.status()).alerts === undefined)
})

test('Discord gets a content within its limit, without markup or mentions', async () => {
  let got: Record<string, unknown> = {}
  const server = createServer(async (request, answer) => {
    got = (await json(request)) as typeof got
    answer.writeHead(204, { connection: 'close' }).end()
  }).unref()
  const title = '@everyone *.a'
  const message = '_'.repeat(1300)
  await sendAlert(`http://127.0.0.1:${await listenOnLoopback(server)}`, {
    state: 'test',
    kind: 'test',
    severity: 'notice',
    members: [],
    clusterId: null,
    title,
    message,
  })
  assert.is(got.content, `@everyone \\*.a\n${'\\_'.repeat(1300)}`.slice(0, 2000))
  assert.equal([got.allowed_mentions, got.text], [{ parse: [] }, `${title}\n${message}`])
})

const withNtfy = areInstalled('ntfy') ? test : test.skip
withNtfy('ntfy shows the title and the message', async () => {
  const url = `http://127.0.0.1:${await freePort()}`
  new Running({
    command: ['ntfy', 'serve', '--config', fileWith('{}'), '--listen-http', new URL(url).host],
  })
  await eventually('ntfy', async () => (await http(url, '/v1/health')).status === 200)
  const title = 'CRITICAL disk-full: büro'
  const message = `{{.a}} <b> & "c"\n${'d'.repeat(1200)}`
  await sendAlert(`${url}/topic`, {
    state: 'firing',
    kind: 'disk-full',
    severity: 'critical',
    members: [],
    clusterId: null,
    title,
    message,
  })
  const shown = JSON.parse((await http(url, '/topic/json?poll=1')).text)
  assert.equal([shown.title, shown.message, shown.priority], [title, message, 4])
})

test.run()
