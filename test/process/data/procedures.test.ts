// timeout: 600 s
// long
/**
 * Each administrative procedure of the manual, on a cluster with keys, users, files and a stateful
 * app with a secret. All of them are checked afterwards. A procedure that passes hands its cluster
 * on.
 */
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { FEATURE_LEVEL } from '../../../node/members/feature-level.ts'
import { randomTopic } from '../../../options/topic.ts'
import { CLI, cleanUp, eventually, temporaryDirectory } from '../../support/process/harness.ts'
import { type Credentials, endpointOf, raw } from '../../support/process/s3-cluster.ts'
import { haveRelease, LAST_RELEASE, releaseCli } from '../../support/release.ts'
import { type AppNode, STATEFUL_APP } from '../functions/workerd/app-cluster.ts'
import { FurnishedCluster } from './furnished-cluster.ts'

const idOf = async ({ node }: AppNode) => `${(await node.status()).memberId}`
/** An invitation begins with the topic. */
const topicOf = ({ node }: AppNode) => node.options.topic?.split('.')[0] as string

/** Each attempt is a process, so the pause saves CPU time. */
const repeatUntilDone = (app: AppNode, command: readonly string[]) =>
  eventually(command.join(' '), async () => (await app.attempt(command)).code === 0 || sleep(1000))

/** Starts the first node of a new cluster, and lets the others join with their old directories. */
async function rebuild(cluster: FurnishedCluster, topic: string): Promise<void> {
  const others = cluster.apps.slice(1)
  cluster.apps = [cluster.first.with({ topic })]
  await cluster.first.node.ready()
  const invitation = await cluster.invitation()
  for (const app of others) {
    await app.raft('rejoin')
    cluster.apps.push(app.with({ topic: invitation }))
  }
  await cluster.settled()
  await repeatUntilDone(cluster.first, ['files', 'check'])
  await cluster.first.raft('files', 'resume-collection', '--yes')
}

async function restore(cluster: FurnishedCluster, topic: string): Promise<void> {
  const backup = join(temporaryDirectory(), 'backup.raft')
  await cluster.first.raft('snapshot', 'save', backup)
  await Promise.all(cluster.apps.map((app) => app.killAll()))
  await cluster.first.raft('rejoin')
  await cluster.first.raft('snapshot', 'restore', backup)
  await rebuild(cluster, topic)
}

const PROCEDURES: Record<string, (cluster: FurnishedCluster) => Promise<unknown>> = {
  async rotate({ first, apps }) {
    await first.raft('token', 'rotate')
    await Promise.all(apps.map((app) => app.killAll()))
    for (const { node } of apps) node.restart()
    await first.until('instance')
    await first.raft('functions', 'rollback', 'stateful')
    await first.raft('deploy', STATEFUL_APP)
  },

  async revoke(cluster) {
    const { first, keys } = cluster
    const stolen = cluster.apps.pop() as AppNode
    const ofApp = await cluster.keysOf('fn_stateful', 'fn-stateful')
    const statusOf = async (used: Credentials, path: string) =>
      (await raw(await endpointOf(first.node), used, { path })).status
    assert.is(await statusOf(ofApp, '/fn-stateful'), 200)
    await first.raft('user', 'add', 'boss', '--admin')
    const ofAdmin = await cluster.keysOf('boss', 'files')
    assert.is(await statusOf(ofAdmin, '/files'), 200)
    const id = await idOf(stolen)
    await stolen.killAll()
    await first.until('object-write/during?1')
    const instance = await first.ask('instance')
    const { code, stderr } = await first.attempt(['members', 'remove', id, '--revoke'])
    assert.is(code, 0, stderr)
    assert.equal(
      [await statusOf(ofApp, '/fn-stateful'), await statusOf(keys, '/files')],
      [403, 200],
    )
    assert.is(await statusOf(ofAdmin, '/files'), 403)
    assert.is(await statusOf(await cluster.keysOf('boss', 'files'), '/files'), 200)
    assert.match(stderr, /administrators end too: boss\..*which stay valid: alice\./s)
    const printed = await first.raft('token', 'rotate', '--revoke', '--replace-keys')
    assert.is(await statusOf(keys, '/files'), 403)
    cluster.token = /of alice: (\S+)/.exec(printed)?.[1] as string
    cluster.keys = await cluster.keysOf('alice', 'files')
    assert.equal(
      [await first.ask('object-write/during?2'), await first.ask('instance')],
      ['2', instance],
    )
    await cluster.add()
  },

  async leave(cluster) {
    const leaving = cluster.apps.shift() as AppNode
    await leaving.raft('leave')
    await leaving.node.running.ended()
    await cluster.add()
  },

  async rejoin(cluster) {
    const app = cluster.apps.shift() as AppNode
    const id = await idOf(app)
    await app.node.stop()
    await app.raft('rejoin')
    await cluster.first.raft('members', 'remove', id)
    cluster.apps.push(app.with({ topic: await cluster.invitation() }))
  },

  async replace(cluster) {
    const next = await idOf(await cluster.add())
    const dead = cluster.apps.shift() as AppNode
    const command = ['members', 'replace', await idOf(dead), '--with', next]
    await dead.killAll()
    await repeatUntilDone(cluster.first, command)
  },

  async recover(cluster) {
    const { first, apps } = cluster
    const { clusterId } = await first.node.status()
    await Promise.all(apps.map((app) => app.killAll()))
    await first.raft('recover', '--confirm', `${clusterId}`.slice(0, 8))
    await rebuild(cluster, topicOf(first))
  },

  restore: (cluster) => restore(cluster, topicOf(cluster.first)),

  async 'restore under a new topic'(cluster) {
    await restore(cluster, randomTopic())
    cluster.keys = await cluster.keysOf('alice', 'files')
  },
}

let handedOn: FurnishedCluster | null = null
test.after(cleanUp)

const withRelease = haveRelease(LAST_RELEASE) ? test : test.skip
withRelease('upgrade', async () => {
  handedOn = null
  await cleanUp()
  const cluster = await new FurnishedCluster().start({
    topic: randomTopic(),
    cli: releaseCli(LAST_RELEASE),
  })
  // All nodes are upgraded at once, because the tests in upgrade/ cover the rolling upgrade.
  await Promise.all(cluster.apps.map(({ node }) => node.stop()))
  cluster.apps = cluster.apps.map((app) => app.with({ cli: CLI }))
  await cluster.check()
  await eventually(
    'the level',
    async () => (await cluster.first.node.status()).featureLevel === FEATURE_LEVEL,
  )
  handedOn = cluster
})

for (const [name, run] of Object.entries(PROCEDURES)) {
  test(name, async () => {
    if (handedOn === null) await cleanUp()
    const cluster = handedOn ?? (await new FurnishedCluster().start({ topic: randomTopic() }))
    handedOn = null
    await cluster.settled()
    await run(cluster)
    await cluster.check()
    handedOn = cluster
  })
}

test.run()
