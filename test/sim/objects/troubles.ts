/**
 * The faults of a cluster that stores objects. They run in the director, overlap freely, and end by
 * themselves. None destroys the last copy of a chunk.
 */
import { type ChangeRequest, encodeChangeRequest } from '../../../node/members/change-request.ts'
import type { NewBlob } from '../../../node/state/catalog/changes.ts'
import { ObjectError } from '../../../objects/errors.ts'
import { removeSafely } from '../../../objects/upkeep/removal.ts'
import { pause } from '../apps/app-context.ts'
import { FAST_MS } from './chunk-disk.ts'
import type { ObjectNode } from './object-node.ts'
import type { Server, Site } from './site.ts'
import { BUCKET, ROOT } from './workload.ts'

export type Trouble = (site: Site, victim: Server) => Promise<void> | void

/** A shorter cut would lose frames on a link that stays up, which no real link does. */
const CUT_MS_MIN = 4000
const LASTS_MS_MAX = 12_000
const SERVERS_MAX = 6

export const TROUBLES: Readonly<Record<string, Trouble>> = {
  kill: (site, victim) => stop(site, [victim], 'killed'),
  'power cut': (site, victim) => stop(site, [victim], 'powerCut'),
  'power cut of all': (site) => stop(site, site.servers, 'powerCut', 2000),
  'power cut of a zone': (site, { zone }) =>
    stop(
      site,
      site.servers.filter((one) => one.zone === zone),
      'powerCut',
    ),
  'kill of the leader': (site, victim) => stop(site, [site.leader ?? victim], 'killed'),

  async freeze(site, { node }) {
    if (!node?.app.isRunning) return
    const ms = lasting(site)
    node.process.pause()
    node.app.freeze(1000 * ms, false)
    await pause(ms)
    node.process.resume()
  },

  partition(site, victim) {
    const { dice } = site.world
    const side = [victim, dice.pick([victim, site.leader ?? victim, dice.pick(site.servers)])]
    return cut(
      site,
      side,
      site.servers.filter((one) => !side.includes(one)),
    )
  },

  'cut of one link': (site, victim) => cut(site, [victim], [site.world.dice.pick(site.servers)]),

  /** The victim gets chunks from the other followers before it gets the entries about them. */
  async 'lagging replica'(site, { machine, disk }) {
    const { dice } = site.world
    disk.slowestMs = 800
    for (let left = 6; left > 0; left--) {
      const ms = dice.between(300, 1500)
      site.network.clog((site.leader?.machine ?? machine).index, machine.index, 1000 * ms)
      await pause(ms + 50)
    }
    disk.slowestMs = FAST_MS
  },

  async 'slow disk'(site, { machine, disk }) {
    const { dice } = site.world
    disk.slowestMs = dice.magnitude(50, 3000)
    machine.mood.hangUs = 1000 * dice.magnitude(1, LASTS_MS_MAX)
    await pause(lasting(site))
    disk.slowestMs = FAST_MS
  },

  'full disk': (site, victim) => fill([victim], lasting(site)),

  async 'late writes'(site) {
    const { nodes, world } = site
    for (const { host } of nodes) host.latePpm = world.dice.pick([100_000, 400_000])
    await pause(lasting(site))
    for (const { host } of nodes) host.latePpm = 0
  },

  'flipped bits'(site, victim) {
    for (const chunk of site.oracle.chunks) {
      const holders = holdersOf(site, chunk)
      const isSafe =
        holders.every(({ disk }) => disk.hasGood(chunk.path)) &&
        holders.filter((one) => one !== victim && !one.isDoomed).length >= 2
      if (isSafe && holders.includes(victim) && site.world.dice.below(2) === 0)
        damage(site, victim, chunk.path)
    }
  },

  /**
   * n1 is down while n4 joins and takes some of its chunks over. n1 comes back with surplus copies,
   * which are the only good ones.
   */
  async 'flipped bits beside a stopped member'(site, victim) {
    site.kill(victim, 'killed')
    join(site)
    await pause(site.world.dice.between(6000, LASTS_MS_MAX))
    // A running keeper could have checked the other copies just before the damage.
    for (const chunk of victim.node === null && !victim.isDoomed ? site.oracle.chunks : []) {
      const holders = holdersOf(site, chunk)
      if (!holders.includes(victim) || !victim.disk.hasGood(chunk.path)) continue
      for (const other of holders) if (other !== victim) damage(site, other, chunk.path)
    }
    start(site, [victim])
  },

  'new member': join,

  /**
   * n4 lists itself as a holder, times out, and does it again. n3 gives its copy up. Then the first
   * write arrives, which still names n3.
   */
  async 'new member with late writes'(site) {
    await pause(LASTS_MS_MAX)
    join(site)
    const host = site.servers.at(-1)?.node?.host
    if (host === undefined) return
    host.latePpm = 300_000
    await pause(LASTS_MS_MAX)
    host.latePpm = 0
  },

  removal: (site, victim) => remove(site, [victim]),

  async 'removal of a stopped member'(site, victim) {
    const stopped = stop(site, [victim], 'powerCut')
    await pause(3000)
    remove(site, [victim])
    await stopped
  },

  /** An app writes while one member's disk is slow. The oracle counts the copies of its chunks. */
  async 'uploads of an app'(site, victim) {
    const { dice, count } = site.world
    const slow = TROUBLES['slow disk']?.(site, victim)
    const bucket = 'fn-app'
    const digest = () => ({ size: 1, etag: 'app' })
    for (let at = 0; at < 12 && site.nodes.length > 0; at++) {
      const node = dice.pick(site.nodes)
      const object = { bucket, key: `${at % 8}`, condition: {}, attributes: { headers: [] } }
      const publish = {
        type: 'setPublicPrefix',
        bucket,
        prefix: `${at % 2}`,
        isPublic: at < 8,
      } as const
      node.launch('upload of an app', async () => {
        try {
          if (at < 2) await node.store.createBucket(ROOT, bucket, {})
          await node.store.put(ROOT, object, { size: null, bytes: [Uint8Array.of(at)], digest })
          await node.store.change(ROOT, publish)
          await node.store.change(ROOT, {
            type: 'setAcl',
            bucket,
            key: object.key,
            isPublic: at < 4,
          })
          count('an app has written')
        } catch (error) {
          if (!(error instanceof ObjectError)) throw error
        }
      })
      await pause(200)
    }
    await slow
  },

  /**
   * New chunks have copies only on n1 and n2, because the other disks are full. Then n1 and n2 are
   * removed at once.
   */
  async 'two removals'(site) {
    const servers = site.world.dice.shuffle(site.servers)
    if (servers.some(({ disk }) => disk.isFull)) return
    const filled = fill(servers.slice(2), LASTS_MS_MAX)
    await pause(4000)
    remove(site, servers.slice(0, 2))
    await filled
    join(site)
  },

  /**
   * n3 writes a chunk to n1 and n2 only. Both are removed before n3 commits it, when the catalog
   * shows no last copy on them.
   */
  async 'two removals during an upload'(site) {
    const servers = site.world.dice.shuffle(site.servers)
    const node = servers[2]?.node
    if (!node || servers.some(({ disk, isDoomed }) => disk.isFull || isDoomed)) return
    const commit = async (blob: NewBlob): Promise<void> => {
      await pause(LASTS_MS_MAX)
      const content = { size: 1, etag: 'slow', modifiedMs: 0 }
      const object = { bucket: BUCKET, key: 'slow', condition: {}, attributes: { headers: [] } }
      await node.store.change(ROOT, { type: 'putBlob', ...object, content, blob })
    }
    node.launch('slow upload', () =>
      node.store.transfers
        .write({ bucket: BUCKET, key: 'slow' }, [Uint8Array.of(1)], ({ blob }) => commit(blob))
        .catch((error) => {
          if (!(error instanceof ObjectError)) throw error
        }),
    )
    await fill(servers.slice(2), 300)
    await pause(3000)
    remove(site, servers.slice(0, 2))
    await pause(LASTS_MS_MAX)
    join(site)
  },
}

export function start(site: Site, servers: readonly Server[]): void {
  for (const server of servers) if (site.servers.includes(server)) server.machine.start()
}

function lasting({ world }: Site): number {
  return world.dice.between(100, LASTS_MS_MAX)
}

async function stop(
  site: Site,
  servers: readonly Server[],
  how: 'killed' | 'powerCut',
  ms = lasting(site),
): Promise<void> {
  for (const server of servers) site.kill(server, how)
  await pause(ms)
  start(site, servers)
}

async function cut(
  { network, world }: Site,
  side: readonly Server[],
  others: readonly Server[],
): Promise<void> {
  const pairs = side.flatMap((a) =>
    others.flatMap((b) => (a === b ? [] : [[a.machine.index, b.machine.index] as const])),
  )
  const ways = pairs.flatMap(([a, b]) => [[a, b] as const, [b, a] as const])
  for (const way of ways) network.cut(...way)
  await pause(world.dice.between(CUT_MS_MIN, LASTS_MS_MAX))
  for (const way of ways) network.mend(...way)
}

async function fill(servers: readonly Server[], ms: number): Promise<void> {
  for (const { disk } of servers) disk.isFull = true
  await pause(ms)
  for (const { disk } of servers) disk.isFull = false
}

function join(site: Site): void {
  if (site.servers.length < SERVERS_MAX) site.add()
}

export function holdersOf(
  { servers, oracle }: Site,
  chunk: Site['oracle']['chunks'][number],
): Server[] {
  return servers.filter(({ name }) => oracle.holdersOf(chunk).includes(name))
}

function damage({ world }: Site, { name, disk }: Server, path: string): void {
  if (!disk.hasGood(path)) return
  world.tell(() => `DAMAGE ${name} ${path}`)
  world.count('a copy is damaged')
  disk.damage(path)
}

/** Asks for the removal of each victim at another node, as `members remove` does. */
export function remove(site: Site, victims: readonly Server[], oneVoter = false): void {
  const { oracle, world, servers, nodes } = site
  // A removal trusts the catalog, so it may take the last good copy of a chunk whose damage nobody
  // has noticed yet.
  const hasDamage = oracle.chunks.some((chunk) =>
    holdersOf(site, chunk).some(({ disk }) => !disk.hasGood(chunk.path)),
  )
  const stays = servers.some(
    (one) => !one.isDoomed && !victims.includes(one) && oracle.idOf(one.name) !== 0,
  )
  if (hasDamage || !stays || nodes.length === 0) return
  for (const victim of victims) {
    const node = world.dice.pick(nodes)
    const member = oracle.idOf(victim.name)
    if (member === 0) continue
    victim.isDoomed = true
    const change = async (): Promise<void> => {
      await pause(world.dice.magnitude(1, 2000))
      // The leader refuses a change of members while another is under way.
      const request = { verb: 'remove', id: `${member}`, ...(oneVoter && { oneVoter }) } as const
      await requestChange(node, request).catch(async () => {
        await pause(2000)
        await requestChange(node, request)
      })
    }
    node.launch('removal', () =>
      removeSafely(node.store, { member, isDryRun: false }, change).catch((error: Error) => {
        if (!(error instanceof ObjectError || 'maybeApplied' in error)) throw error
        world.tell(() => `${victim.name} is not removed: ${error.message}`)
        if (error.message.includes('only reachable copy'))
          world.count('a removal is refused for a last copy')
      }),
    )
  }
}

export function requestChange({ process, app }: ObjectNode, request: ChangeRequest): Promise<void> {
  const body = encodeChangeRequest(request)
  return new Promise((resolve, reject) => {
    process.request({ type: 'change', body, timeoutMs: 5000 }, (answer) =>
      app.run(() => (answer.ok ? resolve() : reject(answer.error))),
    )
  })
}
