/**
 * A caller gives up a slow write at one node, which does not notice, and writes again at another
 * (rule 65). The three nodes share one catalog, and the third leads.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { type Change, decodeChange, encodeChange } from '../../../node/state/catalog/changes.ts'
import type { Caller, Host } from '../../../objects/host.ts'
import { clusterViewOf } from '../../../objects/in-node/node-host.ts'
import { momentOn } from '../../../objects/moment.ts'
import { ObjectStore } from '../../../objects/store.ts'
import { FakeHost } from './fake-host.ts'

const ROOT: Caller = { rights: () => ({ read: [''], write: [''] }) }
const bucket = 'bucket'
const key = 'a'

class TestNode {
  members = [1, 2, 3]
  departures = 0
  isUp = true
  /** Each of its next writes takes one of these times to reach the log. */
  delaysMs: number[] = []
  /** Its next write has not seen the object. */
  isLagging = false
  readonly store: ObjectStore
  readonly #shared: FakeHost

  constructor(shared: FakeHost, self: number, nodes: readonly TestNode[]) {
    const own: Partial<Host> = {
      view: () => ({
        self,
        leader: 3,
        isLeader: self === 3,
        departures: this.departures,
        members: this.members.map((id) => ({ memberId: id, isReachable: !!nodes[id - 1]?.isUp })),
      }),
      ask: async (member, question) => {
        const node = nodes[member - 1]
        if (!node?.isUp) throw new Error('the member is down')
        return node.store.copies.answer(question)
      },
      write: async (operation) => {
        const { head, body } = decodeChange(operation) ?? (assert.unreachable() as never)
        const sent = this.isLagging ? encodeChange({ ...head, seen: 0 } as Change, body) : operation
        this.isLagging = false
        if (this.delaysMs.length > 0) await shared.sleep(this.delaysMs.shift() as number)
        return shared.write(sent)
      },
    }
    const get = (_: unknown, name: keyof Host) => {
      const value = own[name] ?? shared[name as keyof FakeHost]
      return typeof value === 'function' ? value.bind(shared) : value
    }
    this.#shared = shared
    this.store = new ObjectStore(new Proxy({}, { get }) as Host)
  }

  async put(etag: string, uploadMs = 0): Promise<string> {
    const caller = { ...ROOT, since: momentOn(this.#shared), hasGivenUp: () => false }
    await this.#shared.sleep(uploadMs)
    const request = { bucket, key, attributes: { headers: [] }, condition: {} }
    const payload = { size: 1, bytes: [Buffer.of(1)], digest: () => ({ size: 1, etag }) }
    return this.store.put(caller, request, payload).then(
      () => 'done',
      ({ code }) => code,
    )
  }
}

async function open() {
  const shared = new FakeHost()
  const nodes: TestNode[] = []
  for (const id of [1, 2, 3]) nodes.push(new TestNode(shared, id, nodes))
  const [slow, other, leader] = nodes as [TestNode, TestNode, TestNode]
  await leader.store.createBucket(ROOT, bucket, {})
  void leader.put('old')
  await shared.run(1000)
  /** Returns the answers to the writes, and then the ETag that has stayed. */
  const outcomeOf = async (...writes: Promise<string>[]) => {
    await shared.run(40_000)
    return [...(await Promise.all(writes)), shared.catalog.summary(bucket, key)?.etag]
  }
  return { shared, slow, other, leader, outcomeOf }
}

test('the later write stays, although the abandoned one is applied during its upload', async () => {
  for (const uploadMs of [0, 20, 2000])
    for (const via of ['slow', 'other'] as const) {
      const cluster = await open()
      const { shared, slow, other, outcomeOf } = cluster
      slow.isLagging = uploadMs < 2000
      for (const node of [slow, other]) node.delaysMs = [2500, 2500, 2500, 2500]
      const abandoned = slow.put('abandoned', uploadMs)
      await shared.run(1000)
      const later = cluster[via].put('later', 2000)
      assert.equal(
        await outcomeOf(abandoned, later),
        ['done', 'done', 'later'],
        `${uploadMs} ${via}`,
      )
    }
})

test('a slow write counts as replaced, although an older upload ends after the later one', async () => {
  const { shared, slow, other, outcomeOf } = await open()
  const upload = other.put('upload', 3000)
  await shared.run(500)
  slow.delaysMs = [5000]
  const waiting = slow.put('slow')
  await shared.run(1000)
  const later = other.put('later')
  assert.equal(await outcomeOf(upload, waiting, later), ['done', 'done', 'done', 'upload'])
})

type Cluster = Awaited<ReturnType<typeof open>>

const remove = (node: TestNode): void => {
  node.members = [1, 3]
  node.departures++
}

/** What happens to the node of the later write: before the abandoned write, and after its own. */
const FATES: Record<string, { before?: (of: Cluster) => void; after: (of: Cluster) => void }> = {
  'is down': { after: () => {} },
  'is marked as away': {
    after: ({ shared }) => shared.change({ type: 'mark', member: 2, mark: 'away', isSet: true }),
  },
  'has left': { after: ({ slow, leader }) => [slow, leader].forEach(remove) },
  'has joined unnoticed': {
    before: ({ slow }) => (slow.members = [1, 3]),
    after: () => {},
  },
  'has joined and left unnoticed': {
    before: ({ slow }) => (slow.members = [1, 3]),
    after: ({ leader }) => remove(leader),
  },
}

for (const [fate, { before, after }] of Object.entries(FATES))
  test(`an abandoned write is refused if the node of the later one ${fate}`, async () => {
    const cluster = await open()
    const { shared, slow, other, outcomeOf } = cluster
    before?.(cluster)
    slow.delaysMs = [5000]
    const abandoned = slow.put('abandoned')
    await shared.run(1000)
    const later = other.put('later')
    await shared.run(1000)
    other.isUp = false
    after(cluster)
    assert.equal(await outcomeOf(abandoned, later), ['ServiceUnavailable', 'done', 'later'])
  })

test('an abandoned write is refused if its node has forgotten the later one', async () => {
  const { shared, slow, outcomeOf } = await open()
  const abandoned = slow.put('abandoned', 8000)
  await shared.run(1000)
  const later = slow.put('later')
  await shared.run(1000)
  // These writes arrived before both, so their time must not count for the rows that are forgotten.
  for (let row = 0; row < 9000; row++)
    slow.store.copies.recent.begin([`${row}`], { ms: 0, wallMs: 0 })
  slow.isLagging = true
  slow.delaysMs = [2500]
  assert.equal(await outcomeOf(abandoned, later), ['ServiceUnavailable', 'done', 'later'])
})

test('a slow write is repeated in a cluster that a member has left before it', async () => {
  const { slow, other, leader, outcomeOf } = await open()
  for (const node of [slow, leader]) remove(node)
  other.isUp = false
  slow.isLagging = true
  slow.delaysMs = [2500]
  assert.equal(await outcomeOf(slow.put('slow', 20)), ['done', 'slow'])
})

test('a node counts the members that have left by the ids that were given out', () => {
  const departuresOf = (ids: number[], nextMemberId: number) => {
    const members = ids.map((memberId) => ({ memberId, nodeKey: `${memberId}`, storageId: '' }))
    const runtime = { replica: { committed: { configuration: { members, nextMemberId } } } }
    return clusterViewOf(runtime as never, {} as never, []).departures
  }
  assert.equal(
    [departuresOf([1, 2, 3], 4), departuresOf([1, 3], 4), departuresOf([1, 3], 5)],
    [0, 1, 2],
  )
})

test.run()
