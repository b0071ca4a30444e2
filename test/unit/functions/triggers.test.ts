/**
 * A function's watch resumes after the events that it has handled, skips no others, and retries.
 */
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
    run: async ({ about }: { about: { key: string } }) => keys.push(about.key) && null,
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

/** The handler fails `failures` times, and the host stops in the pause number `stopAt`. */
async function retried(retries: number | undefined, failures: number, stopAt = -1) {
  const stop = new AbortController()
  const story: unknown[] = []
  let [runs, pauses] = [0, 0]
  const client = {
    lock: (_name: string, work: (held: object) => Promise<void>) =>
      work({ signal: stop.signal }).finally(() => stop.abort()),
    cas: async () => {},
    get: async () => '1 0',
    put: async () => story.push('handled'),
    watch: () => ['a', 'b'].map((key) => ({ type: 'delete', revision: 5, key: Buffer.from(key) })),
  }
  await followTriggers({
    client,
    record: { name: 'f', crons: [], watch: '', retries },
    run: async ({ about }: { about: { key: string } }) =>
      story.push(about.key) && ++runs <= failures ? 'broken' : null,
    clock: { wait: async (ms: number) => story.push(ms) && ++pauses === stopAt && stop.abort() },
    log() {},
    failed() {},
    signal: stop.signal,
  } as never)
  return story.join(' ')
}

test('a failed change runs again before the next one, as often as the deploy has said', async () => {
  assert.is(await retried(undefined, 1), 'a handled b handled')
  assert.is(await retried(5, 2), 'a 1000 a 2000 a handled b handled')
  assert.is(await retried(1, 2), 'a 1000 a handled b handled')
})

test('a change whose retries a stop cuts short is left to the next host', async () => {
  assert.is(await retried(5, 9, 2), 'a 1000 a 2000')
})

test.run()
