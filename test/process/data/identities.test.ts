// long
/**
 * Whoever comes back in another shape than it left is recognised, refused where it must be, and
 * told what to run (rule 14).
 */
import { randomBytes } from 'node:crypto'
import { cpSync, rmSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { nodeDisk } from '../../../directory/node-disk.ts'
import { blankRecord } from '../../../node/founding/record.ts'
import { readIdentity, writeIdentity } from '../../../node/storage/identity.ts'
import {
  cleanUp,
  eventually,
  get,
  NodeProcess,
  putUntilAcknowledged,
  raft,
  statusOf,
  TOPIC,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { FLAGS, founded } from '../cluster/founded.ts'

const identities = suite('identities')
// A node of a later test would find the clusters of earlier ones on their common topic.
identities.after.each(cleanUp)

function at<T>(list: readonly T[], place: number): T {
  return list[place] as T
}

identities(
  'a removed member that comes back is told, ends with a code, and starts no more',
  async () => {
    const { nodes, folders, env } = await founded()
    const [first, second, third] = await Promise.all(nodes.map((node) => node.status()))
    const leader = [first, second, third].findIndex((status) => status?.role === 'leader')
    const away = (leader + 1) % 3
    const url = await at(nodes, leader).url()
    await at(nodes, away).kill()
    const id = String([first, second, third][away]?.memberId)
    const data = at(folders, leader)
    const removed = await raft(['members', 'remove', id, '--data', data, '--json'])
    assert.is(removed.code, 0, removed.stderr)
    await eventually('two are left', async () => (await statusOf(url)).members.length === 2)

    const back = new NodeProcess({ data: at(folders, away), args: FLAGS, env })
    const exit = await back.running.ended()
    assert.is(exit.code, 1)
    const failed = back.running.events.find(({ event }) => event === 'node.failed')
    assert.is(failed?.code, 'removed')
    assert.match(String(failed?.reason), /rejoin/)
    const again = await raft(['join', TOPIC, '--data', at(folders, away), '--json', ...FLAGS])
    assert.is(again.code, 1)
    assert.match(again.stdout + again.stderr, /"removed"/)

    const rejoined = await raft(['rejoin', '--data', at(folders, away)])
    assert.is(rejoined.code, 0, rejoined.stderr)
    const newcomer = new NodeProcess({ data: at(folders, away), args: FLAGS, env })
    await newcomer.ready()
    const status = await newcomer.status()
    assert.ok((status.memberId ?? 0) > 3, 'a memberId is never used twice')
  },
)

identities(
  'a second live copy of one data directory is refused by everybody, and an alarm stands',
  async () => {
    const { nodes, folders, urls, env } = await founded()
    await at(nodes, 2).kill()
    const copy = temporaryDirectory()
    rmSync(copy, { recursive: true })
    cpSync(at(folders, 2), copy, { recursive: true, filter: (path) => !path.includes('lock') })
    const original = new NodeProcess({ data: at(folders, 2), args: FLAGS, env })
    await original.ready()
    const clone = new NodeProcess({ data: copy, args: FLAGS, env })
    await eventually('an alarm of the clone', async () => {
      const all = await Promise.all([0, 1].map((place) => statusOf(at(urls, place))))
      return all.some(({ alarms }) => alarms.some(({ kind }) => kind === 'clone'))
    })
    await putUntilAcknowledged(at(urls, 0), 'k', 'v')
    await eventually('the original goes on', async () => {
      return (await original.status()).leaderId !== null
    })
    assert.is((await clone.status()).leaderId, null, 'the copy hears no leader')
  },
)

identities(
  'a node that has lost its disk and kept its key is no voter, and takes the place of what it was',
  async () => {
    const { nodes, folders, env } = await founded()
    const url = await at(nodes, 0).url()
    await putUntilAcknowledged(url, 'k', 'v')
    const before = await at(nodes, 2).status()
    await at(nodes, 2).kill()
    const folder = at(folders, 2)
    const identity = readIdentity(nodeDisk, folder)
    if (identity === null) throw new Error('there is no identity')
    for (const name of ['wal', 'snapshots'])
      rmSync(`${folder}/${name}`, { recursive: true, force: true })
    writeIdentity(nodeDisk, folder, {
      ...identity,
      storageId: randomBytes(16).toString('hex'),
      founding: blankRecord,
      members: [],
      clusterId: null,
      memberId: null,
    })
    const wiped = new NodeProcess({ data: folder, args: FLAGS, env })
    const wipedUrl = await wiped.ready()
    assert.is(await get(wipedUrl, 'k'), 'v')
    const status = await eventually('the old disk has no vote any more', async () => {
      const { members } = await statusOf(url)
      const old = members.find(({ memberId }) => memberId === before.memberId)
      const fresh = members.find(({ memberId }) => memberId > 3)
      return old?.role !== 'voter' && fresh?.role === 'voter' ? members : false
    })
    assert.is(status.filter(({ role }) => role === 'voter').length, 3)
  },
)

identities.run()
