/** The quorum write of a new chunk. Each test decides when and how each member's write ends. */
import { setImmediate as nextTurn } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { CHUNK_BYTES, chunkName, type StoreRecord } from '../../../node/state/catalog/records.ts'
import { Layout } from '../../../objects/chunks/placement.ts'
import { ranked } from '../../../objects/chunks/ranking.ts'
import { type Spread, Spreader } from '../../../objects/chunks/spreader.ts'
import type { ObjectError } from '../../../objects/errors.ts'
import { FakeHost } from './fake-host.ts'

const ID = new FakeHost().randomId()
const FILE = { store: ID, name: chunkName(ID, 0), size: CHUNK_BYTES, crc: 0 }
const STORE: StoreRecord = { id: ID, away: [], full: [], leaving: [], isHeld: false }
const RANKING = ranked(FILE.name, [1, 2, 3, 4, 5])
const [n1, n2, n3, n4, n5] = RANKING as [number, number, number, number, number]

/** One call of `spread`, and what has come of it so far. */
class Attempt {
  readonly writes = new Map<number, (failure?: string) => void>()
  spread: Spread | null = null
  error: ObjectError | null = null
  isSettled = false

  get writing(): number[] {
    return [...this.writes.keys()]
  }

  async end(member: number, failure?: string): Promise<void> {
    const end = this.writes.get(member)
    assert.ok(end, `member ${member} must be writing`)
    this.writes.delete(member)
    end(failure)
    await nextTurn()
  }
}

/** Returns a function that starts the write of a chunk, always on the same Spreader. */
function cluster(
  size: number,
  down: number[] = [],
  host = new FakeHost(),
  zones = '',
  voters = RANKING,
  distant: number[] = [],
  diskless: number[] = [],
): (marks?: Partial<StoreRecord>, isOfApp?: boolean, zonesMin?: number) => Attempt {
  const members = RANKING.slice(0, size)
    .sort()
    .map((memberId) => ({
      memberId,
      zone: zones[RANKING.indexOf(memberId)] ?? '',
      isVoter: voters.includes(memberId),
      isDistant: distant.includes(memberId),
      isReachable: !down.includes(memberId),
      ...(diskless.includes(memberId) && { capacity: 0 }),
    }))
  host.cluster = { ...host.cluster, self: n1, isLeader: false, members }
  const attempts = new Map<Uint8Array, Attempt>()
  const spreader = new Spreader(host, {
    writeNew: (member, _, bytes) =>
      new Promise((resolve, reject) => {
        const { writes } = attempts.get(bytes) as Attempt
        writes.set(member, (failure) => (failure ? reject(new Error(failure)) : resolve()))
      }),
  })
  return (marks, isOfApp = false, zonesMin = 1) => {
    const attempt = new Attempt()
    const bytes = new Uint8Array(0)
    attempts.set(bytes, attempt)
    spreader
      .spread(new Layout(n1, members, { ...STORE, ...marks }), FILE, bytes, {
        isOfApp,
        zones: zonesMin,
      })
      .then(
        async (spread) => {
          attempt.spread = spread
          await spread.settled
          attempt.isSettled = true
        },
        (error) => {
          attempt.error = error
        },
      )
    return attempt
  }
}

test('the next member replaces one that fails, and a late copy joins the holders', async () => {
  const attempt = cluster(5)()
  assert.equal(attempt.writing, [n1, n2, n3])
  await attempt.end(n2, 'EIO')
  assert.equal(attempt.writing, [n1, n3, n4])
  await attempt.end(n1)
  assert.is(attempt.spread, null)
  await attempt.end(n4)
  assert.equal([attempt.spread?.holders, attempt.isSettled], [[n1, n4], false])
  await attempt.end(n3)
  assert.equal([attempt.spread?.holders, attempt.isSettled], [[n1, n4, n3], true])
})

test("with one voter its copy is enough, and the stand-by's is not", async () => {
  const start = cluster(2, [], new FakeHost(), 'ab', [n1])
  const alone = start()
  const without = start()
  const zoned = start({}, false, 2)
  for (const attempt of [alone, zoned]) {
    await attempt.end(n1)
    assert.is(attempt.spread, null)
    await attempt.end(n2, 'EIO')
  }
  await without.end(n2)
  await without.end(n1, 'EIO')
  assert.equal(
    [alone.spread?.holders, without.error?.code, zoned.error?.code],
    [[n1], 'ServiceUnavailable', 'ServiceUnavailable'],
  )
})

test('of two members with files among three voters, one is enough, but only after the other has failed', async () => {
  const host = new FakeHost()
  const start = cluster(3, [], host, '', RANKING, [], [n3])
  const attempt = start()
  const failing = start()
  await attempt.end(n2)
  await host.run(5000)
  assert.is(attempt.spread, null)
  await attempt.end(n1, 'the link is down')
  await failing.end(n1, 'EIO')
  await failing.end(n2, 'EIO')
  assert.equal([attempt.spread?.holders, failing.error?.code], [[n2], 'ServiceUnavailable'])
})

test('a hung stand-by delays one chunk, gets a bounded number, and is awaited again later', async () => {
  const host = new FakeHost()
  const start = cluster(2, [], host, '', [n1])
  const late = []
  for (let at = 0; at < 12; at++) {
    const attempt = start({}, true)
    await attempt.end(n1)
    if (at === 0) await host.run(1001)
    assert.equal(attempt.spread?.holders, [n1])
    if (attempt.writing.length > 0) late.push(attempt)
  }
  assert.is(late.length, 8)
  for (const attempt of late) await attempt.end(n2)
  const attempt = start()
  await attempt.end(n1)
  assert.is(attempt.spread, null)
})

test('a chunk crosses the uplink once, and again only if that copy fails', async () => {
  const attempt = cluster(3, [], new FakeHost(), '', RANKING, [n2, n3])()
  assert.equal(attempt.writing, [n1, n2])
  await attempt.end(n2, 'EIO')
  assert.equal(attempt.writing, [n1, n3])
  assert.equal(cluster(3, [], new FakeHost(), '', RANKING, [n3])().writing, [n1, n2, n3])
})

test('the spared member gets a copy when a write takes longer than a thin line explains', async () => {
  for (const [done, hung, afterMs] of [
    [n1, n2, 11_000],
    [n2, n1, 1000],
  ] as const) {
    const host = new FakeHost()
    const attempt = cluster(3, [], host, '', RANKING, [n2, n3])()
    await attempt.end(done)
    await host.run(afterMs)
    assert.equal(attempt.writing, [hung])
    await host.run(1500)
    await attempt.end(n3)
    assert.equal(attempt.spread?.holders, [done, n3])
  }
})

test('a copy that fails after the majority is left to repair', async () => {
  const attempt = cluster(5)()
  await attempt.end(n1)
  await attempt.end(n2)
  await attempt.end(n3, 'EIO')
  assert.equal([attempt.spread?.holders, attempt.writing, attempt.isSettled], [[n1, n2], [], true])
})

test('a full or leaving member gets a copy only if the majority needs it', async () => {
  const attempt = cluster(5, [n4])({ full: [n1], leaving: [n2] })
  assert.equal(attempt.writing, [n3, n5])
  await attempt.end(n3, 'EIO')
  assert.equal(attempt.writing, [n5, n1])
  await attempt.end(n1, 'ENOSPC')
  assert.equal(attempt.writing, [n5, n2])
})

for (const failure of [undefined, 'EIO']) {
  test(`a member with 16 MiB of late copies is skipped until one ${failure ? 'fails' : 'is synced'}`, async () => {
    const start = cluster(3)
    const late = Array.from({ length: 2 ** 24 / CHUNK_BYTES }, () => start())
    for (const attempt of late) {
      assert.equal(start().writing, [n1, n2, n3])
      await attempt.end(n2)
      await attempt.end(n3)
    }
    assert.equal(start().writing, [n2, n3])
    await late[0]?.end(n1, failure)
    assert.equal(start().writing, [n1, n2, n3])
  })
}

test('the error names a full disk before other causes, once every write has ended', async () => {
  const attempt = cluster(3)()
  await attempt.end(n1, 'EIO')
  await attempt.end(n2, 'ENOSPC')
  assert.is(attempt.error, null)
  await attempt.end(n3)
  assert.is(attempt.error?.code, 'InsufficientStorage')
  assert.is(attempt.error?.message, '2 copies are required, but 1 could be written: ENOSPC')
})

test('members that are out of reach do not lower the majority', async () => {
  const alone = cluster(3, [n2, n3])()
  const noMember = cluster(0)()
  await alone.end(n1)
  for (const { error } of [alone, noMember]) {
    assert.is(error?.code, 'ServiceUnavailable')
    assert.match(`${error?.message}`, 'the other members are out of reach')
  }
})

test('whichever members fail, a write succeeds exactly when enough others work', async () => {
  for (const size of [1, 2, 3, 4, 5]) {
    const needed = size === 1 ? 1 : 2
    for (let bits = 0; bits < 2 ** size; bits++) {
      const working = RANKING.filter((_, at) => bits & (1 << at))
      for (const oldestOrNewest of [0, -1]) {
        const attempt = cluster(size)({ full: [n2] })
        const synced: number[] = []
        while (attempt.writing.length > 0) {
          assert.ok(synced.length + attempt.writing.length <= 3)
          const member = attempt.writing.at(oldestOrNewest) as number
          if (working.includes(member)) synced.push(member)
          await attempt.end(member, working.includes(member) ? undefined : 'EIO')
          assert.equal(attempt.spread?.holders, synced.length >= needed ? synced : undefined)
        }
        assert.is(attempt.isSettled, working.length >= needed)
        assert.is(attempt.error === null, working.length >= needed)
      }
    }
  }
})

test("an app's chunk waits for three of five voters, and not for a silent one", async () => {
  const host = new FakeHost()
  const attempt = cluster(5, [], host)({}, true)
  await attempt.end(n1)
  await attempt.end(n2)
  await host.run(600)
  assert.equal([attempt.spread, attempt.writing], [null, [n3, n4]])
  await attempt.end(n4)
  assert.equal(attempt.spread?.holders, [n1, n2, n4])
  await host.run(2000)
  assert.equal(attempt.writing, [n3])
})

test('an app has one copy more than voters may fail, unless their disks are full', () => {
  const copiesOf = (length: number, isOfApp: boolean, full: number[] = []) => {
    const members = Array.from({ length }, (_, at) => ({
      memberId: at + 1,
      isVoter: true,
      isReachable: true,
    }))
    const layout = new Layout(1, members, { ...STORE, full })
    const targets = layout.targetsOf({ ...FILE, version: 0, holders: [], isOfApp })
    return `${layout.copiesRequired(isOfApp)} of ${targets.length}`
  }
  assert.equal(
    [1, 3, 5, 7].map((size) => copiesOf(size, true)),
    ['1 of 1', '2 of 3', '3 of 3', '4 of 4'],
  )
  assert.equal(
    [copiesOf(7, false), copiesOf(5, true, [1, 2]), copiesOf(5, true, [1, 2, 3])],
    ['2 of 3', '3 of 3', '2 of 2'],
  )
})

test('another zone gets one copy of a new chunk, and the upload does not wait for it', async () => {
  const attempt = cluster(5, [], new FakeHost(), 'abbaa')()
  assert.equal(attempt.writing, [n1, n2, n4])
  await attempt.end(n1)
  await attempt.end(n4)
  assert.equal(attempt.spread?.holders, [n1, n4])
})

for (const failure of [undefined, 'ENOSPC']) {
  test(`a write that requires two zones ${failure ? 'fails without' : 'waits for'} the second`, async () => {
    const attempt = cluster(5, [], new FakeHost(), 'aaabb')({}, false, 2)
    await attempt.end(n1)
    await attempt.end(n2)
    await attempt.end(n4, 'EIO')
    assert.equal([attempt.spread, attempt.writing], [null, [n5]])
    await attempt.end(n5, failure)
    if (failure)
      assert.match(`${attempt.error?.status} ${attempt.error?.message}`, /507 .*second zone/)
    else assert.equal(attempt.spread?.holders, [n1, n2, n5])
  })
}

test.run()
