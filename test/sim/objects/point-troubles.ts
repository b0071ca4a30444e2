/**
 * Takes, uses and removes restore points. The oracle learns what a point names from its snapshot,
 * and not from the eras.
 */

import { StateReader } from '../../../backup/state-reader.ts'
import { inParallel } from '../../../base/in-parallel.ts'
import { decodeObject } from '../../../node/state/catalog/catalog.ts'
import { INLINE_BYTES_MAX, isContent, KEYS } from '../../../node/state/catalog/records.ts'
import { ObjectError } from '../../../objects/errors.ts'
import { propose } from '../../../objects/host.ts'
import { readIndex } from '../../../objects/points/reading.ts'
import { PointSession } from '../../../objects/points/requests.ts'
import { takePoint } from '../../../objects/points/taking.ts'
import type { ObjectStore } from '../../../objects/store.ts'
import { DAY_MS } from '../../../objects/upkeep/expiry.ts'
import { ByteWriter } from '../../../protocol/bytes.ts'
import { pause } from '../apps/app-context.ts'
import type { ObjectNode } from './object-node.ts'
import { chunksOf } from './oracle.ts'
import type { Site } from './site.ts'
import type { Trouble } from './troubles.ts'
import { BUCKET, ROOT } from './workload.ts'

const RESTORED = 'restored'

export const POINT_TROUBLES: Readonly<Record<string, Trouble>> = {
  'restore points': (site) =>
    repeat(site, async ({ store, host }) => {
      const { dice, count } = site.world
      await addBallast(site, store)
      const point = await takePoint(store, 'simulated')
      const session = new PointSession(store, ROOT)
      async function* chunks(): AsyncGenerator<Uint8Array> {
        for (const chunk of chunksOf([point]))
          yield (await session.run({ type: 'readChunk', chunk }, Uint8Array.of())) as Uint8Array
      }
      const state = new StateReader(point.size, chunks, ({ table, prefix, from }) => {
        const body = new ByteWriter().bytes(prefix).raw(from).finish()
        return session.run(
          { type: 'readRows', blob: point.blob, table },
          body,
        ) as Promise<Uint8Array>
      })
      const { segments } = await readIndex(store, point)
      const own = [point, ...segments.map(({ id, size }) => ({ blob: id, size }))]
      site.oracle.points.set(point.blob, chunksOf([...own, ...(await state.blobs())]))
      await pause(dice.between(1, 8000))
      // Half of the objects are revived, while their point may be on its way out.
      const rows = []
      for await (const { value } of state.items('catalog', KEYS.object(BUCKET, '')))
        rows.push(decodeObject(value))
      if (dice.below(2) === 0) await propose(host, { type: 'removePoint', point: point.blob })
      for (const row of rows.filter(({ isInline }) => !isInline && dice.below(2) === 0)) {
        await pause(dice.between(1, 1000))
        const { extents, attributes } = row
        const wasDeleted = extents.some(({ blob }) => site.oracle.catalog?.kept(blob))
        const object = { bucket: RESTORED, key: dice.hex(1), condition: {}, attributes }
        await store.change(ROOT, {
          type: 'revive',
          ...object,
          content: isContent.pick(row),
          extents,
        })
        if (wasDeleted) count('a deleted object is revived')
      }
    }),

  /** The wall clocks are days or years ahead, also while points are taken. */
  'wrong clocks': (site) =>
    repeat(site, async () => {
      const { dice, count } = site.world
      const hosts = site.nodes.map(({ host }) => host)
      await pause(dice.between(1, 3000))
      for (const host of hosts) host.aheadMs = dice.pick([8, 3650]) * DAY_MS
      await pause(8000)
      for (const host of hosts) host.aheadMs = 0
      count('the clocks were wrong')
    }),

  /** A backup holds a point without a stored snapshot, and may be slow between its steps. */
  backups: (site) =>
    repeat(site, async ({ host }) => {
      const { dice, count } = site.world
      const point = host.randomId()
      await propose(host, { type: 'beginPoint', point })
      await pause(dice.between(1, 3000))
      const blobs = await host.withSnapshot((size, bytes) =>
        new StateReader(size, () => bytes).blobs(),
      )
      site.oracle.points.set(point, chunksOf(blobs))
      await pause(dice.between(1, 3000))
      await propose(host, { type: 'renewPoint', point, isTaken: true })
      await pause(dice.between(1, 8000))
      await propose(host, { type: 'removePoint', point })
      count('a backup has held its chunks')
    }),
}

/** Adds inline objects that never change, so that points have segments to share. */
async function addBallast({ oracle }: Site, store: ObjectStore): Promise<void> {
  if (!oracle.catalog?.bucket(RESTORED)) await store.createBucket(ROOT, RESTORED, {})
  const content = { size: INLINE_BYTES_MAX, etag: '', modifiedMs: 0 }
  const keys = Array.from({ length: 8 }, (_, at) => `unchanged ${at}`)
  const absent = keys.filter((key) => !oracle.catalog?.summary(RESTORED, key))
  await inParallel(absent, keys.length, (key) =>
    store.put(
      ROOT,
      { bucket: RESTORED, key, condition: {}, attributes: { headers: [] } },
      { ...content, bytes: [Buffer.alloc(content.size, key)], digest: () => content },
    ),
  )
}

async function repeat(site: Site, task: (node: ObjectNode) => Promise<void>): Promise<void> {
  const { dice } = site.world
  for (let left = 3; left > 0 && site.nodes.length > 0; left--) {
    const node = dice.pick(site.nodes)
    node.launch('use of a point', () =>
      task(node).catch((error) => {
        if (!(error instanceof ObjectError)) throw error
      }),
    )
    await pause(dice.between(1, 3000))
  }
}
