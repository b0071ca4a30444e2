/**
 * A voter and a stand-by that comes and goes, of which one is then destroyed (rule 66). All along,
 * each machine alone must hold whatever once had two copies, in that version or a newer one. In the
 * end the survivor is recovered, and must really give it back.
 */
import type { Catalog, StoredObject } from '../../../node/state/catalog/catalog.ts'
import { databaseFileOf, newestFiles } from '../../../node/state/catalog/database-files.ts'
import { fallbackOf, fallbacksAfter, objectsOf } from '../../../node/state/catalog/fallbacks.ts'
import { KEYS } from '../../../node/state/catalog/records.ts'
import { pathOf } from '../../../objects/chunks/own-copies.ts'
import { Salvage } from '../../../objects/native/salvage.ts'
import { pause } from '../apps/app-context.ts'
import type { BusyWorld } from '../busy-cluster.ts'
import { wrong } from '../failure.ts'
import { FAST_MS } from './chunk-disk.ts'
import { APP, DATABASE, FILES, readVersion, versionIn, Writer } from './loss-model.ts'
import type { ObjectNode } from './object-node.ts'
import { chunksOf } from './oracle.ts'
import { unready } from './phases.ts'
import { reseedOn } from './restore.ts'
import { type Server, Site } from './site.ts'
import { ROOT } from './workload.ts'

const UNITS = [DATABASE, ...FILES]
const LOOK_MS = 50

export interface Pair {
  readonly site: Site
  readonly voter: Server
  readonly standBy: Server
  readonly writer: Writer
  /** Runs a task at the voter to its end. */
  readonly run: (task: () => Promise<unknown>) => Promise<void>
}

export async function startPair(world: BusyWorld): Promise<Pair> {
  const site = new Site(world, { hasZones: false, isAlone: true })
  Object.assign(site.options, { replaceAfterMs: 3000 })
  const voter = site.servers[0] as Server
  const standBy = site.add()
  await site.expect('founding', 60_000, () => unready(site))
  const node = voter.node as ObjectNode
  const writer = new Writer(node.store, world.dice)
  const run = (task: () => Promise<unknown>): Promise<void> => {
    node.launch('task', task)
    return site.expect('requests', 120_000, () => site.unfinished)
  }
  await run(() => writer.begin())
  return { site, voter, standBy, writer, run }
}

export async function loseOneMachine(world: BusyWorld): Promise<void> {
  const { site, voter, standBy, writer } = await startPair(world)
  const { dice, timeline, until, count } = world
  const repeat = (write: () => Promise<void>) => async (): Promise<void> => {
    for (; !isOver; await pause(dice.magnitude(5, 2000))) await write()
  }
  let isOver = false
  voter.node?.launch(
    'files',
    repeat(() => writer.writeFile()),
  )
  voter.node?.launch(
    'database',
    repeat(() => writer.writeDatabase()),
  )
  site.director.after(0, async () => {
    for (;;) {
      await pause(dice.between(500, 6000))
      if (isOver) return
      standBy.disk.slowestMs = dice.pick([FAST_MS, FAST_MS, 500, 3000])
      if (standBy.machine.process === null) standBy.machine.start()
      else if (dice.below(3) > 0) site.kill(standBy, dice.pick(['killed', 'powerCut']))
    }
  })

  /** The newest version of each unit that has had two copies. */
  const floors = new Map(UNITS.map((unit) => [unit, 0]))
  for (let leftMs = dice.between(5000, 40_000); leftMs > 0; leftMs -= LOOK_MS) {
    await until(timeline.nowUs + 1000 * LOOK_MS, () => false)
    for (const server of [standBy, voter]) {
      const catalog = durableCatalogOf(server)
      for (const unit of catalog === null ? [] : UNITS) {
        const floor = floors.get(unit) ?? 0
        const held = versionOn(server, catalog as Catalog, unit)
        if (held < floor)
          wrong(
            'successor',
            `${unit} had two copies of version ${floor}, but ${server.name} has only ${held}`,
          )
        if (server === standBy)
          floors.set(unit, Math.max(floor, doubledIn(catalog as Catalog, unit)))
      }
    }
  }

  isOver = true
  const [victim, survivor] = dice.below(5) === 0 ? [standBy, voter] : [voter, standBy]
  site.kill(victim, 'powerCut')
  site.oracle.disks.delete(victim.name)
  survivor.disk.slowestMs = FAST_MS
  const wait = async (isDone: () => boolean): Promise<void> => {
    for (let leftMs = 120_000; !isDone(); leftMs -= LOOK_MS) {
      if (leftMs <= 0) wrong('successor', 'the recovery hangs')
      await until(timeline.nowUs + 1000 * LOOK_MS, () => false)
    }
  }
  if (survivor === standBy) {
    site.kill(standBy, 'killed')
    site.oracle.isHeld = true
    await wait(reseedOn(site, standBy, standBy.machine.disk))
    standBy.machine.disk.detach('killed')
    standBy.machine.start()
  }
  const isIdle = (): boolean => site.unfinished === null
  await wait(() => survivor.node?.process.runtime?.readiness().ready === true && isIdle())
  const { store } = survivor.node as ObjectNode
  survivor.node?.launch('salvage', async () => {
    for (const [unit, floor] of [...floors].filter(([, floor]) => floor > 0)) {
      const salvage = new Salvage(store, ROOT, { bucket: APP, key: unit })
      const offer = await salvage.offer()
      if (offer !== null && offer !== 'complete') {
        await salvage.run(offer.version)
        count(unit === DATABASE ? 'a database is salvaged' : 'a file is salvaged')
      }
      const version = await readVersion(store, unit)
      if (version < floor)
        wrong(
          'successor',
          `${unit} had two copies of version ${floor}, but is recovered as ${version}`,
        )
    }
  })
  await wait(isIdle)
}

export function fallbackCount({ oracle: { catalog } }: Site): number {
  return catalog === null ? 0 : [...fallbacksAfter(catalog)].length
}

function durableCatalogOf({ node }: Server): Catalog | null {
  const runtime = node?.process.runtime
  const replica = runtime?.replica
  // A node that has just started is still replaying its log.
  if (!replica || replica.isMidEntry || !runtime.readiness().ready) return null
  const { appliedIndex, stableIndex } = replica.raft.log
  return appliedIndex === stableIndex ? (replica.keyHistory?.catalog ?? null) : null
}

function presentIn(catalog: Catalog, keys: readonly string[]): [string, StoredObject][] {
  return keys.flatMap((key) => {
    const object = catalog.object(APP, key)
    return object === null ? [] : [[key, object] as [string, StoredObject]]
  })
}

function doubledIn(catalog: Catalog, unit: string): number {
  const keys = unit === DATABASE ? newestFiles(catalog, APP, unit).map(({ key }) => key) : [unit]
  return versionIn(
    presentIn(catalog, keys).filter(([, { extents }]) =>
      chunksOf(extents).every((name) => catalog.chunk(name)?.holders.length === 2),
    ),
  )
}

function versionOn({ disk }: Server, catalog: Catalog, unit: string): number {
  const start = KEYS.object(APP, '').length
  const keys = Array.from(catalog.table.scan(KEYS.object(APP, unit)), ({ key }) => key.slice(start))
  const fallback = fallbackOf(catalog, APP, unit)
  const store = `${catalog.store?.id}`
  const objects = [
    ...presentIn(
      catalog,
      keys.filter((key) => key === unit || databaseFileOf(key)),
    ),
    ...(fallback === null ? [] : objectsOf(catalog, fallback)),
  ]
  return versionIn(
    objects.filter(([, { extents }]) =>
      chunksOf(extents).every((name) => disk.has(pathOf({ store, name }))),
    ),
  )
}
