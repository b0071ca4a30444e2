/**
 * The library's watches against real gateways that share one state: in order, once, without a gap,
 * whatever happens to the nodes.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type Client, connect, type WatchEvent, type WatchOptions } from '../../../client/node.ts'
import { errorBody } from '../../../protocol/protocol.ts'
import { bytes, closeLabs, type Lab, openLab, TestClient } from '../../support/gateway-lab.ts'
import { failure, within } from '../../support/stand-in-cluster.ts'
import { eventually } from '../../support/wait.ts'

const watching = suite('watches of the library')
const clients: Client[] = []
watching.after.each(async () => {
  for (const client of clients.splice(0)) client.close()
  await closeLabs()
})

async function open(...labs: readonly Lab[]): Promise<Client> {
  const client = await connect(labs.map(({ port }) => `ws://127.0.0.1:${port}`))
  clients.push(client)
  return client
}

/** Another node of the same cluster. */
async function openBeside({ service }: Lab): Promise<Lab> {
  const lab = await openLab()
  Object.assign(lab.service, {
    machine: service.machine,
    sessions: service.sessions,
    watches: service.watches,
  })
  return lab
}

function text(value: Uint8Array): string {
  return new TextDecoder().decode(value)
}

function shown({ type, key, value, revision }: WatchEvent): string {
  return `${revision} ${type} ${text(key)}=${text(value)}`
}

/** Takes events until there are `count`. */
async function take(
  client: Client,
  count: number,
  target: Parameters<Client['watch']>[0],
  options: WatchOptions = {},
): Promise<string[]> {
  const seen: string[] = []
  const collect = async (): Promise<string[]> => {
    for await (const event of client.watch(target, options)) {
      if (seen.push(shown(event)) === count) break
    }
    return seen
  }
  return within(collect())
}

watching('from a revision on, in order; without one only what comes later', async () => {
  const lab = await openLab()
  const db = await open(lab)
  await db.put('a/1', 'x')
  await db.put('b', 'x')
  await db.delete('a/1')
  assert.equal(await take(db, 2, 'a/', { from: 1 }), ['1 put a/1=x', '3 delete a/1='])
  const later = take(db, 1, 'a/')
  await eventually('the watch waits', () => lab.service.watches.count === 1)
  await db.put('a/2', 'y')
  assert.equal(await later, ['4 put a/2=y'])
  assert.equal(await take(db, 1, { key: 'a/2' }, { from: 1 }), ['4 put a/2=y'])
})

watching('a watch keeps its prefix when the caller reuses the Buffer', async () => {
  const db = await open(await openLab())
  const prefix = Buffer.from('a/')
  const seen = take(db, 1, prefix, { onStart: () => void prefix.fill('b', 0, 1), from: 1 })
  await db.put('b/1', 'x')
  await db.put('a/1', 'y')
  assert.equal(await seen, ['2 put a/1=y'])
})

watching(
  '`initial` begins with the present values, also when they fill several pages',
  async () => {
    const lab = await openLab()
    const db = await open(lab)
    const expected: string[] = []
    for (let at = 0; at < 1200; at++) {
      const key = `k/${String(at).padStart(4, '0')}`
      expected.push(`${at + 1} put ${key}=v`)
      void db.put(key, 'v')
    }
    await db.put('other', 'v')
    const all = take(db, 1201, 'k/', { initial: true })
    await eventually('the watch waits', () => lab.service.watches.count === 1)
    await db.put('k/0000', 'w')
    assert.equal(await all, [...expected, '1202 put k/0000=w'])
  },
)

watching('writes between two pages of `initial` are neither lost nor seen twice', async () => {
  const lab = await openLab()
  const db = await open(lab)
  const writer = await open(lab)
  await Promise.all(Array.from({ length: 2500 }, (_, at) => db.put(`k/${10_000 + at}`, '0')))
  let isDone = false
  const writes = (async () => {
    for (let i = 1; !isDone; i++) {
      await writer.txn({
        do: [
          ['put', `k/${10_000 + ((i * 7) % 2500)}`, String(i)],
          ['delete', `k/${10_000 + ((i * 11 + 3) % 2500)}`],
          ['put', `k/new${i % 50}`, String(i)],
        ],
      })
    }
    await writer.put('k/z', 'the last change')
  })()
  const state = new Map<string, string>()
  let changes = 0
  for await (const event of db.watch('k/', { initial: true })) {
    if (event.isInitial) assert.is(changes, 0)
    else if (++changes === 300) isDone = true
    const key = text(event.key)
    if (event.type === 'put') state.set(key, text(event.value))
    else assert.ok(state.delete(key), 'a key that is deleted was there')
    if (key === 'k/z') break
  }
  await writes
  const now = new Map<string, string>()
  for (let after: Uint8Array | undefined, isMore = true; isMore;) {
    const { items, more } = await db.listBytes('k/', { after })
    for (const { key, value } of items) now.set(text(key), text(value))
    after = items.at(-1)?.key
    isMore = more
  }
  assert.equal([...state].sort(), [...now].sort())
})

watching('goes on at another node without a gap and without a repeat', async () => {
  const first = await openLab()
  const second = await openBeside(first)
  const db = await open(first, second)
  const writer = await open(second)
  const seen = take(db, 200, 'k', { from: 1 })
  for (let at = 1; at <= 200; at++) {
    await writer.put('k', String(at))
    if (at === 100) void first.gateway.close()
  }
  assert.equal(
    await seen,
    Array.from({ length: 200 }, (_, at) => `${at + 1} put k=${at + 1}`),
  )
})

watching('forgotten changes end it with `compacted`, which says how to go on', async () => {
  const lab = await openLab()
  const db = await open(lab)
  lab.service.machine.configure({ historyBytes: 0 })
  for (let i = 0; i < 20; i++) await db.put('a', new Uint8Array(10_000))
  const error = await failure(take(db, 1, 'a', { from: 1 }))
  assert.is(error.code, 'compacted')
  assert.match(error.message, /initial/)
})

watching('a signal and `close` end it, and the node forgets the watch', async () => {
  const lab = await openLab()
  const db = await open(lab)
  const stop = new AbortController()
  const first = take(db, 1, 'a', { signal: stop.signal }).catch((error) => error)
  await eventually('the watch waits', () => lab.service.watches.count === 1)
  stop.abort()
  assert.is((await first).code, 'aborted')
  await eventually('the node forgets it', () => lab.service.watches.count === 0)
  const second = take(db, 1, 'a').catch((error) => error)
  await eventually('the watch waits', () => lab.service.watches.count === 1)
  db.close()
  assert.is((await second).code, 'aborted')
  await eventually('the node forgets it', () => lab.service.watches.count === 0)
})

watching('a refusal that passes is waited out', async () => {
  const lab = await openLab()
  const db = await open(lab)
  const seen = take(db, 1, 'a')
  await eventually('the watch waits', () => lab.service.watches.count === 1)
  lab.service.failure = errorBody('no-leader', 'for a moment')
  lab.service.watches.wakeAll()
  await new Promise((resolve) => setTimeout(resolve, 50))
  lab.service.failure = null
  await db.put('a', 'x')
  assert.equal(await seen, ['1 put a=x'])
})

const hostile = suite('hostile watches')
hostile.after.each(closeLabs)

const CURSOR = { isKey: false, from: 1, skip: 0, hasPrevious: false, isBrief: false }

hostile('a client has a limited number of watches, and ids are used once', async () => {
  const lab = await openLab({ limits: { watchesMax: 2 } })
  const client = await new TestClient(lab).open()
  const watch = { type: 'watch', cursor: { ...CURSOR, target: bytes('a') } } as const
  const ids = client.send(watch, watch, watch)
  assert.is((await client.errorOf(ids[2] as number)).code, 'too-large')
  assert.is(lab.service.watches.count, 2)
  client.socket.terminate()
  await eventually('the node forgets them', () => lab.service.watches.count === 0)
})

hostile('a target has the length of a key at most', async () => {
  const lab = await openLab()
  const client = await new TestClient(lab).open()
  const cursor = { ...CURSOR, target: new Uint8Array(5000) }
  const [id = 0] = client.send({ type: 'watch', cursor })
  assert.is((await client.errorOf(id)).code, 'too-large')
})

hostile('changes are not read ahead for a client that takes no answers', async () => {
  const lab = await openLab()
  const writer = await connect(`ws://127.0.0.1:${lab.port}`)
  for (let i = 0; i < 60; i++) await writer.put('a', new Uint8Array(200_000))
  const client = await new TestClient(lab).open()
  client.socket.pause()
  let reads = 0
  const readChanges = lab.service.readChanges.bind(lab.service)
  lab.service.readChanges = (...args) => {
    reads++
    return readChanges(...args)
  }
  // Each of these 20 bytes asks for 256 KiB or more.
  const watch = { type: 'watch', cursor: { ...CURSOR, target: bytes('a') } } as const
  client.send(...Array.from({ length: 900 }, () => watch))
  await eventually('the first answer', () => reads > 0)
  // Without backpressure, each turn of the event loop would answer at least one watch.
  for (let turn = 0; turn < 900; turn++) await new Promise(setImmediate)
  await writer.put('a', 'still served')
  assert.is(await writer.get('a'), 'still served')
  writer.close()
  // The kernel's socket buffers take some megabytes.
  const unread = reads
  assert.ok(unread < 150, `${unread} of 900 watches were answered`)
  client.socket.resume()
  await eventually('more answers', () => reads > unread)
  client.socket.terminate()
})

/** The events up to the put of `k/end`. */
async function untilEnd(db: Client, options: WatchOptions): Promise<WatchEvent[]> {
  const events: WatchEvent[] = []
  for await (const event of db.watch('k/', options)) {
    events.push(event)
    if (text(event.key) === 'k/end') break
  }
  return events
}

watching('resumes after any event, also inside a revision that fills several answers', async () => {
  const db = await open(await openLab())
  const puts = [...'abcde'].map((key) => ['put', `k/${key}`, key.repeat(100_000)] as const)
  await db.txn({ do: [['put', 'before', ''], ...puts, ['put', 'later', '']] })
  await db.deleteRange({ prefix: 'k/' })
  await db.put('k/end', '')
  const brief = ({ type, key, cursor }: WatchEvent) => `${type} ${text(key)} ${cursor}`
  const all = await within(untilEnd(db, { from: 1 }))
  assert.is(all.length, 11)
  for (const [at, { cursor }] of all.slice(0, -1).entries()) {
    const rest = await within(untilEnd(db, { from: cursor ?? '' }))
    assert.equal(rest.map(brief), all.slice(at + 1).map(brief))
  }
})

watching('of the initial values only the last has a cursor; other texts are refused', async () => {
  const db = await open(await openLab())
  await db.put('k/end', '')
  await db.put('k/a', '')
  const [first, last] = await within(untilEnd(db, { initial: true }))
  assert.is(first?.cursor, null)
  await db.put('k/b', 'x')
  assert.equal(await take(db, 1, 'k/', { from: last?.cursor ?? '' }), ['3 put k/b=x'])
  for (const from of ['', '2', '0:0', '2:', '2:-1', ' 2:0', null]) {
    const error = await db
      .watch('k/', { from: from as string })
      .next()
      .catch((thrown) => thrown)
    assert.match(String(error), /TypeError.*a revision or the cursor of an event/)
  }
})

/** Resolves with the loop when the watch waits at the node. Its first event is `first`. */
async function begin(lab: Lab, db: Client, target: string, options: WatchOptions = {}) {
  const loop = db.watch(target, { from: lab.service.revision() + 1, ...options })
  const first = loop.next()
  first.catch(() => {})
  // The node takes requests in order.
  await new Promise((resolve) => setImmediate(resolve))
  await db.status()
  return { loop, first }
}

/** Counts the watch requests that reach the node, except liveness probes. */
function countRequests({ service }: Lab): () => number {
  let count = 0
  const readChanges = service.readChanges.bind(service)
  service.readChanges = (cursor) => {
    const read = readChanges(cursor)
    if (!cursor.isBrief && 'isIdle' in read && read.isIdle) count++
    return read
  }
  return () => count
}

watching('equal watches share a request, and each owns its events and its signal', async () => {
  const lab = await openLab({ limits: { watchesMax: 2 } })
  const db = await open(lab)
  await db.put('k', 'old')
  const stop = new AbortController()
  const opener = await begin(lab, db, 'k', { previous: true, signal: stop.signal })
  const equal = [
    await begin(lab, db, 'k', { previous: true }),
    await begin(lab, db, 'k', { previous: true }),
  ]
  const other = await begin(lab, db, 'k')
  assert.is(lab.service.watches.count, 2)
  stop.abort()
  assert.is((await failure(opener.first)).code, 'aborted')
  await db.put('k', 'new')
  for (const { first, loop } of equal) {
    const { value: event } = await within(first)
    assert.equal([shown(event), text(event.previous?.value ?? bytes(''))], ['2 put k=new', 'old'])
    for (const own of [event.key, event.value, event.previous?.value]) {
      new Uint8Array(own?.buffer as ArrayBuffer).fill(0)
    }
    await loop.return(undefined as never)
  }
  assert.is((await within(other.first)).value.previous, null)
  await other.loop.return(undefined as never)
  await eventually('the node forgets them', () => lab.service.watches.count === 0)
})

watching('changes are pushed, without a request for each', async () => {
  const lab = await openLab()
  const db = await open(lab)
  const requests = countRequests(lab)
  const { loop, first } = await begin(lab, db, 'k')
  for (let at = 1; at <= 50; at++) {
    const next = at === 1 ? first : loop.next()
    await db.put('k', String(at))
    assert.is(shown((await within(next)).value), `${at} put k=${at}`)
  }
  // On a slow machine credit expires.
  assert.ok(requests() < 10, `${requests()} requests`)
})

watching('a watch that is not read delays no equal one, keeps little, and rejoins', async () => {
  const lab = await openLab()
  const db = await open(lab)
  const slow = await begin(lab, db, 'k')
  const forgotten = await begin(lab, db, 'k')
  const fast = await begin(lab, db, 'k')
  for (let at = 1; at <= 40; at++) {
    const next = at === 1 ? fast.first : fast.loop.next()
    await db.put('k', new Uint8Array(50_000))
    assert.is((await within(next)).value.revision, at)
  }
  for (let at = 2; at <= 40; at++) assert.is((await within(slow.loop.next())).value.revision, at)
  const both = Promise.all([slow.loop.next(), fast.loop.next()])
  await db.status()
  await eventually('they share a request', () => lab.service.watches.count === 1)
  lab.service.machine.configure({ historyBytes: 0 })
  await db.put('k', 'last')
  assert.equal(
    (await within(both)).map(({ value }) => value.revision),
    [41, 41],
  )
  // The watch has the events that its credit allowed. The history has dropped the rest.
  let kept = 1
  const drain = async () => {
    for await (const { revision } of forgotten.loop) assert.is(revision, ++kept)
  }
  assert.is((await failure(drain())).code, 'compacted')
  assert.ok(kept <= 6, `${kept} events of 50 kB were kept`)
})

watching('equal watches at other places of one revision get each their own rest', async () => {
  const db = await open(await openLab())
  await db.txn({
    do: [...'abcdefg'].map((key) => ['put', `k/${key}`, key.repeat(100_000)] as const),
  })
  await db.put('k/end', '')
  const skips = [0, 3, 1, 0, 6, 3]
  const all = await within(Promise.all(skips.map((skip) => untilEnd(db, { from: `1:${skip}` }))))
  assert.equal(
    all.map((events) => events.map(({ key }) => text(key).slice(2)).join('')),
    skips.map((skip) => 'abcdefgend'.slice(skip)),
  )
})

watching.run()
hostile.run()
