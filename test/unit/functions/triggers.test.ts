/** A function's watch resumes past its finished work, skips nothing silently, and retries. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { type Client, connect } from '../../../client/node.ts'
import { followTriggers } from '../../../functions/host/triggers.ts'
import { closeLabs, type Lab, openLab, TOKENS } from '../../support/gateway-lab.ts'
import { eventually } from '../../support/wait.ts'

const PLACE = 'functions/f/place'
const MISSED = 'functions/f/missed'
let db: Client
let lab: Lab

test.before.each(async () => {
  lab = await openLab()
  lab.service.machine.configure({ historyBytes: 200_000 })
  db = await connect(`ws://127.0.0.1:${lab.port}`, { token: TOKENS.admin })
})
test.after.each(() => db.end().then(closeLabs))

interface Options {
  readonly watch?: string
  readonly retries?: number
  readonly revision?: number
  /** Returns the handler's error. */
  readonly handle?: (key: string, stop: () => void) => string | null
}

/** Starts a host. Its story has the keys that the handler got, and the pauses before retries. */
function host({ watch = 'p/', retries, revision = 0, handle = () => null }: Options = {}) {
  const end = new AbortController()
  const story: unknown[] = []
  const seen = { hasMissed: false }
  const ended = followTriggers({
    client: lockless(end.signal),
    record: { name: 'f', crons: [], watch, retries },
    revision,
    run: async ({ about: { key } }: { about: { key: string } }) =>
      story.push(key) && handle(key, () => end.abort()),
    clock: { wait: async (ms: number) => story.push(ms) },
    log() {},
    failed: (error: unknown) => end.signal.aborted || story.push(error),
    missed: (hasMissed: boolean) => Object.assign(seen, { hasMissed }),
    signal: end.signal,
  } as never)
  const stop = (): Promise<void> => Promise.resolve(end.abort()).then(() => ended)
  /** Stops the host once the key has come, and returns the story. */
  const until = async (key: string): Promise<string> => {
    await eventually(`${key} in ${story}`, () => story.includes(key), 3000).finally(stop)
    return story.join(' ')
  }
  return { seen, ended, stop, until }
}

/** A lock's own keys would be changes too. */
function lockless(signal: AbortSignal): Client {
  const lock = (_name: string, work: (held: object) => unknown) => work({ signal })
  return new Proxy(db, {
    get: (client, name) => (name === 'lock' ? lock : Reflect.get(client, name).bind(client)),
  })
}

async function flood(prefix = 'other/'): Promise<void> {
  for (let at = 0; at < 40; at++) await db.put(`${prefix}${at}`, new Uint8Array(50_000))
}

const together = (...keys: string[]) => db.txn({ do: keys.map((key) => ['put', key, '']) })

for (const [watch, others] of [
  ['p/', 'other/'],
  ['f', 'other/'],
  ['', 'functions/.blobs/'],
] as const)
  test(`writes to ${others} neither skip a change of "${watch}" nor make a gap`, async () => {
    const first = host({ watch })
    await eventually('the start', () => db.get(PLACE))
    await together(`${watch}a`)
    if (watch === '') await flood(others)
    await first.until(`${watch}a`)
    if (watch !== '') await flood(others)
    await db.put(`${watch}b`, '')
    assert.is(await host({ watch }).until(`${watch}b`), `${watch}b`)
    assert.is(await db.get(MISSED), null)
  })

test('a stored cursor without a prefix, which points at a finished revision, is no gap', async () => {
  await db.put(PLACE, `${(await together('p/a')).revision} 1`)
  await flood()
  await db.put('p/b', '')
  assert.is(await host().until('p/b'), 'p/b')
  assert.is(await db.get(MISSED), null)
})

test('a stop in a transaction leaves its unfinished changes to the next host', async () => {
  await together('p/a', 'p/b', 'p/c')
  const killed = host({ handle: (key, stop) => (key === 'p/b' ? (stop() ?? 'killed') : null) })
  assert.is(await killed.until('p/b'), 'p/a p/b')
  assert.is(await host().until('p/c'), 'p/b p/c')
})

test('a real gap is reported until it is acknowledged, and what is left is delivered', async () => {
  await db.put('p/lost', '')
  await flood()
  await db.put('p/left', '')
  assert.is(await host().until('p/left'), 'p/left')
  const { seen, stop } = host()
  await eventually('the report of the next host', () => seen.hasMissed)
  assert.match(`${await db.get(MISSED)}`, /^revisions 1 to \d+$/)
  await db.delete(MISSED)
  await eventually('its end', () => !seen.hasMissed).finally(stop)
})

test('the old changes of a newly watched prefix are no gap', async () => {
  await db.put(PLACE, '1 0 q/')
  await db.put('p/old', '')
  await flood()
  const { revision } = await db.put('p/new', '')
  assert.is(await host({ revision: revision - 1 }).until('p/new'), 'p/new')
  assert.is(await db.get(MISSED), null)
})

test('a quiet cursor follows the writes to other keys', async () => {
  for (let at = 0; at < 150; at++) await db.put('other', '')
  const { stop } = host()
  const isRecent = async (): Promise<boolean> => {
    lab.service.watches.tick(6000)
    return /^15\d 0/.test(`${await db.get(PLACE)}`)
  }
  await eventually('a recent cursor', isRecent, 3000).finally(stop)
})

test('a failed change runs again before the next one, as often as the deploy has said', async () => {
  await together('p/a', 'p/b')
  const retried = async (retries: number, failures: number): Promise<string> => {
    await db.delete(PLACE)
    return host({ retries, handle: () => (failures-- > 0 ? 'broken' : null) }).until('p/b')
  }
  assert.is(await retried(0, 1), 'p/a p/b')
  assert.is(await retried(5, 2), 'p/a 1000 p/a 2000 p/a p/b')
  assert.is(await retried(1, 2), 'p/a 1000 p/a p/b')
})

test.run()
