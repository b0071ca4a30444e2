/** The parts of the workerd engine that need no process. */
import fc from 'fast-check'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bucketOf } from '../../../../functions/workerd/account.ts'
import { lineOf, messageIn } from '../../../../functions/workerd/bindings/call-messages.ts'
import { HostLease } from '../../../../functions/workerd/cluster/lease.ts'
import { statementsOf } from '../../../../functions/workerd/inside/sql-statements.ts'
import { isBucketName } from '../../../../protocol/objects.ts'

test('a message of env.kv comes back as it was, and is one line', () => {
  const special = fc.constantFrom(undefined, Number.POSITIVE_INFINITY, 'bytes', '\n', null)
  const values = [
    special,
    fc.integer(),
    fc.string({ unit: 'binary' }),
    fc.uint8Array({ maxLength: 20_000, size: 'max' }),
  ]
  const roundTrip = fc.property(
    fc.anything({ values, key: fc.constantFrom('a', '0', 'bytes'), maxKeys: 3 }),
    (value) => {
      const line = lineOf({ type: 'result', value })
      assert.is(line.indexOf('\n'), line.length - 1)
      assert.equal(messageIn(line), { type: 'result', value })
    },
  )
  fc.assert(roundTrip, { seed: 1 })
})

test('SQL is split at semicolons outside quotes, comments and triggers', () => {
  const statements = [
    `INSERT INTO "a;" ([b;], \`c;\`) /* ; */ VALUES ('it''s; -- here')`,
    'create temp trigger t after insert on a begin select case 1 when 1 then 2 end; select 3; end',
    'SELECT 1 -- ;\n- 2',
  ]
  assert.equal([...statementsOf(`;-- it's\n${statements.join(';;\r\n')} /* open`)], statements)
})

test('every name of a function has a bucket of its own', () => {
  const buckets = ['a', 'a-', 'a--', 'a'.repeat(62), 'a'.repeat(63)].map(bucketOf)
  assert.ok(buckets.every(isBucketName))
  assert.is(new Set(buckets).size, buckets.length)
})

test('the gate is never open after the lease has expired, however its renewals are delayed or lost', async () => {
  const [ttlMs, stepMs] = [3000, 100]
  const seen = { reopened: 0, ended: 0 }
  const delay = fc.constantFrom(0, 0, 100, 400, 1400, 2800)
  const calls = fc.array(fc.tuple(delay, delay, fc.constantFrom(false, false, false, true)), {
    minLength: 8,
  })
  const isSafe = fc.asyncProperty(calls, async (fates) => {
    let [nowMs, expiresMs] = [0, ttlMs]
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
