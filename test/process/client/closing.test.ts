/**
 * What `close()` does to locks, elections and `once`, at a real node. Every lease is so long that
 * only a release can free it.
 */
import { once } from 'node:events'
import { pathToFileURL } from 'node:url'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type Client, connect } from '../../../client/node.ts'
import {
  cleanUp,
  eventually,
  LIBRARY,
  type NodeProcess,
  QUICK_ELECTIONS,
  Running,
  startCluster,
} from '../../support/process/harness.ts'

const LONG = { ttlMs: 3_600_000 }
const closing = suite('closing a client')
let node: NodeProcess
let url: string
let other: Client
let db: Client

closing.before(async () => {
  node = startCluster(1, {
    args: ['--expect', '1', '--no-lan', ...QUICK_ELECTIONS],
  })[0] as NodeProcess
  url = await node.ready()
  other = await connect(url)
})
closing.before.each(async () => {
  db = await connect(url)
})
closing.after.each(() => db.close())
closing.after(async () => {
  other.close()
  await cleanUp()
})

const codeOf = (call: Promise<unknown>) => call.catch(({ code }) => code)
const countOf = async (prefix: string) => (await other.list(prefix)).items.length
const until = (prefix: string, count: number) =>
  eventually(`${count} keys under ${prefix}`, async () => (await countOf(prefix)) === count)

function gate() {
  let open = (_?: unknown) => {}
  const opened = new Promise((resolve) => {
    open = resolve
  })
  return { open, opened }
}

closing('waiting claims are withdrawn, also one whose answer is on its way', async () => {
  const { open, opened } = gate()
  const holding = other.lock('waited', () => opened, LONG)
  const office = await other.elect('waited', 'other', LONG)
  await until('lock/waited/', 1)
  const calls = [db.lock('waited', () => {}, LONG), db.elect('waited', 'me', LONG)].map(codeOf)
  await until('lock/waited/', 2)
  await until('election/waited/', 2)
  calls.push(codeOf(db.lock('waited', () => {}, LONG)))
  await new Promise(setImmediate)
  db.close()
  assert.equal(await Promise.all(calls), ['aborted', 'aborted', 'aborted'])
  await until('lock/waited/', 1)
  await until('election/waited/', 1)
  open()
  await Promise.all([holding, office.resign()])
  assert.is(await other.lock('waited', () => 'free', { waitMs: 0 }), 'free')
})

closing('an elected caller is told at once, and resigns', async () => {
  const { signal } = await db.elect('office', 'me', LONG)
  await db.elect('kept', 'me', { ...LONG, outlivesProcess: true })
  db.close()
  assert.is(signal.aborted, true)
  assert.is(await codeOf(db.put('later', '')), 'aborted')
  await until('election/office/', 0)
  assert.is(await countOf('election/kept/'), 1)
})

closing('a lock is released when its function has ended, and not before', async () => {
  const begun = gate()
  const work = async ({ signal }: { signal: AbortSignal }) => {
    begun.open()
    await once(signal, 'abort')
    return other.lock('held', () => 'overlap', { waitMs: 0 }).catch(({ code }) => code)
  }
  const call = db.lock('held', work, LONG)
  await begun.opened
  db.close()
  assert.is(await call, 'timeout')
  await until('lock/held/', 0)
})

closing('a function that goes on keeps its lock, and the client ends all the same', async () => {
  const { open, opened } = gate()
  const begun = gate()
  const work = () => {
    begun.open()
    return opened
  }
  const call = db.lock('stubborn', work, LONG)
  await begun.opened
  await db.end()
  assert.is(await countOf('lock/stubborn/'), 1)
  open()
  await codeOf(call)
})

closing('the result of a function that returns at its signal is stored', async () => {
  const begun = gate()
  const work = ({ signal }: { signal: AbortSignal }) => {
    begun.open()
    return once(signal, 'abort').then(() => 'partial')
  }
  const call = db.once('job', work, LONG)
  await begun.opened
  await db[Symbol.asyncDispose]()
  assert.equal([await call, await other.once('job', () => 'again')], ['partial', 'partial'])
})

closing('an elected process exits after SIGTERM, also when no node answers', async () => {
  const program = `import { connect } from '${pathToFileURL(LIBRARY)}'
    const db = await connect('${url}')
    await db.elect('process', 'me', ${JSON.stringify(LONG)})
    process.on('SIGTERM', () => db.close())
    console.log('elected')`
  for (const isFrozen of [false, true]) {
    const running = new Running({
      command: [process.execPath, '--input-type=module', '-e', program],
    })
    await eventually(
      () => running.tail(),
      () => running.stdout.includes('elected'),
    )
    if (isFrozen) node.running.signal('SIGSTOP')
    const exit = await running.stop().finally(() => node.running.signal('SIGCONT'))
    assert.equal(exit, { code: 0, signal: null })
  }
})

closing('all callers of `once` get the same, and what JSON changes is reported', async () => {
  const { emitWarning } = process
  const warnings: string[] = []
  process.emitWarning = (message) => void warnings.push(String(message))
  const cases = [
    [Buffer.from([1, 2]), Uint8Array.of(1, 2), null],
    [{ a: [1, null, { b: 'c' }], none: undefined }, { a: [1, null, { b: 'c' }] }, null],
    [new Map([[1, 2]]), {}, /an instance of Map.* for the result/],
    [{ at: new Date(0) }, { at: '1970-01-01T00:00:00.000Z' }, /an instance of Date.*"at"/],
    [{ mean: Number.NaN }, { mean: null }, /the number NaN.*"mean"/],
    [{ tags: new Set([1]) }, { tags: {} }, /an instance of Set.*"tags"/],
  ] as const
  try {
    for (const [at, [returned, expected, warning]] of cases.entries()) {
      const got = [await db.once(`${at}`, () => returned), await other.once(`${at}`, () => 0)]
      assert.equal(got, [expected, expected])
      assert.is(got[0]?.constructor, got[1]?.constructor)
      assert.is(warnings.length, warning === null ? 0 : 1)
      if (warning !== null) assert.match(warnings.pop() as string, warning)
    }
  } finally {
    process.emitWarning = emitWarning
  }
})

closing.run()
