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
  questions = 0
  /** Both of its clocks stand still during this time, and it answers nothing. */
  paused = { fromMs: 0, forMs: 0 }
  readonly store: ObjectStore
  readonly #shared: FakeHost

  constructor(shared: FakeHost, self: number, nodes: readonly TestNode[]) {
    const pausedMs = (): number =>
      Math.min(this.paused.forMs, Math.max(0, shared.nowMs() - this.paused.fromMs))
    const own: Partial<Host> = {
      nowMs: () => shared.nowMs() - pausedMs(),
      wallClockMs: () => shared.wallClockMs() - pausedMs(),
      view: () => ({
        self,
        leader: 3,
        isLeader: self === 3,
        departures: this.departures,
        members: this.members.map((id) => ({ memberId: id, isReachable: !!nodes[id - 1]?.isUp })),
      }),
      ask: async (member, question) => {
        const node = nodes[member - 1]
        this.questions++
        if (!node?.isUp) throw new Error('the member is down')
        const leftMs = node.paused.fromMs + node.paused.forMs - shared.nowMs()
        if (leftMs > 0) await shared.sleep(leftMs)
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

  async put(etag: string, uploadMs = 0, to = key): Promise<string> {
    const caller = { ...ROOT, since: momentOn(this.store.host), hasGivenUp: () => false }
    await this.#shared.sleep(uploadMs)
    const request = { bucket, key: to, attributes: { headers: [] }, condition: {} }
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

test('a slow write stays, although an older upload ends while it waits', async () => {
  const { shared, slow, other, outcomeOf } = await open()
  const abandoned = other.put('abandoned', 2000)
  await shared.run(1000)
  slow.delaysMs = [2500]
  assert.equal(await outcomeOf(abandoned, slow.put('later')), ['done', 'done', 'later'])
})

test('a slow write is never dropped for an earlier one at a node whose clocks stood still', async () => {
  const outcomes = new Set<string>()
  for (const forMs of [0, 300, 600, 700, 1000, 4000, 30_000]) {
    const { shared, slow, other, outcomeOf } = await open()
    const earlier = other.put('earlier')
    await shared.run(50)
    assert.is(await earlier, 'done')
    other.paused = { fromMs: shared.nowMs(), forMs }
    await shared.run(500)
    slow.isLagging = true
    slow.delaysMs = [2500]
    outcomes.add((await outcomeOf(slow.put('slow'))).join())
  }
  assert.equal([...outcomes], ['done,slow', 'ServiceUnavailable,earlier'])
})

test('two slow writes at different nodes both succeed, however far apart they arrive', async () => {
  for (const afterMs of [0, 3, 10, 39, 41, 69, 71, 240, 260, 1000]) {
    const { shared, slow, other, outcomeOf } = await open()
    slow.delaysMs = [2600]
    const first = slow.put('first')
    await shared.run(afterMs)
    other.delaysMs = [2500 - afterMs]
    const [one, two, stayed] = await outcomeOf(first, other.put('second'))
    assert.equal([one, two], ['done', 'done'], `${afterMs} ms`)
    if (afterMs > 40) assert.is(stayed, 'second')
  }
})

test('a steady flow of writes asks no member, and writes that stall together ask each once', async () => {
  const { shared, slow, outcomeOf } = await open()
  for (let at = 0; at < 50; at++) {
    slow.delaysMs = [30]
    void slow.put(`${at}`, 0, `key ${at}`)
    await shared.run(10)
  }
  await outcomeOf()
  assert.is(slow.questions, 0)
  slow.delaysMs = [500, 500, 500]
  await outcomeOf(slow.put('a'), slow.put('b'), slow.put('c'))
  assert.is(slow.questions, 2)
})

test('a member that does not answer has one open question, and gets one more afterwards', async () => {
  const { shared, slow, other, leader } = await open()
  for (const node of [other, leader]) node.paused = { fromMs: shared.nowMs(), forMs: 10_000 }
  for (let at = 0; at < 30; at++) {
    slow.delaysMs = [50]
    void slow.put(`${at}`)
    await shared.run(100)
  }
  assert.is(slow.questions, 2)
  await shared.run(10_000)
  assert.is(slow.questions, 4)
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
