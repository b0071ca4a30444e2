/** The small parts under a call: its deadline, and its number in the session. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ClientCall } from '../../../client/connection/call.ts'
import { CallDeadlines } from '../../../client/connection/deadlines.ts'
import { RequestWindow, WINDOW_MAX } from '../../../client/connection/flow-control.ts'
import { Session } from '../../../protocol/session.ts'
import { SESSION_KEY } from '../../support/session-key.ts'
import { eventually } from '../../support/wait.ts'

const deadlines = suite('deadlines of calls')

/** Creates calls that end when they expire. `timeoutsMs` is in the order in which they are made. */
function open(timeoutsMs: readonly number[]) {
  const expired: number[] = []
  const table = new CallDeadlines((call) => {
    expired.push(call.order)
    call.fail('timeout', 'late', { retriable: true })
  })
  const madeMs = performance.now()
  const calls = timeoutsMs.map((timeoutMs, order) => {
    const call = new ClientCall({
      request: { type: 'status' },
      order,
      madeMs,
      timeoutMs,
      read: () => null,
      resolve: () => {},
      reject: () => {},
      owner: { released: (one) => table.remove(one) },
    })
    table.add(call)
    return call
  })
  return { table, calls, expired }
}

deadlines('each call ends at its own, whatever the order in which they came', async () => {
  const { table, expired } = open([90, 10, 50, 10, -1])
  await eventually('all to expire', () => expired.length === 5)
  assert.equal(expired.slice(0, 3).sort(), [1, 3, 4])
  assert.equal(expired.slice(3), [2, 0])
  assert.equal(table.calls, [])
})

deadlines('after a standstill, late calls end in the order of their deadlines', async () => {
  const { expired } = open([90, 10, 50])
  const endMs = performance.now() + 110
  while (performance.now() < endMs);
  await eventually('all to expire', () => expired.length === 3)
  assert.equal(expired, [1, 2, 0])
})

deadlines('an answered call does not expire, and its neighbours do', async () => {
  const { table, calls, expired } = open([20, 20, 20, 20])
  for (const at of [0, 2]) calls[at]?.resolve({ index: 0, body: new Uint8Array(0) })
  assert.equal(
    table.calls.map(({ order }) => order),
    [1, 3],
  )
  await eventually('the others to expire', () => expired.length === 2)
  assert.equal(expired.sort(), [1, 3])
})

deadlines.run()

const session = suite('session window')

session('tells the lowest sequence without an answer, through many rounds of the window', () => {
  const writes = new Session({ id: 1, key: SESSION_KEY }, 0, { windowMax: 4 })
  const open = new Set<number>()
  let seed = 7
  for (let step = 0; step < 2000; step++) {
    seed = (seed * 48_271) % 0x7fff_ffff
    const lowest = Math.min(...open)
    if (writes.hasRoom && seed % 3 > 0) {
      const { sequence, firstOutstanding } = writes.admit(new Uint8Array(1))
      open.add(sequence)
      assert.is(firstOutstanding, Math.min(lowest, sequence))
    } else if (open.size > 0) {
      const answered = [...open][seed % open.size] as number
      open.delete(answered)
      writes.forget(answered)
      // Forgetting a write twice changes nothing, even when a later write has its slot.
      writes.forget(answered)
    }
    assert.is(writes.isIdle, open.size === 0)
  }
})

session('a write that finds no room is a bug', () => {
  const writes = new Session({ id: 1, key: SESSION_KEY }, 0, { windowMax: 2 })
  writes.admit(new Uint8Array(1))
  writes.admit(new Uint8Array(1))
  assert.not(writes.hasRoom)
  assert.throws(() => writes.admit(new Uint8Array(1)), /bug/)
})

session.run()

const sending = suite('send window')

sending('halves once for all requests that had left, and grows until the next refusal', () => {
  const window = new RequestWindow()
  assert.is(window.size, WINDOW_MAX)
  // 1,000 requests, and the node takes 400 of them.
  window.sent(1000)
  for (let left = 999; left >= 400; left--) window.refused(left)
  assert.is(window.size, 500)
  for (let i = 0; i < 400; i++) window.answered()
  assert.ok(window.size > 500 && window.size < 600, `${window.size}`)
  window.sent(10)
  window.refused(9)
  assert.is(window.size, 5)
  for (let i = 0; i < 100; i++) window.refused(0)
  assert.is(window.size, 1)
  for (let i = 0; i < 100_000; i++) window.answered()
  assert.is(window.size, WINDOW_MAX)
})

sending('clients that share a node come to fair shares of what it takes', () => {
  const takes = 1000
  const windows = Array.from({ length: 20 }, () => new RequestWindow())
  let answered = 0
  let refused = 0
  for (let round = 0; round < 400; round++) {
    // Each client sends what its window allows, and the node accepts requests round-robin.
    const open = windows.map(({ size }) => size)
    for (const window of windows) window.sent(window.size)
    let room = takes
    while (open.some((left) => left > 0)) {
      windows.forEach((window, i) => {
        const left = open[i] as number
        if (left === 0) return
        open[i] = left - 1
        if (room-- > 0) window.answered()
        else window.refused(left - 1)
        if (round < 50) return
        if (room >= 0) answered++
        else refused++
      })
    }
  }
  assert.ok(refused < answered / 4, `${refused} refused, ${answered} answered`)
  assert.ok(answered > 350 * takes * 0.6, `${answered} answered`)
})

sending.run()
