/**
 * A member is cut off, and later loses its power. Its stale reads must show all that it had applied
 * before the cut, and nothing from its uncommitted log (rule 71). The workload goes on meanwhile,
 * and its history must stay linearizable.
 */
import { ObjectError } from '../../../objects/errors.ts'
import { limitBucket } from '../../../objects/native/layout-requests.ts'
import { allowedBy, StaleReads } from '../../../objects/stale-reads.ts'
import { gather } from '../../../objects/store.ts'
import type { FileConsistency } from '../../../protocol/objects.ts'
import { wrong } from '../failure.ts'
import type { ObjectNode } from './object-node.ts'
import { serve, unready } from './phases.ts'
import type { Server, Site } from './site.ts'
import { BUCKET, ROOT, type Workload } from './workload.ts'

const PHOTOS = 'photos'
const PHOTO = Buffer.alloc(20_000, 'cat')
/** The commit index gets its own save within this time. */
const QUIET_MS = 2500
/** A leader counts as up to date until it steps down. */
const AGE_SLACK_MS = 2500

export async function readWhileCutOff(site: Site, workload: Workload): Promise<void> {
  const { network, world } = site
  const victim = world.dice.pick([site.leader as Server, world.dice.pick(site.servers)])
  const others = site.servers.filter((one) => one !== victim)
  const ways = others.flatMap(({ machine: { index } }) => [
    [index, victim.machine.index] as const,
    [victim.machine.index, index] as const,
  ])
  await run(site, victim, async (node) => {
    await node.store.createBucket(ROOT, PHOTOS, {})
    await limitBucket(node.store, ROOT, { bucket: PHOTOS, staleReads: true })
    await put(node, 'cat', PHOTO)
    // The upkeep's entries for a new store would carry the commit index of the last write.
    await node.host.sleep(5000)
    await put(node, 'note', 'before')
    if ((await look(node, 'fallback')).staleness !== null)
      wrong('stale', `${node.name} falls back, although it reaches a majority`)
  })
  await site.wait(QUIET_MS)

  for (const way of ways) network.cut(...way)
  const cutMs = world.timeline.nowMs
  const check = async (node: ObjectNode): Promise<void> => {
    for (const consistency of ['stale', 'fallback'] as const) {
      const leastMs = world.timeline.nowMs - cutMs - AGE_SLACK_MS
      const { listing, staleness } = await look(node, consistency)
      if (listing !== 'cat=cat note=before')
        wrong('stale', `a ${consistency} read at ${node.name}, which is cut off, shows ${listing}`)
      if (staleness === null || (staleness.ageMs ?? leastMs) < leastMs)
        wrong('stale', `${node.name} is cut off, but tells ${JSON.stringify(staleness)}`)
    }
    await readPhoto(node)
    if (await look(node, 'fallback', BUCKET).catch(refused))
      wrong('stale', `${node.name} falls back for a bucket that does not allow it`)
    const { commitIndex = 0, lastIndex = 0 } = node.process.runtime?.replica?.raft.log ?? {}
    if (lastIndex > commitIndex) world.count('a stale read leaves uncommitted entries out')
  }
  workload.hasFaults = true
  victim.node?.launch('write', () => put(victim.node as ObjectNode, 'note', 'lost').catch(refused))
  await serve(site, workload, 5000)
  await run(site, others[0] as Server, (node) => put(node, 'dog', 'after'))
  await run(site, victim, check)

  site.kill(victim, 'powerCut')
  victim.machine.start()
  await site.expect('restart', 10_000, () =>
    victim.node?.process.runtime?.replica ? null : `${victim.name} does not start`,
  )
  await run(site, victim, check)
  world.count('a stale read follows a restart')
  await serve(site, workload, 2000)

  for (const way of ways) network.mend(...way)
  await site.expect('healing', 60_000, () => unready(site))
  await run(site, victim, async (node) => {
    const { listing, staleness } = await look(node, 'fallback')
    if (staleness !== null || !listing.includes('dog=after'))
      wrong('stale', `${node.name} reaches a majority again, but shows ${listing}`)
  })
}

/** Runs a task that must succeed in the server's process, and waits for its end. */
async function run(
  site: Site,
  { name, node }: Server,
  task: (node: ObjectNode) => Promise<unknown>,
): Promise<void> {
  let isDone = false
  node?.launch('reader', async () => {
    await task(node).catch(site.world.failed)
    isDone = true
  })
  await site.expect('stale', 60_000, () => (isDone ? null : `a request at ${name} hangs`))
}

/** The ETag of a text is that text. */
function put({ store }: ObjectNode, key: string, content: string | Buffer): Promise<unknown> {
  const data = Buffer.from(content)
  const etag = typeof content === 'string' ? content : key
  const request = { bucket: PHOTOS, key, condition: {}, attributes: { headers: [] } }
  const digest = () => ({ size: data.length, etag })
  return store.put(ROOT, request, { size: data.length, bytes: [data], digest })
}

async function look({ store, host }: ObjectNode, consistency: FileConsistency, bucket = PHOTOS) {
  const reads = new StaleReads(host, consistency, allowedBy(bucket))
  const request = { bucket, prefix: '', delimiter: '', after: '', limit: 100 }
  const { entries } = await store.withReads(reads).list(ROOT, request)
  const listing = entries.map(({ key, etag }) => `${key}=${etag}`).join(' ')
  return { listing, staleness: reads.staleness }
}

/** With more than three members, the photo may be only on others. */
async function readPhoto({ store, host, name }: ObjectNode): Promise<void> {
  const view = store.withReads(new StaleReads(host, 'stale', () => false))
  const opened = await view.open(ROOT, { bucket: PHOTOS, key: 'cat' })
  const startMs = host.nowMs()
  try {
    if (!(await gather(opened.read())).equals(PHOTO)) wrong('whole', `${name} reads other bytes`)
  } catch (error) {
    const isNamed = error instanceof ObjectError && /it is on n\d/.test(error.message)
    if (!isNamed || host.nowMs() - startMs > 500) throw error
  } finally {
    opened.close()
  }
}

function refused(error: unknown): null {
  if (error instanceof ObjectError && error.status === 503) return null
  throw error
}
