// timeout: 240 s
// long
// packed
/**
 * The secret of a cluster is renewed: old tokens end, and the topic alone lets nobody in any more.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { connect } from '../../../client/node.ts'
import { patience } from '../../support/patience.ts'
import {
  agreed,
  cleanUp,
  DEADLINE_MS,
  eventually,
  http,
  leaderOf,
  NodeProcess,
  raft,
  statusOf,
  TOPIC,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { type Cluster, FLAGS, founded } from './founded.ts'

const revoked = suite('revoked')
// A node of a later test would find the clusters of earlier ones on their common topic.
revoked.after.each(cleanUp)

async function run(args: readonly string[], env: Cluster['env']): Promise<string> {
  const { code, stdout, stderr } = await raft(args, { env })
  assert.is(code, 0, stderr)
  return stdout.trim()
}

async function answers(url: string, token: string): Promise<number> {
  const headers = { authorization: `Bearer ${token}` }
  return (await http(url, '/v1/status', { headers })).status
}

revoked('old tokens count for the stated time, on every node, and new ones at once', async () => {
  const { folders, urls, env } = await founded()
  const [data = ''] = folders
  const [url = ''] = urls
  const tokenOf = (role: string) => run(['token', '--role', role, '--data', data], env)
  const old = await tokenOf('write')
  const oldAdmin = await tokenOf('admin')
  await run(['token', 'rotate', '--grace', `${6 * patience()}s`, '--data', data], env)
  const rotate = async (token: string): Promise<number> => {
    const headers = { authorization: `Bearer ${token}` }
    return (await http(url, '/v1/token/rotate', { method: 'POST', headers, body: '{}' })).status
  }
  assert.is(await answers(url, old), 200, 'it still counts')
  assert.is(await rotate(oldAdmin), 401, 'an earlier token renews nothing')
  const fresh = await tokenOf('write')
  const freshAdmin = await tokenOf('admin')
  assert.is.not(fresh, old)
  for (const one of urls) {
    await eventually('the new token counts', async () => (await answers(one, fresh)) === 200)
    await eventually('the old token ends', async () => (await answers(one, old)) === 401)
    assert.is(await answers(one, fresh), 200)
  }
  assert.is(await rotate(freshAdmin), 200)
})

revoked('a client with the topic goes on through renewals without one failed request', async () => {
  const { nodes, folders, urls, env } = await founded()
  const data = folders[0] ?? ''
  const url = urls[0] ?? ''
  const old = await run(['token', '--data', data], env)
  const client = await connect(
    urls.map((one) => one.replace('http', 'ws')),
    { topic: TOPIC, timeoutMs: DEADLINE_MS * patience() },
  )
  let isOver = false
  let written = 0
  const load = [0, 1, 2, 3].map(async (writer) => {
    while (!isOver) await client.put(`w${writer}`, String(++written))
  })
  try {
    for (let round = 0; round < 2; round++) {
      await run(['token', 'rotate', '--grace', `${2 * patience()}s`, '--data', data], env)
      const before = written
      await eventually('the old token ends', async () => (await answers(url, old)) === 401)
      await eventually('writes go on', () => written > before + 100)
    }
    // New connections need what the client was told.
    await (await leaderOf(nodes)).kill()
    const before = written
    await eventually('writes go on at another node', () => written > before + 100)
  } finally {
    isOver = true
    await Promise.all(load)
    client.close()
  }
})

revoked(
  'a removed machine and its topic open nothing any more, and an invitation does',
  async () => {
    const { nodes, folders, urls, env } = await founded()
    const all = await Promise.all(urls.map(statusOf))
    const leader = all.findIndex(({ role }) => role === 'leader')
    const stolen = (leader + 1) % 3
    const data = folders[leader] ?? ''
    const url = urls[leader] ?? ''
    const stolenData = folders[stolen] as string
    const old = await run(['token', '--role', 'admin', '--data', data], env)
    await nodes[stolen]?.kill()
    const id = String(all[stolen]?.memberId)
    await run(['members', 'remove', id, '--revoke', '--data', data], env)
    await eventually('the old token ends', async () => (await answers(url, old)) === 401)
    const membersNow = async (): Promise<number> => (await statusOf(url)).members.length
    assert.is(await membersNow(), 2)

    const back = new NodeProcess({ data: stolenData, args: FLAGS, env })
    assert.is((await back.running.ended()).code, 1)
    await run(['rejoin', '--data', stolenData], env)
    const uninvited = [stolenData, temporaryDirectory()].map(
      (folder) => new NodeProcess({ data: folder, args: FLAGS, env }),
    )
    for (const node of uninvited) {
      const told = await node.running.waitForEvent(
        'alarm.raised',
        ({ kind }) => kind === 'not-invited',
      )
      assert.match(String(told.detail), /renewed.*raft-p2p invite/)
      assert.is((await node.status()).memberId, null)
    }
    assert.is(await membersNow(), 2)
    await Promise.all(uninvited.map((node) => node.stop()))

    const invite = await run(['invite', '--once', '--data', data], env)
    assert.match(invite, new RegExp(`^${TOPIC}\\.[0-9a-f]{32}\\.i[0-9a-f]{32}$`))
    const guest = (): NodeProcess =>
      new NodeProcess({ topic: invite, data: temporaryDirectory(), args: FLAGS, env })
    const first = guest()
    await first.ready()
    await eventually('the guest is a member', async () => (await membersNow()) === 3)
    const second = guest()
    const told = await second.running.waitForEvent(
      'alarm.raised',
      ({ kind }) => kind === 'not-invited',
    )
    assert.match(String(told.detail), /used up/, String(told.detail))
    assert.is(await membersNow(), 3)

    const survivor = nodes[3 - leader - stolen] as NodeProcess
    await survivor.kill()
    survivor.restart()
    const survivorUrl = await survivor.ready()
    assert.is(await answers(survivorUrl, old), 401, 'what ended stays ended after a restart')
  },
)

for (const role of ['follower', 'leader']) {
  revoked(`a ${role} that carries the command for its own removal is revoked too`, async () => {
    const { nodes, folders, urls, env } = await founded()
    const all = await agreed(nodes)
    const stolen = all.findIndex((status) => status.role === role)
    const others = [0, 1, 2].filter((at) => at !== stolen)
    const old = await run(['token', '--role', 'admin', '--data', folders[stolen] as string], env)
    const id = String(all[stolen]?.memberId)
    await run(['members', 'remove', id, '--revoke', '--data', folders[stolen] as string], env)
    assert.is((await nodes[stolen]?.running.ended())?.code, 1)
    for (const at of others) {
      const url = urls[at] as string
      await eventually('the old token ends', async () => (await answers(url, old)) === 401)
    }
    const fresh = await run(['token', '--data', folders[others[0] ?? 0] as string], env)
    for (const at of others) {
      const url = urls[at] as string
      await eventually('the new token counts', async () => (await answers(url, fresh)) === 200)
    }
  })
}

revoked.run()
