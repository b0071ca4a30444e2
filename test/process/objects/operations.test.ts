// timeout: 600 s
// long
/**
 * What an operator does with a cluster that has objects: status, metrics, removing members, backup,
 * restore and recovery.
 */
import { randomBytes } from 'node:crypto'
import { rmSync } from 'node:fs'
import { basename, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { askFiles } from '../../../client/file-requests.ts'
import { ranked } from '../../../objects/chunks/ranking.ts'
import type { ObjectsStatus } from '../../../protocol/status.ts'
import { patience } from '../../support/patience.ts'
import { loseCopy } from '../../support/process/chunk-damage.ts'
import {
  agreed,
  cleanUp,
  eventually,
  http,
  type NodeProcess,
  raft,
  TOPIC,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import {
  asAdmin,
  type Credentials,
  chunkFilesOf,
  endpointOf,
  raw,
  startS3Cluster,
  startS3Node,
} from '../../support/process/s3-cluster.ts'

/** An object of this size is one chunk. */
const BYTES = 100_000
const ATTEMPTS_MAX = 5

const operations = suite('operating a cluster with objects')
operations.after.each(cleanUp)

const dataOf = (node: NodeProcess) => node.options.data as string
const run = (node: NodeProcess, ...args: string[]) => raft([...args, '--data', dataOf(node)])
const chunksOf = (node: NodeProcess) =>
  chunkFilesOf(node)
    .map((path) => basename(path))
    .sort()

async function succeeds(node: NodeProcess, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await run(node, ...args)
  assert.is(code, 0, stderr)
  return stdout
}

/** Repeats the request while the cluster has no leader, and returns the body of its answer. */
async function send(
  node: NodeProcess,
  keys: Credentials,
  method: string,
  path: string,
  body?: Buffer,
): Promise<Buffer> {
  const endpoint = await endpointOf(node)
  let last = ''
  return eventually(
    () => `${method} ${path}; last answer: ${last}`,
    async () => {
      const answer = await raw(endpoint, keys, { method, path, ...(body && { body }) })
      last = `${answer.status} ${answer.body}`
      return (answer.status < 300 || answer.code === 'BucketAlreadyOwnedByYou') && answer.body
    },
  )
}

async function reaches(node: NodeProcess, wanted: Partial<ObjectsStatus>): Promise<void> {
  let last: ObjectsStatus | undefined
  await eventually(
    () => `objects with ${JSON.stringify(wanted)}; last: ${JSON.stringify(last)}`,
    async () => {
      last = (await node.status()).objects
      return Object.entries(wanted).every(
        ([name, value]) => last?.[name as keyof ObjectsStatus] === value,
      )
    },
  )
}

/**
 * Runs a command until it prints `pattern`. It gets a few attempts, because an election can cause
 * another answer.
 */
async function answers(node: NodeProcess, args: readonly string[], pattern: RegExp) {
  for (let attempt = 1; ; attempt++) {
    const result = await run(node, ...args)
    const printed = result.stdout + result.stderr
    if (pattern.test(printed)) return result
    assert.ok(
      attempt < ATTEMPTS_MAX,
      `${args.join(' ')} must print ${pattern}, but printed ${printed}`,
    )
    await sleep(1000 * patience())
  }
}

/** Starts a cluster with the object /bucket/kept, which has all its copies. */
async function startWithObject(count: number, args: readonly string[] = []) {
  const cluster = await startS3Cluster(count, { args })
  const [first] = cluster.nodes as [NodeProcess]
  const kept = randomBytes(BYTES)
  await send(first, cluster.credentials, 'PUT', '/bucket')
  await send(first, cluster.credentials, 'PUT', '/bucket/kept', kept)
  for (const node of cluster.nodes) {
    await reaches(node, { chunks: 1, missingCopies: 0 })
    await eventually('no file of a repeated PUT', () => chunksOf(node).length <= 1)
  }
  return { ...cluster, first, kept }
}

/** Starts a node on the data directory of a stopped one, as a member of the given cluster. */
function startOn(old: NodeProcess, clusterId: string): Promise<NodeProcess> {
  return startS3Node({
    data: dataOf(old),
    env: old.options.env ?? {},
    topic: `${TOPIC}.${clusterId}`,
  })
}

async function resumeCollection(node: NodeProcess): Promise<void> {
  await eventually('that collection resumes', () =>
    asAdmin(node, (admin) => askFiles(admin, 'resumeCollection', {})).then(
      () => true,
      () => false,
    ),
  )
}

operations('status and metrics follow the copies, and no removal takes the last one', async () => {
  const { nodes, first, credentials, kept } = await startWithObject(5, ['--scrub-interval', '1s'])
  const ids = (await agreed(nodes)).map(({ memberId }) => Number(memberId))
  const [last, second, third, other] = ranked(nodes.flatMap(chunksOf)[0] ?? '', ids).map(
    (id) => nodes[ids.indexOf(id)],
  ) as [NodeProcess, NodeProcess, NodeProcess, NodeProcess]
  const gone = [second, third]
  await eventually('files on exactly the three targets', () =>
    nodes.every((node) => chunksOf(node).length === Number(node === last || gone.includes(node))),
  )
  const { memberId } = await last.status()
  await reaches(first, { fewestCopies: 3 })
  await answers(
    first,
    ['status'],
    /^objects +1 object in 1 bucket, 98 KiB: the data survives the loss of 2 members\ns3 +http:/m,
  )

  for (const node of gone) await node.kill()
  for (const node of [other, last]) await reaches(node, { fewestCopies: 1 })
  await answers(
    other,
    ['status'],
    /one more failure can lose data.*WARNING +member-down.*files\s+have\s+fewer\s+copies/s,
  )
  const metrics = (await http(await last.url(), '/metrics')).text
  for (const line of [
    'fewest_copies 1',
    'missing_copies 2',
    'stored 1',
    `disk_used_bytes ${BYTES}`,
  ])
    assert.match(metrics, `\nraft_p2p_objects_${line}\n`)

  const refusal = new RegExp(
    `member ${memberId} has the only reachable copy of 1 chunk .*Start the members that are down.*--lose-data`,
  )
  const refused = await Promise.all([
    answers(last, ['leave'], refusal),
    answers(other, ['members', 'remove', `${memberId}`, '--json'], refusal),
    answers(other, ['members', 'replace', `${memberId}`], refusal),
    answers(other, ['members', 'remove', `${memberId}`, '--dry-run'], refusal),
  ])
  for (const { code } of refused) assert.is.not(code, 0)
  assert.is(JSON.parse(refused[1].stdout).code, 'unsafe')
  assert.is((await other.status()).members.length, 5)
  assert.equal(await send(other, credentials, 'GET', '/bucket/kept'), kept)

  // The two come back with empty folders while the third holder is down, so its copy is the last
  // one.
  await last.kill()
  for (const node of gone) {
    rmSync(join(dataOf(node), 'objects.d'), { recursive: true })
    node.restart()
  }
  await reaches(other, { unreadableChunks: 1 })
  await answers(
    other,
    ['status'],
    /some data is unreadable.*CRITICAL objects-unreadable.*raft-p2p files check/s,
  )
  await answers(other, ['members', 'remove', `${memberId}`], /Start it again.*--lose-data/)
  // With the flag, `replace` gets as far as the leader, which has no stand-by for it.
  await answers(other, ['members', 'replace', `${memberId}`, '--lose-data'], /stand-by/)
  await eventually('the removal', async () => {
    await run(other, 'members', 'remove', `${memberId}`, '--lose-data')
    return (await other.status()).members.length === 4
  })
})

operations(
  'a restored cluster finds its chunks, and deletes none until the operator agrees',
  async () => {
    const { nodes, first, credentials, kept } = await startWithObject(3)
    const file = join(temporaryDirectory(), 'backup.raft')
    await answers(
      first,
      ['snapshot', 'save', file],
      /^OK .*\nThis snapshot holds only the metadata of objects/,
    )
    const known = chunksOf(first)
    await send(first, credentials, 'PUT', '/bucket/newer', randomBytes(BYTES))
    await reaches(first, { objects: 2, missingCopies: 0 })
    for (const node of nodes) await node.kill()
    const before = nodes.map(chunksOf)
    for (const node of nodes) await succeeds(node, 'rejoin')

    const said = await succeeds(first, 'snapshot', 'restore', file)
    assert.match(
      said,
      /Garbage collection is held.*raft-p2p files check.*raft-p2p files resume-collection/s,
    )
    const clusterId = /now holds cluster (\w+)/.exec(said)?.[1] ?? ''
    const restored = await Promise.all(nodes.map((node) => startOn(node, clusterId)))
    const [leader] = restored as [NodeProcess]
    for (const { memberId } of await agreed(restored)) assert.ok(Number(memberId) > 3)
    await reaches(leader, { objects: 1, fewestCopies: 3, isCollectionHeld: true })
    for (const node of restored)
      assert.equal(await send(node, credentials, 'GET', '/bucket/kept'), kept)
    await answers(leader, ['status'], /WARNING +collection-held/)

    await passRepair(restored, credentials)
    for (const [at, node] of restored.entries())
      assert.equal(
        before[at]?.filter((name) => !chunksOf(node).includes(name)),
        [],
      )
    await resumeCollection(leader)
    for (const node of restored)
      await eventually('only the known chunk', () => `${chunksOf(node)}` === `${known}`)
    assert.equal(await send(leader, credentials, 'GET', '/bucket/kept'), kept)
    assert.not.match((await run(leader, 'status')).stdout, 'collection-held')

    // A member whose chunks all have other copies may go.
    await answers(restored[2] as NodeProcess, ['leave'], /has left/)
    await reaches(leader, { copiesWanted: 2, fewestCopies: 2, missingCopies: 0 })
  },
)

operations('a recovered cluster keeps the chunks that its survivor never heard of', async () => {
  const { nodes, first, credentials, kept } = await startWithObject(3)
  const others = nodes.slice(1) as [NodeProcess, NodeProcess]
  const known = chunksOf(first)
  const { clusterId: oldId } = await first.status()
  await first.kill()
  await send(others[0], credentials, 'PUT', '/bucket/newer', randomBytes(BYTES))
  for (const node of others) await node.kill()
  const newer = others.flatMap(chunkFilesOf).filter((path) => !known.includes(basename(path)))
  assert.ok(newer.length >= 2)

  const said = await succeeds(first, 'recover', '--confirm', oldId?.slice(0, 8) ?? '')
  assert.match(said, /Garbage collection is held.*raft-p2p files resume-collection/s)
  const clusterId = /is now cluster (\w+)/.exec(said)?.[1] ?? ''
  const leader = await startOn(first, clusterId)
  assert.equal(await send(leader, credentials, 'GET', '/bucket/kept'), kept)
  await reaches(leader, { unreadableChunks: 0 })
  assert.not.match((await answers(leader, ['leave'], /no voter left/)).stderr, '--lose-data')
  for (const node of others) await succeeds(node, 'rejoin')
  const recovered = [leader, ...(await Promise.all(others.map((node) => startOn(node, clusterId))))]
  await agreed(recovered)
  await reaches(leader, { objects: 1, fewestCopies: 3, isCollectionHeld: true })

  await passRepair(recovered, credentials)
  assert.equal(
    recovered.flatMap(chunksOf).filter((name) => name === basename(`${newer[0]}`)).length,
    newer.length,
  )
  await resumeCollection(leader)
  for (const node of recovered)
    await eventually('only the known chunk', () => `${chunksOf(node)}` === `${known}`)
})

/**
 * Returns when each node has made a whole repair pass, which would delete its unknown files. A lost
 * copy is made again by one pass, and passes do not overlap. So a pass lies between the first and
 * the third time that the copy comes back. The object is deleted afterwards.
 */
async function passRepair(nodes: readonly NodeProcess[], keys: Credentials): Promise<void> {
  const [first] = nodes as [NodeProcess]
  const before = nodes.flatMap(chunksOf)
  await send(first, keys, 'PUT', '/bucket/probe', randomBytes(BYTES))
  for (const node of nodes) {
    for (let round = 0; round < 3; round++) {
      await reaches(node, { objects: 2, missingCopies: 0 })
      const paths = chunkFilesOf(node).filter((path) => !before.includes(basename(path)))
      for (const path of paths) loseCopy(path)
      await eventually('that the copy comes back', async () => {
        // A read makes the node notice the loss.
        await send(node, keys, 'GET', '/bucket/probe')
        return paths.some((path) => chunksOf(node).includes(basename(path)))
      })
    }
  }
  await send(first, keys, 'DELETE', '/bucket/probe')
}

operations('--lose-data is only for removals', async () => {
  const { code, stderr } = await raft(['members', 'promote', '1', '--lose-data'])
  assert.is(code, 2)
  assert.match(stderr, '--lose-data is for members replace and members remove')
})

operations.run()
