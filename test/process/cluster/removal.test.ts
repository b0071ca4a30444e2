// timeout: 240 s
// long
/** What the files of a machine are worth after its member was removed, or has left. */

import { cpSync, existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { markIn } from '../../../cli/node/stay-left.ts'
import { removeMember } from '../../../client/admin/members.ts'
import { connect } from '../../../client/node.ts'
import { markLeft } from '../../../directory/directory.ts'
import { nodeDisk } from '../../../directory/node-disk.ts'
import { openIdentity } from '../../../node/storage/identity.ts'
import { newKeyPair } from '../../../options/key-pair.ts'
import type { ChangeResult } from '../../../protocol/status.ts'
import {
  cleanUp,
  eventually,
  http,
  NodeProcess,
  raft,
  TOPIC,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { FLAGS, founded } from './founded.ts'

test.after.each(cleanUp)

async function cluster() {
  const { nodes, folders, urls, env } = await founded()
  const run = async (...args: string[]): Promise<string> => {
    const { code, stdout, stderr } = await raft([...args, '--data', `${folders[0]}`], { env })
    assert.is(code, 0, stderr)
    return (stdout + stderr).trim()
  }
  const post = (token: string, path: string, body: object, url = `${urls[0]}`) =>
    http(url, path, {
      method: 'POST',
      headers: { authorization: `Bearer ${token}` },
      body: JSON.stringify(body),
    })
  const administers = async (token: string): Promise<boolean> =>
    (await post(token, '/v1/token/rotate', { dryRun: true })).status === 200
  const add = async (): Promise<NodeProcess> => {
    const topic = await run('invite')
    const node = new NodeProcess({ topic, data: temporaryDirectory(), args: FLAGS, env })
    await node.ready()
    return node
  }
  const adminToken = () => run('token', '--role', 'admin')
  return { nodes, url: `${urls[0]}`, run, post, administers, add, adminToken }
}

const idOf = async (node: NodeProcess | undefined) => `${(await node?.status())?.memberId}`
const tokenOnDisk = (node: NodeProcess): string =>
  JSON.parse(readFileSync(`${node.options.data}/endpoint.json`, 'utf8')).adminToken

test('where invitations admit, each way of removing a member revokes the secret', async () => {
  const { nodes, url, run, post, administers, add, adminToken } = await cluster()
  await run('token', 'rotate', '--yes')
  await run('config', 'set', 'max-voters=3')
  const ways: Record<string, (node: NodeProcess, token: string) => Promise<void>> = {
    async command(node) {
      const id = await idOf(node)
      assert.match(await run('members', 'remove', id, '--dry-run'), 'admin tokens end at once')
      assert.match(await run('members', 'remove', id), 'The secret is revoked')
    },
    async http(node, token) {
      const { text } = await post(token, '/v1/members/remove', { id: await idOf(node) })
      assert.is((JSON.parse(text) as ChangeResult).revoked, true, text)
    },
    async library(node, token) {
      const client = await connect(url.replace('http', 'ws'), { token, followLeader: false })
      const result = await removeMember(client, await idOf(node)).finally(() => client.close())
      assert.is(result.revoked, true)
    },
    async replacement() {
      const write = await run('token')
      const replace = ['members', 'replace', await idOf(nodes[2]), '--grace', '1h']
      assert.match(await run(...replace), 'The secret is revoked')
      const headers = { authorization: `Bearer ${write}` }
      assert.is((await http(url, '/v1/status', { headers })).status, 200, 'in its grace period')
    },
  }
  for (const [way, remove] of Object.entries(ways)) {
    const node = await add()
    const token = await adminToken()
    await eventually('its token', () => tokenOnDisk(node) === token)
    await remove(node, token)
    assert.not(await administers(token), way)
    assert.ok(await administers(await adminToken()), way)
  }
})

test('where the topic alone admits, a removal says that it still does', async () => {
  const { nodes, run, post, administers, adminToken } = await cluster()
  const token = await adminToken()
  const id = await idOf(nodes[2])
  const plan = JSON.parse((await post(token, '/v1/members/remove', { id, dryRun: true })).text)
  assert.is(plan.revoked, false)
  assert.match(JSON.stringify(plan.losses), 'still gives full access')
  assert.match(await run('members', 'remove', id), /still gives full access.*token rotate --revoke/)
  assert.ok(await administers(token))
})

test('a node that leaves erases the secret, and the tokens of the others stay', async () => {
  const { run, post, administers, add, adminToken } = await cluster()
  await run('token', 'rotate', '--yes')
  const node = await add()
  const data = `${node.options.data}`
  const token = await adminToken()
  const segment = join(data, 'wal', `${readdirSync(join(data, 'wal')).sort()[0]}`)
  const secrets = [...readFileSync(segment, 'latin1').matchAll(/"secret":"(\w{64})"/g)]
  assert.ok(secrets.length > 0)
  // The first archive is of this cluster, as after `rejoin`. The second is of an unrelated one.
  for (const name of ['wal', 'identity.json'])
    cpSync(join(data, name), join(data, 'archive-1', name), { recursive: true })
  writeFileSync(join(data, 'archive-1/cluster.invitation'), TOPIC)
  nodeDisk.makeDirectory(join(data, 'archive-2/wal'))
  openIdentity(nodeDisk, join(data, 'archive-2'), { makeKeyPair: newKeyPair })

  const url = await node.url()
  const plan = await post(token, '/v1/leave', { dryRun: true }, url)
  assert.match(plan.text, "erases the cluster's secret")
  assert.not.match(plan.text, 'tokens end')
  await eventually('the cluster to let it go', async () => {
    await post(token, '/v1/leave', {}, url)
    return node.running.exit !== null
  })
  const files = readdirSync(data, { recursive: true, withFileTypes: true })
  for (const { parentPath, name } of files.filter((one) => one.isFile())) {
    const text = readFileSync(join(parentPath, name), 'latin1')
    for (const secret of [TOPIC, token, ...secrets.map(([, one]) => `${one}`)])
      assert.not(text.includes(secret), `${parentPath}/${name}`)
  }
  assert.ok(existsSync(join(data, 'archive-2/wal')))
  assert.ok(await administers(token))
})

test('a node with --stay-left that was killed as it left erases the secret when it idles', async () => {
  const data = temporaryDirectory()
  const node = new NodeProcess({ data, args: [...FLAGS, '--expect', '1'] })
  await node.ready()
  await node.stop()
  markLeft(nodeDisk, data)
  writeFileSync(markIn(data), '')
  assert.ok(existsSync(join(data, 'topic')))
  await new NodeProcess({ data, args: [...FLAGS, '--stay-left'] }).running.waitForEvent('node.idle')
  for (const name of ['topic', 'wal']) assert.not(existsSync(join(data, name)), name)
})

test('rejoin does not call the data of a removed founder the only copy', async () => {
  const data = temporaryDirectory()
  const node = new NodeProcess({ data, args: [...FLAGS, '--expect', '1'] })
  const url = await node.ready()
  assert.match((await raft(['get', 'a', '--data', data, '--connect', url])).stderr, 'either --data')
  await node.stop()
  // Such a node has replayed only the first configuration when it learns of its removal.
  openIdentity(nodeDisk, data, { makeKeyPair: newKeyPair }).update({ removed: true })
  const { stdout, stderr } = await raft(['rejoin', '--data', data])
  assert.match(stdout, 'now lies in')
  assert.not.match(stderr, 'no other node has its data')
})

test.run()
