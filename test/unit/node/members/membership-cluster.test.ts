/**
 * Members join, change their role and leave, in a whole simulated cluster: the production node, its
 * founding, its log and its links.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { ChangeRequest } from '../../../../node/members/change-request.ts'
import { KvMachine } from '../../../../node/state/kv/kv.ts'
import { SimulatedCluster, SimulatedRequestError } from '../../../../node/testing/testing.ts'
import { encodeKvOperation } from '../../../../protocol/protocol.ts'

const members = suite('members come and go')

function made(seed: number, nodes = 3): SimulatedCluster {
  const cluster = new SimulatedCluster({ machine: () => new KvMachine(), seed, nodes })
  cluster.untilReady()
  return cluster
}

function put(cluster: SimulatedCluster, node: number, key: string): void {
  const bytes = new TextEncoder().encode(key)
  const operation = { type: 'put', key: bytes, value: bytes, condition: { type: 'none' } } as const
  cluster.apply(node, encodeKvOperation(operation))
}

/** `voters|learners` as the node sees them. */
function shape(cluster: SimulatedCluster, node: number): string {
  const all = cluster.status(node)?.members ?? []
  const ids = (role: string) =>
    all
      .filter((one) => one.role === role)
      .map((one) => one.memberId)
      .join(' ')
  return `${ids('voter')}|${ids('learner')}`
}

/** Returns null if the change is made. */
function refusalOf(
  cluster: SimulatedCluster,
  node: number,
  request: ChangeRequest,
): SimulatedRequestError | null {
  try {
    cluster.changeMembers(node, request)
    return null
  } catch (error) {
    if (error instanceof SimulatedRequestError) return error
    throw error
  }
}

/** Starts a node and has it admitted by hand. */
function admit(cluster: SimulatedCluster, through = 0): number {
  const node = cluster.join()
  const id = `n${node + 1}`
  cluster.until(() => {
    try {
      if (cluster.status(node)?.memberId === null) {
        cluster.changeMembers(through, { verb: 'add', id })
      }
    } catch (error) {
      if (!(error instanceof SimulatedRequestError)) throw error
    }
    return cluster.status(node)?.memberId !== null && cluster.status(node)?.members.length !== 0
  })
  cluster.untilReady()
  return node
}

members('a late node is admitted, catches up, becomes a voter, and its vote is needed', () => {
  const cluster = made(1)
  for (let i = 0; i < 20; i++) put(cluster, i % 3, `k${i}`)
  const late = admit(cluster)
  assert.is(shape(cluster, 0), '1 2 3|4')
  const report = cluster.changeMembers(1, { verb: 'promote', id: 'n4' })
  assert.equal(report.voters, [1, 2, 3, 4])
  assert.equal(report.changes, ['member 4 (n4) becomes a voter'])
  cluster.untilReady()
  cluster.run(2000)
  assert.equal(cluster.stateHash(late)?.hash, cluster.stateHash(0)?.hash)
  for (const node of [1, 2]) cluster.kill(node)
  assert.throws(() => cluster.query(0, new Uint8Array(0), 'linearizable', 5000))
})

members('a voter is replaced in one step, and the one that has gone is told and stops', () => {
  const cluster = made(2)
  put(cluster, 0, 'a')
  admit(cluster)
  const { leader } = cluster
  const gone = [0, 1, 2].find((node) => node !== leader) as number
  const report = cluster.changeMembers(leader as number, {
    verb: 'replace',
    id: `n${gone + 1}`,
    with: 'n4',
  })
  assert.is(report.voters.length, 3)
  assert.ok(report.voters.includes(4))
  cluster.until(() => cluster.status(gone) === null)
  put(cluster, 3, 'b')
})

members('the leader removes itself: it hands over, and the others go on at once', () => {
  const cluster = made(3)
  put(cluster, 0, 'a')
  const leader = cluster.leader as number
  const other = (leader + 1) % 3
  cluster.changeMembers(other, { verb: 'remove', id: `n${leader + 1}` })
  cluster.until(() => cluster.status(leader) === null)
  cluster.until(() => cluster.leader !== null)
  put(cluster, other, 'b')
  assert.is(shape(cluster, other).split('|')[0]?.split(' ').length, 2)
})

members('a removed node that was away is told when it comes back', () => {
  const cluster = made(4)
  const away = [0, 1, 2].find((node) => node !== cluster.leader) as number
  cluster.kill(away)
  cluster.changeMembers(cluster.leader as number, { verb: 'remove', id: `n${away + 1}` })
  cluster.start(away)
  cluster.until(() => cluster.status(away) === null)
  const others = [0, 1, 2].filter((node) => node !== away)
  put(cluster, others[0] as number, 'b')
})

members(
  'what would cost the quorum is refused, and so is a configuration that is not the one named',
  () => {
    const cluster = made(5)
    admit(cluster)
    const refusals = [
      { verb: 'promote', id: 'n4', ifConfig: 1 },
      { verb: 'promote', id: 'n9' },
      { verb: 'demote', id: 'n4' },
    ] as const
    const codes = refusals.map((request) => refusalOf(cluster, 0, request)?.code)
    assert.equal(codes, ['compare-failed', 'not-found', 'bad-request'])
    // Two of the three voters are up, but they would be no majority of four.
    const leader = cluster.leader as number
    for (const node of [3, (leader + 1) % 3]) cluster.powerCut(node)
    const refusal = refusalOf(cluster, leader, { verb: 'promote', id: 'n4' })
    assert.equal([refusal?.code, refusal?.maybeApplied], ['unsafe', false])
    assert.match(`${refusal?.message}`, 'a majority of the voters before or after the change')
    assert.is(shape(cluster, leader), '1 2 3|4')
    put(cluster, leader, 'the quorum stands')
  },
)

members('a dry run tells what would be, and changes nothing', () => {
  const cluster = made(6)
  admit(cluster)
  const report = cluster.changeMembers(0, { verb: 'promote', id: 'n4', dryRun: true })
  assert.ok(report.dryRun)
  assert.equal(report.voters, [1, 2, 3, 4])
  assert.is(shape(cluster, 0), '1 2 3|4')
  const back = cluster.changeMembers(0, { verb: 'demote', id: 'n2', dryRun: true })
  assert.match(back.changes.join(), /^member \d \(n2\) becomes a stand-by$/)
})

members(
  'a node that waits for admission survives its own restarts, and keeps its member id after one',
  () => {
    const cluster = made(7)
    const late = cluster.join()
    cluster.until(() => cluster.status(late)?.clusterId !== null)
    cluster.run(3000)
    cluster.powerCut(late)
    cluster.start(late)
    cluster.until(() => cluster.status(late)?.clusterId !== null)
    cluster.run(1000)
    cluster.changeMembers(1, { verb: 'add', id: 'n4' })
    cluster.untilReady()
    assert.is(cluster.status(late)?.memberId, 4)
    cluster.kill(late)
    cluster.start(late)
    cluster.untilReady()
    assert.is(cluster.status(late)?.memberId, 4)
  },
)

members('a removed node is not let in again as it is, even before it knows', () => {
  const cluster = made(8)
  const late = admit(cluster)
  cluster.pause(late)
  cluster.changeMembers(0, { verb: 'remove', id: 'n4' })
  assert.is(refusalOf(cluster, 0, { verb: 'add', id: 'n4' })?.code, 'not-found')
})

/** Replaces the voter by a new node and waits until the one before has stopped. */
function replace(cluster: SimulatedCluster, old: number, through: number): number {
  const fresh = admit(cluster, through)
  const names = { id: `n${old + 1}`, with: `n${fresh + 1}` }
  cluster.changeMembers(through, { verb: 'replace', ...names })
  cluster.until(() => cluster.status(old) === null)
  cluster.untilReady()
  return fresh
}

members(
  'a member that slept follows voters of which it has never heard, and its vote counts',
  () => {
    const cluster = made(9)
    put(cluster, 0, 'a')
    const asleep = [0, 1, 2].find((node) => node !== cluster.leader) as number
    const [first, second] = [0, 1, 2].filter((node) => node !== asleep) as [number, number]
    cluster.kill(asleep)
    const fourth = replace(cluster, first, second)
    const fifth = replace(cluster, second, fourth)
    cluster.kill(fifth)
    cluster.start(asleep)
    cluster.until(() => cluster.status(asleep)?.members.some(({ name }) => name === 'n5') === true)
    put(cluster, asleep, 'b')
    assert.equal(cluster.status(asleep)?.alarms, [])
  },
)

members('a member that was removed when all voters it knew were gone says what to do', () => {
  const cluster = made(10)
  const asleep = [0, 1, 2].find((node) => node !== cluster.leader) as number
  const [first, second] = [0, 1, 2].filter((node) => node !== asleep) as [number, number]
  cluster.kill(asleep)
  const fourth = replace(cluster, first, second)
  replace(cluster, second, fourth)
  cluster.changeMembers(fourth, { verb: 'remove', id: `n${asleep + 1}` })
  // The leader briefly keeps sending entries to a member that it has removed.
  cluster.run(10_000)
  cluster.start(asleep)
  // It also says that it reaches none of the voters it knew.
  const alarm = () =>
    cluster.status(asleep)?.alarms.find(({ kind }) => kind === 'removal-unconfirmed')
  cluster.until(() => alarm() !== undefined)
  assert.match(alarm()?.detail ?? '', /rejoin/)
  assert.is(cluster.status(asleep)?.members.length, 3, 'it has learned nothing new')
})

members('every member shows the alarms of whoever leads', () => {
  const autopilot = { maxVoters: 3, replaceAfterMs: 60_000, admit: 'approve' } as const
  const cluster = new SimulatedCluster({ machine: () => new KvMachine(), seed: 5, autopilot })
  cluster.untilReady()
  const alarmsAt = (node: number): string[] =>
    (cluster.status(node)?.alarms ?? []).map(({ kind }) => kind)
  const first = cluster.leader as number
  const gone = (first + 1) % 3
  const others = [0, 1, 2].filter((node) => node !== gone)
  cluster.changeMembers(first, { verb: 'remove', id: `n${gone + 1}` })
  cluster.until(() => others.every((node) => alarmsAt(node).join() === 'even-voters'))
  const [{ since } = { since: '' }] = cluster.status(others[0] as number)?.alarms ?? []
  assert.match(since, /^2026-/)

  // Two voters, and a leader that is another one: what was its own alarm is now one that it hears
  // of.
  cluster.kill(first)
  cluster.start(first)
  cluster.untilReady()
  cluster.until(() => others.every((node) => alarmsAt(node).join() === 'even-voters'))
  const late = admit(cluster, first)
  cluster.until(() => [...others, late].every((node) => alarmsAt(node).length === 0))
})

members.run()
