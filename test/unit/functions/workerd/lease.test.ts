/** The lease of a stateful function's host, on a fake clock. */
import * as fc from 'fast-check'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { HostLease } from '../../../../hosting/lease.ts'

test('the gate is never open after the lease has expired, however its renewals are delayed or lost', async () => {
  const ttlMs = 3000
  const stepMs = 100
  const seen = { reopened: 0, ended: 0 }
  const delay = fc.constantFrom(0, 0, 100, 400, 1400, 2800)
  const calls = fc.array(fc.tuple(delay, delay, fc.constantFrom(false, false, false, true)), {
    minLength: 8,
  })
  const isSafe = fc.property(calls, async (fates) => {
    let nowMs = 0
    let expiresMs = ttlMs
    const timers = new Map<() => void, number>()
    const wait = (ms: number) => new Promise<void>((resolve) => timers.set(resolve, nowMs + ms))
    const client = {
      grantLease: async () => ({ lease: 1 }),
      revokeLease: async () => {
        expiresMs = 0
      },
      async keepLease() {
        const [thereMs, backMs, isLost] = fates.shift() ?? [ttlMs, 0, true]
        await wait(thereMs)
        if (isLost || nowMs >= expiresMs) throw { code: isLost ? 'timeout' : 'not-found' }
        expiresMs = nowMs + ttlMs
        await wait(backMs)
        return { ttlMs }
      },
    }
    const measure =
      (fromMs = nowMs) =>
      () =>
        nowMs - fromMs
    const lease = await HostLease.grant({
      client: () => client,
      ttlMs,
      clock: { now: () => nowMs, measure, wait },
    })
    for (let wasOpen = true; !lease.ended.aborted && nowMs < 100 * ttlMs; nowMs += stepMs) {
      for (const [ring, dueMs] of timers) if (dueMs <= nowMs && timers.delete(ring)) ring()
      await new Promise(setImmediate)
      assert.ok(!lease.isOpen || nowMs < expiresMs)
      if (lease.isOpen && !wasOpen) seen.reopened++
      wasOpen = lease.isOpen
    }
    await lease.opened().catch(() => seen.ended++)
  })
  await fc.assert(isSafe, { seed: 1, numRuns: 100 })
  assert.ok(seen.reopened > 0 && seen.ended === 100)
})

test.run()
