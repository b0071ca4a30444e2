// timeout: 300 s
/** A good copy goes only after its successor is as safe (rule 66). LOSS_SEEDS runs more seeds. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Catalog } from '../../../node/state/catalog/catalog.ts'
import { newestFiles } from '../../../node/state/catalog/database-files.ts'
import { rounds } from '../../support/short-run.ts'
import type { BusyWorld } from '../busy-cluster.ts'
import { APP, DATABASE, FILES } from './loss-model.ts'
import { fallbackCount, loseOneMachine, startPair } from './losses.ts'
import { runInWorld } from './object-world.ts'
import { chunksOf } from './oracle.ts'
import { unready } from './phases.ts'

const SEEDS = Number(process.env.LOSS_SEEDS ?? rounds('lost machines', { short: 8, long: 60 }))

async function run(seed: number, story: (world: BusyWorld) => Promise<void>): Promise<string[]> {
  const { failure, counts } = await runInWorld(seed, story)
  if (failure !== null) throw new Error(`seed ${seed}: ${failure.message}`)
  return [...counts.keys()]
}

test('whatever once had two copies survives the loss of either machine, at any moment', async () => {
  const reached = new Set<string>()
  for (let seed = 1; seed <= SEEDS; seed++)
    for (const what of await run(seed, loseOneMachine)) reached.add(what)
  for (const what of ['a database is salvaged', 'a file is salvaged'])
    assert.ok(reached.has(what), what)
})

test('a stand-by that stays off costs the voter no disk, and its return ends the fallbacks', () =>
  run(1, async (world) => {
    const { site, voter, standBy, writer, run } = await startPair(world)
    const replaceAll = async (version: number): Promise<void> => {
      for (const key of FILES) await writer.put(key, `0-${version}`)
      await writer.deploy()
    }
    await run(() => replaceAll(1))
    site.kill(standBy, 'powerCut')
    for (let version = 2; version < 12; version++) await run(() => replaceAll(version))
    await site.wait(20_000)
    assert.equal([fallbackCount(site), voter.disk.copies.length], [4, 4])
    await run(() => writer.delete([`${FILES[0]}`]))
    assert.is(fallbackCount(site), 3)
    standBy.machine.start()
    await site.expect('healing', 120_000, () => unready(site) ?? site.oracle.unsettled)
    assert.equal([fallbackCount(site), standBy.disk.copies.length], [0, 3])
  }).then(() => {}))

test('repair fetches a database before bulk files, also those of its own app', async () => {
  for (const count of [20, 200])
    await run(count, async (world) => {
      const { site, standBy, writer, run } = await startPair(world)
      const { oracle } = site
      site.kill(standBy, 'powerCut')
      await run(async () => {
        for (let at = 0; at < count; at++) await writer.put(`v1/services/r2/${at}`, '0-1')
        await writer.deploy()
      })
      const [snapshot] = newestFiles(oracle.catalog as Catalog, APP, DATABASE)
      const [name = ''] = chunksOf(oracle.catalog?.object(APP, `${snapshot?.key}`)?.extents ?? [])
      standBy.disk.slowestMs = 1000
      standBy.machine.start()
      await site.expect('repair', 120_000, () =>
        oracle.catalog?.chunk(name)?.holders.length === 2 ? null : 'the database has one copy',
      )
      const copied = oracle.chunks.filter(({ holders }) => holders.length === 2).length
      assert.ok(copied <= 5, `${copied} of ${count} chunks`)
    })
})

test.run()
