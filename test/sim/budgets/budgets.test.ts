/**
 * The steps of common operations on three simulated nodes must be those of budgets.txt, so that no
 * cost creeps in. `REWRITE=1` writes that table. docs/internals/testing.md says what is counted.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { type Client, connect } from '../../../client/client.ts'
import { KEYS } from '../../../node/state/catalog/records.ts'
import { OBJECTS } from '../../../node/state/kv/snapshot-codec.ts'
import { ChunkReader } from '../../../objects/points/reading.ts'
import { takePoint } from '../../../objects/points/taking.ts'
import type { ObjectStore } from '../../../objects/store.ts'
import type { App } from '../apps/app.ts'
import { AppLinks } from '../apps/app-links.ts'
import type { BusyWorld } from '../busy-cluster.ts'
import type { ObjectNode } from '../objects/object-node.ts'
import { runInWorld } from '../objects/object-world.ts'
import { unready } from '../objects/phases.ts'
import { Site } from '../objects/site.ts'
import { ROOT } from '../objects/workload.ts'
import { COUNTING_NETWORK, steps } from './step-counter.ts'

const TABLE = new URL('budgets.txt', import.meta.url)
const NAMES = Object.keys(steps) as (keyof typeof steps)[]
/** Few of these windows have a heartbeat or other background work, so their median has none. */
const REPEATS = 21
const WINDOW_MS = 33
/** A point takes several entries in turn, so its counts include heartbeats. */
const POINT_MS = 200
const bucket = 'bucket'
const KIB = 1024

const KEY_CASES: Record<string, (db: Client) => Promise<unknown>> = {
  'put of 1 KiB': (db) => db.put('small', new Uint8Array(KIB)),
  'put of 64 KiB': (db) => db.put('large', new Uint8Array(64 * KIB)),
  'put with a watch event': (db) => db.put('watch', new Uint8Array(KIB)),
  'transaction of two puts': (db) =>
    db.txn({
      if: [['small', 'revision', '>', 0]],
      do: ['a', 'b'].map((key) => ['put', key, new Uint8Array(KIB)]),
    }),
  'get of 1 KiB': (db) => db.get('small'),
}

const putOf = (size: number) => (store: ObjectStore, at: number) =>
  store.put(
    ROOT,
    { bucket, key: `${size}-${100 + at}`, condition: {}, attributes: { headers: [] } },
    { size, bytes: [new Uint8Array(size)], digest: () => ({ size, etag: 'e'.repeat(32) }) },
  )
const getOf = (size: number) => async (store: ObjectStore) => {
  const { read, close } = await store.open(ROOT, { bucket, key: `${size}-100` })
  for await (const { length } of read()) assert.is(length, size)
  close()
}
const FILE_CASES = {
  'inline PUT of 4 KiB': putOf(4 * KIB),
  'chunked PUT of 20 KiB': putOf(20 * KIB),
  'chunked PUT of 512 KiB': putOf(512 * KIB),
  'inline GET of 4 KiB': getOf(4 * KIB),
  'chunked GET of 20 KiB': getOf(20 * KIB),
}

async function measureAll(world: BusyWorld, rows: (string | number)[][]): Promise<void> {
  const site = new Site(world, { hasZones: false, isAlone: false, steady: COUNTING_NETWORK })
  const within = async <T>(ms: number, app: App, task: () => Promise<T>): Promise<T> => {
    const results: T[] = []
    app.after(0, () => task().then((one) => results.push(one)))
    await world.until(world.timeline.nowUs + 1000 * ms, () => false)
    assert.is(results.length, 1, `a request must end within ${ms} ms`)
    return results[0] as T
  }
  const measure = async (
    name: string,
    app: App,
    run: (at: number) => Promise<unknown>,
    windowMs = WINDOW_MS,
  ) => {
    const samples: (typeof steps)[] = []
    for (let at = 0; at < REPEATS; at++) {
      for (const one of NAMES) steps[one] = 0
      const index = site.oracle.index
      await within(windowMs, app, () => run(at))
      // With one caller, each operation is an entry of its own.
      samples.push({ ...steps, 'log operations': site.oracle.index - index })
    }
    const sorted = NAMES.map((one) =>
      samples.map((sample) => Math.floor(sample[one])).sort((a, b) => a - b),
    )
    rows.push([name, ...sorted.map((counts) => counts[REPEATS >> 1] as number)])
  }
  await site.expect('founding', 60_000, () => unready(site))
  const { director } = site
  const leader = site.leader?.node as ObjectNode
  const { app, store, name } = leader
  await within(3000, app, () => store.createBucket(ROOT, bucket, {}))
  const links = new AppLinks({ ...world, machines: site.servers.map((one) => one.machine) }, false)
  const db = await within(100, director, () =>
    connect(`ws://${name}`, { WebSocket: links.socketClass(director) }),
  )
  let events = 0
  director.after(0, async () => {
    for await (const _ of db.watch('watch')) events++
  })
  for (const [one, run] of Object.entries(KEY_CASES)) await measure(one, director, () => run(db))
  assert.is(events, REPEATS)
  for (const [one, run] of Object.entries(FILE_CASES))
    await measure(one, app, (at) => run(store, at))
  const { blob } = await within(3000, app, () => takePoint(store, 'first'))
  const reader = new ChunkReader(store)
  const key = Buffer.from(KEYS.object(bucket, `${20 * KIB}-100`))
  await measure('one row of a point', app, async () =>
    assert.ok((await reader.rows(blob, { table: OBJECTS, prefix: key, from: key })).length),
  )
  await measure('point with nothing new', app, () => takePoint(store, 'next'), POINT_MS)
}

test('each operation takes the steps of its budget', async () => {
  const rows: (string | number)[][] = [['operation', ...NAMES]]
  const { failure } = await runInWorld(1, (world) => measureAll(world, rows))
  if (failure !== null) throw failure
  const lines = rows.map(([name, ...counts]) =>
    [
      `${name}`.padEnd(23),
      ...counts.map((one, at) => `${one}`.padStart(`${NAMES[at]}`.length)),
    ].join('  '),
  )
  const table = `${lines.join('\n')}\n`
  if (process.env.REWRITE) writeFileSync(TABLE, table)
  assert.fixture(
    table,
    readFileSync(TABLE, 'utf8'),
    'remove the new steps, or accept them with REWRITE=1',
  )
})

test.run()
