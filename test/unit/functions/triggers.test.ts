/** A function's watch resumes after the events that it has handled, and skips no others. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { followTriggers } from '../../../functions/host/triggers.ts'

/**
 * Returns the keys that the function gets, when its stored position is `stored` and the watch
 * yields `events`.
 */
async function delivered(stored: string, events: [revision: number, key: string][]) {
  const stop = new AbortController()
  const keys: unknown[] = []
  const client = {
    lock: (_name: string, work: (held: object) => Promise<void>) =>
      work({ signal: stop.signal }).finally(() => stop.abort()),
    cas: async () => {},
    get: async () => stored,
    put: async () => {},
    watch: () =>
      events.map(([revision, key]) => ({ type: 'delete', revision, key: Buffer.from(key) })),
  }
  await followTriggers({
    client,
    record: { name: 'f', crons: [], watch: 'p/' },
    revision: 1,
    run: async ({ about }: { about: { key: string } }) => void keys.push(about.key),
    failed: (error: unknown) => keys.push(error),
    signal: stop.signal,
  } as never)
  return keys
}

test('the handled events of the stored revision are skipped', async () => {
  const keys = await delivered('5 2', [
    [5, 'p/a'],
    [5, 'p/b'],
    [5, 'p/c'],
    [7, 'p/d'],
  ])
  assert.equal(keys, ['p/c', 'p/d'])
})

test('after a change of the prefix, no event of a later revision is skipped', async () => {
  const keys = await delivered('5 2', [
    [7, 'p/a'],
    [7, 'p/b'],
    [7, 'p/c'],
  ])
  assert.equal(keys, ['p/a', 'p/b', 'p/c'])
})

test.run()
