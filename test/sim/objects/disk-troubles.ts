/** Disks that fail while their node lives, and an operator who changes the layout. */
import { ObjectError } from '../../../objects/errors.ts'
import { acceptDisk, limitBucket, setLayout } from '../../../objects/native/layout-requests.ts'
import { pause } from '../apps/app-context.ts'
import { wrong } from '../failure.ts'
import type { SimChunkDisk } from './chunk-disk.ts'
import { hasSynced, statusOf, zoneOf } from './claims.ts'
import type { ObjectNode } from './object-node.ts'
import { chunksOf } from './oracle.ts'
import type { Server, Site } from './site.ts'
import { holdersOf, type Trouble } from './troubles.ts'
import { ROOT } from './workload.ts'

/** Other faults may delay a report for as long as they last. */
const REPORT_MS_MAX = 120_000
/** Every write that was held back has arrived after this time. */
const LATE_MS = 25_000

export const DISK_TROUBLES: Readonly<Record<string, Trouble>> = {
  'dead disk': (site, victim) => fail(site, victim, 'dead'),
  'read-only disk': (site, victim) => fail(site, victim, 'read-only'),
  'hung disk': (site, victim) => fail(site, victim, 'hung'),

  'unmounted disk'(site, victim) {
    site.kill(victim, 'powerCut')
    victim.machine.start()
    return fail(site, victim, 'unmounted')
  },

  async 'replaced disk'(site, victim) {
    const { disk, name } = victim
    if (disk.fault !== null) return
    await fail(site, victim, 'dead')
    const isSafe = site.oracle.chunks.every(
      (chunk) =>
        holdersOf(site, chunk).filter(
          (one) => one !== victim && !one.isDoomed && one.disk.hasGood(chunk.path),
        ).length >= 2,
    )
    if (!isSafe || site.servers.some(({ isDoomed }) => isDoomed)) return
    disk.replace()
    while (disk.fault !== null && site.servers.includes(victim)) {
      operate(site, ({ store }) => acceptDisk(store, site.oracle.idOf(name)))
      await pause(2000)
    }
    site.world.count('a replaced disk is accepted')
  },

  async drain(site, victim) {
    const { oracle, world } = site
    const member = oracle.idOf(victim.name)
    const isDraining = () => oracle.catalog?.member(member).isDraining
    operate(site, ({ store }) => setLayout(store, ROOT, [member], { isDraining: true }))
    await pause(LATE_MS)
    if (isDraining() && oracle.catalog?.bytesOn(member) === 0) world.count('a member is drained')
    for (; isDraining(); await pause(2000))
      operate(site, ({ store }) => setLayout(store, ROOT, [member], { isDraining: false }))
  },

  'change of layout'(site, { name }) {
    const { dice } = site.world
    const settings = dice.pick([
      { zone: dice.pick(['a', 'b', 'c', '']) },
      { capacity: dice.pick([1, 50]) * 2 ** 40 },
    ])
    operate(site, ({ store }) => setLayout(store, ROOT, [site.oracle.idOf(name)], settings))
  },

  /** One zone is slow, and each acknowledged upload must have reached two all the same. */
  async 'uploads to two zones'(site, victim) {
    const { oracle, world } = site
    const bucket = 'two-zones'
    const layout = (): string => `${site.servers.map((one) => zoneOf(site, one))}`
    const before = layout()
    const zonesWith = (has: (one: Server) => boolean): number =>
      new Set(site.servers.filter(has).map((one) => zoneOf(site, one))).size
    operate(site, async ({ store }) => {
      await store.createBucket(ROOT, bucket, {})
      await limitBucket(store, ROOT, { bucket, zonesMin: 2, quotaObjects: 6 })
      for (let at = 0; at < 6; at++) {
        for (const { zone, machine } of site.servers)
          if (zone !== victim.zone) machine.mood.hangUs = 300_000
        const key = `${at}`
        const index = oracle.index
        const payload = {
          size: at % 2 ? 1 : null,
          bytes: [Uint8Array.of(at)],
          digest: () => ({ size: 1, etag: key }),
        }
        await store.put(ROOT, { bucket, key, condition: {}, attributes: { headers: [] } }, payload)
        if (layout() !== before) return
        const [name] = chunksOf(oracle.catalog?.object(bucket, key)?.extents ?? [])
        const path = oracle.chunks.find((one) => one.name === name)?.path
        if (
          zonesWith((one) => hasSynced(one, index + 1)) < 2 ||
          (path && zonesWith((one) => one.disk.has(path)) < 2)
        )
          wrong('zones', `${bucket}/${key} is acknowledged, but is in one zone`)
        world.count('an upload has reached two zones')
      }
    })
  },
}

/** The fault lasts until a status names it, and then a little longer. */
async function fail(site: Site, victim: Server, fault: SimChunkDisk['fault']): Promise<void> {
  const { disk, name } = victim
  if (disk.fault !== null) return
  disk.fault = fault
  const isNamed = (node: ObjectNode) =>
    statusOf(site, node)
      ?.objects?.disks.find(({ memberId }) => memberId === site.oracle.idOf(name))
      ?.fault?.startsWith(disk.path)
  for (let ms = 0; site.servers.includes(victim) && !site.nodes.some(isNamed); ms += 1000) {
    if (ms > REPORT_MS_MAX) wrong('status', `no status names the ${fault} disk of ${name}`)
    await pause(1000)
  }
  site.world.count('a failed disk is reported')
  await pause(site.world.dice.between(100, 12_000))
  disk.fault = null
}

/** Runs a request on some node. It may be refused. */
function operate({ nodes, world }: Site, request: (node: ObjectNode) => Promise<unknown>): void {
  if (nodes.length === 0) return
  const node = world.dice.pick(nodes)
  node.launch('request of the operator', () =>
    request(node).catch((error) => {
      if (!(error instanceof ObjectError)) throw error
    }),
  )
}
