/**
 * Writes of one object meet while some of them are delayed (rule 65). The nodes share one catalog,
 * and do not see a caller go unless a test says so.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Catalog } from '../../../node/state/catalog/catalog.ts'
import { type Change, decodeChange } from '../../../node/state/catalog/changes.ts'
import type { Condition } from '../../../node/state/catalog/conditions.ts'
import { isFenced } from '../../../node/state/catalog/fences.ts'
import { INLINE_BYTES_MAX, KEYS } from '../../../node/state/catalog/records.ts'
import type { Caller, Host } from '../../../objects/host.ts'
import { ObjectStore } from '../../../objects/store.ts'
import { KEPT_FENCE_LEVEL } from '../../../protocol/levels.ts'
import { FakeHost } from './fake-host.ts'

const bucket = 'bucket'
const key = 'a'
const REFUSED = 'ServiceUnavailable'

class TestNode {
  /** Each of its next writes takes one of these times to reach the log, and any other 5 ms. */
  delaysMs: number[] = []
  /** How long a linearizable read takes. */
  readMs = 0
  /** How long it takes to store a copy. A node with this delay uploads large objects. */
  copyMs = 0
  /** Until its next linearizable read, its catalog has the version 0. */
  isLagging = false
  /** Whether it has seen its callers go. */
  isLeft = false
  reads = 0
  attempts = 0
  readonly #store: ObjectStore
  readonly #caller: Caller = {
    rights: () => ({ read: [''], write: [''] }),
    hasGivenUp: () => this.isLeft,
  }

  constructor(shared: FakeHost) {
    const lagging = (catalog: Catalog): Catalog =>
      overlaid(catalog, {
        counter: (row) => (row === KEYS.versions ? { count: 0, bytes: 0 } : catalog.counter(row)),
      })
    const own: Partial<Host> = {
      catchUp: async () => {
        this.reads++
        if (this.readMs > 0) await shared.sleep(this.readMs)
        this.isLagging = false
      },
      read: async (look) => look(this.isLagging ? lagging(shared.catalog) : shared.catalog),
      write: async (operation) => {
        if (isFenced(decodeChange(operation)?.head as Change)) {
          this.attempts++
          await shared.sleep(this.delaysMs.shift() ?? 5)
        }
        return shared.write(operation)
      },
      disk: {
        ...shared.disk,
        write: (...args) => shared.sleep(this.copyMs).then(() => shared.disk.write(...args)),
        edit: (...args) => shared.sleep(this.copyMs).then(() => shared.disk.edit(...args)),
      },
    }
    this.#store = new ObjectStore(overlaid<Host>(shared, own))
  }

  put(etag: string, condition: Condition = {}, to = key): Promise<string> {
    const size = this.copyMs > 0 ? INLINE_BYTES_MAX + 1 : 1
    const request = { bucket, key: to, attributes: { headers: [] }, condition }
    const payload = { size, bytes: [Buffer.alloc(size)], digest: () => ({ size, etag }) }
    return codeOf(this.#store.put(this.#caller, request, payload))
  }

  delete(keys = [key]): Promise<string> {
    const objects = keys.map((one) => ({ key: one, condition: {} }))
    return codeOf(this.#store.change(this.#caller, { type: 'delete', bucket, objects }))
  }

  tag(): Promise<string> {
    return codeOf(this.#store.change(this.#caller, { type: 'tag', bucket, key, tags: [] }))
  }
}

function overlaid<T extends object>(base: T, own: Partial<T>): T {
  const get = (_: unknown, name: string | symbol) => {
    const value = Reflect.get(own, name) ?? Reflect.get(base, name)
    return typeof value === 'function' ? value.bind(base) : value
  }
  return new Proxy({}, { get }) as T
}

function codeOf(write: Promise<unknown>): Promise<string> {
  return write.then(
    () => 'done',
    ({ code }) => code,
  )
}

async function open(level = KEPT_FENCE_LEVEL) {
  const shared = new FakeHost(level)
  const slow = new TestNode(shared)
  const other = new TestNode(shared)
  shared.change({ type: 'createBucket', bucket, store: 'a'.repeat(24), createdMs: 0, settings: {} })
  void other.put('old')
  await shared.run(1000)
  /** Returns the answers to the writes, and then the ETag that has stayed. */
  const outcomeOf = async (...writes: Promise<string>[]) => {
    await shared.run(40_000)
    return [...(await Promise.all(writes)), shared.catalog.summary(bucket, key)?.etag]
  }
  const after = (ms: number, write: () => Promise<string>) => shared.sleep(ms).then(write)
  return { shared, slow, other, outcomeOf, after }
}

test('a prompt write makes no linearizable read', async () => {
  const { slow, outcomeOf } = await open()
  assert.equal(await outcomeOf(slow.put('new')), ['done', 'new'])
  assert.equal([slow.attempts, slow.reads], [1, 0])
})

/**
 * Makes both nodes wait until `endMs`, as a paused leader does, or a disk that stalls only writes.
 */
const STALLS: Record<string, (node: TestNode, leftMs: number) => void> = {
  leader: (node, leftMs) => Object.assign(node, { delaysMs: [leftMs], readMs: leftMs - 105 }),
  disk: (node, leftMs) => Object.assign(node, { delaysMs: [leftMs] }),
}

for (const [what, stall] of Object.entries(STALLS))
  for (const isLeft of [false, true])
    test(`two PUTs wait for the ${what}, and ${isLeft ? 'the abandoned one never stays' : 'both succeed'}`, async () => {
      for (const endMs of [1000, 2500, 20_000])
        for (const afterMs of [0, 3, 110, 800])
          for (const leadMs of [-1, 1]) {
            const { shared, slow, other, outcomeOf, after } = await open()
            stall(slow, endMs - leadMs)
            stall(other, endMs - afterMs + leadMs)
            void shared.sleep(endMs - 2).then(() => [slow, other].map((one) => (one.readMs = 0)))
            const second = after(afterMs, () => {
              slow.isLeft = isLeft && afterMs > 0
              return other.put('second')
            })
            const outcome = await outcomeOf(slow.put('first'), second)
            const isFirstLast = leadMs < 0 && !slow.isLeft
            const first = leadMs < 0 && slow.isLeft ? REFUSED : 'done'
            const expected = [first, 'done', isFirstLast ? 'first' : 'second']
            assert.equal(outcome, expected, `${[endMs, afterMs, leadMs]}`)
          }
    })

test('a write is never dropped for an abandoned one that was ahead of it in a long queue', async () => {
  const { slow, other, outcomeOf, after } = await open()
  for (const node of [slow, other]) node.delaysMs = [5000]
  const later = after(3000, () => {
    slow.isLeft = true
    return other.put('later')
  })
  assert.equal(await outcomeOf(slow.put('abandoned'), later), ['done', REFUSED, 'abandoned'])
})

test('a delayed PUT counts as replaced by one whose caller waited after it had begun', async () => {
  const { slow, other, outcomeOf, after } = await open()
  slow.delaysMs = [5000]
  const writes = [1000, 1100].map((ms) => after(ms, () => other.put(`${ms}`)))
  assert.equal(await outcomeOf(slow.put('slow'), ...writes), ['done', 'done', 'done', '1100'])
})

test('two PUTs both succeed, however long one takes to store its copies', async () => {
  const { slow, other, outcomeOf, after } = await open()
  slow.copyMs = 20_000
  const writes = [slow.put('large'), after(1000, () => other.put('small'))]
  assert.equal(await outcomeOf(...writes), ['done', 'done', 'large'])
})

test('many concurrent PUTs and DELETEs all succeed, each within four attempts', async () => {
  for (const isPut of [() => true, () => false, (at: number) => at % 3 > 0]) {
    const { slow, outcomeOf } = await open()
    const writes = Array.from({ length: 300 }, (_, at) =>
      isPut(at) ? slow.put(`${at}`) : slow.delete(),
    )
    assert.equal([...new Set((await outcomeOf(...writes)).slice(0, -1))], ['done'])
    assert.ok(slow.attempts <= 4 * writes.length, `${slow.attempts}`)
  }
})

test('concurrent changes that all must be applied succeed, and one condition wins', async () => {
  const { slow, outcomeOf } = await open()
  slow.readMs = 150
  const tags = await outcomeOf(...Array.from({ length: 30 }, () => slow.tag()))
  assert.equal([...new Set(tags)], ['done', 'old'])
  const swaps = await outcomeOf(...['a', 'b', 'c'].map((one) => slow.put(one, { match: ['old'] })))
  assert.equal(swaps, ['done', 'PreconditionFailed', 'PreconditionFailed', 'a'])
})

test('a delayed PUT is refused after a change that would have seen it', async () => {
  const laters: [(node: TestNode) => Promise<string>, stays: string | undefined][] = [
    [(node) => node.put('swap', { match: ['old'] }), 'swap'],
    [(node) => node.tag(), 'old'],
    [(node) => node.delete(), undefined],
  ]
  for (const isLagging of [false, true])
    for (const [later, stays] of laters) {
      const { slow, other, outcomeOf, after } = await open()
      Object.assign(slow, { isLagging, delaysMs: [5000] })
      const writes = [after(900, () => other.put('old')), after(1000, () => later(other))]
      assert.equal(await outcomeOf(slow.put('slow'), ...writes), [REFUSED, 'done', 'done', stays])
    }
})

test('a delayed write whose condition fails is told so', async () => {
  const { slow, other, outcomeOf, after } = await open()
  slow.delaysMs = [2500]
  const writes = [slow.put('slow', { match: ['old'] }), after(1000, () => other.put('later'))]
  assert.equal(await outcomeOf(...writes), ['PreconditionFailed', 'done', 'later'])
})

test('a node that was cut off does not replace what was written meanwhile', async () => {
  const { shared, slow, other, outcomeOf, after } = await open()
  Object.assign(slow, { delaysMs: [5000], readMs: 4890 })
  void shared.sleep(4000).then(() => (slow.readMs = 0))
  const writes = [slow.put('abandoned'), after(1000, () => other.put('later'))]
  assert.equal(await outcomeOf(...writes), [REFUSED, 'done', 'later'])
})

test('a slow write at a node that lags is stored, and not dropped for an earlier one', async () => {
  for (const delayMs of [5, 2500]) {
    const { slow, outcomeOf } = await open()
    Object.assign(slow, { isLagging: true, delaysMs: [delayMs] })
    assert.equal(await outcomeOf(slow.put('slow')), ['done', 'slow'])
  }
})

test('below its level no row keeps a fence, so a delayed PUT is refused and prompt ones succeed', async () => {
  const { shared, slow, other, outcomeOf, after } = await open(KEPT_FENCE_LEVEL - 1)
  assert.not.ok('fence' in (shared.catalog.summary(bucket, key) as object))
  const prompt = await outcomeOf(slow.put('a'), other.put('b'), other.put('c'))
  assert.equal(prompt, ['done', 'done', 'done', 'c'])
  slow.delaysMs = [5000]
  const writes = [1000, 1100].map((ms) => after(ms, () => other.put(`${ms}`)))
  assert.equal(await outcomeOf(slow.put('slow'), ...writes), [REFUSED, 'done', 'done', '1100'])
})

test.run()
