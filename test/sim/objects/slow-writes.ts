/**
 * A write is delayed, and another node writes the same object just before it or meanwhile (rule
 * 65). Each round has a key of its own.
 */
import type { Change } from '../../../node/state/catalog/changes.ts'
import type { Condition } from '../../../node/state/catalog/conditions.ts'
import { INLINE_BYTES_MAX } from '../../../node/state/catalog/records.ts'
import { ObjectError } from '../../../objects/errors.ts'
import type { Caller } from '../../../objects/host.ts'
import { pause } from '../apps/app-context.ts'
import { wrong } from '../failure.ts'
import type { ObjectNode } from './object-node.ts'
import type { Server, Site } from './site.ts'
import { BUCKET as bucket, ROOT } from './workload.ts'

const WAITING: Caller = { ...ROOT, hasGivenUp: () => false }
/** A request at a node that has died never ends. */
const REQUEST_MS_MAX = 60_000

interface Round {
  readonly site: Site
  readonly slow: ObjectNode
  readonly other: ObjectNode
  readonly key: string
}

export async function writeSlowly(site: Site, { node: slow }: Server): Promise<void> {
  const { dice } = site.world
  const others = site.nodes.filter((one) => one !== slow)
  if (slow === null || !site.nodes.includes(slow) || others.length === 0) return
  const round = () => ({ site, slow, other: dice.pick(others), key: `slow/${dice.hex(8)}` })
  await Promise.all([concurrent(round()), noticed(round()), noticed(round())])
  await Promise.all([overtaken(round()), overtaken(round()), overtaken(round())])
  for (let left = 3; left > 0; left--) await lagging(round())
}

/**
 * The other write is acknowledged before the slow one begins, at a node that has not heard of it.
 */
async function lagging(round: Round): Promise<void> {
  const { site, slow, other, key } = round
  const { leader, network, world } = site
  if (!leader || leader.node === slow) return
  const lagMs = world.dice.pick([500, 1500, slowMs(round)])
  network.clog(leader.machine.index, slow.process.machine.index, 1000 * lagMs)
  if ((await put(round, other, 'earlier')) === null) return
  if ((await put(round, slow, 'slow')) === null) return
  const found = await etagOf(round)
  if (found === 'slow') world.count('a slow write at a lagging node is stored')
  else if (found !== null)
    wrong('fence', `the last acknowledged write of ${key} is lost: it holds "${found}"`)
}

/** The caller gives the slow write up, and goes on at another node. */
async function overtaken(round: Round): Promise<void> {
  const { site, slow, other, key } = round
  const { dice, count } = site.world
  const kind = dice.pick(['put', 'delete', 'put if absent', 'tag'] as const)
  if (kind === 'tag' && (await put(round, slow, 'later')) === null) return
  const { isHeld, release } = holdWrite(round)
  const late = put(round, slow, 'slow')
  const wasHeld = await Promise.race([isHeld, late])
  const { slowReads } = slow.host
  await pause(dice.magnitude(500, 3000))
  const change = (one: Change) => at(site, other, ({ store }) => store.change(WAITING, one))
  const later = await {
    put: () => put(round, other, 'later'),
    delete: () => change({ type: 'delete', bucket, objects: [{ key, condition: {} }] }),
    'put if absent': () => put(round, other, 'later', { noneMatch: ['*'] }),
    tag: () => change({ type: 'tag', bucket, key, tags: [['later', '']] }),
  }[kind]()
  await pause(slowMs(round))
  release()
  const isAcknowledged = (await late) !== null
  if (wasHeld !== true || later === null) return
  // A slow read may show the later write as a recent one, which the node takes for concurrent.
  if (slow.host.slowReads > slowReads) return
  if ((await etagOf(round)) === 'slow')
    wrong('fence', `an abandoned write of ${key} has replaced a later ${kind}`)
  // These two would have seen the slow write if it had come first, and it has not come last.
  if (isAcknowledged && (kind === 'put if absent' || kind === 'tag'))
    wrong('fence', `a write of ${key} is acknowledged, but a ${kind} has not replaced it`)
  count(
    isAcknowledged
      ? 'a slow write is acknowledged beside a later one'
      : 'an abandoned write is refused',
  )
}

/**
 * The caller gives a write up, which its node sees, and goes on at another node. Both writes wait,
 * and reach the log in either order.
 */
async function noticed(round: Round): Promise<void> {
  const { site, slow, other, key } = round
  const { dice, count } = site.world
  const first = holdWrite(round)
  let isGone = false
  const late = put(round, slow, 'slow', {}, { ...ROOT, hasGivenUp: () => isGone })
  await Promise.race([first.isHeld, late])
  isGone = true
  const second = holdWrite({ ...round, slow: other })
  const later = put(round, other, 'later')
  await Promise.race([second.isHeld, later])
  for (const { release } of dice.shuffle([first, second])) {
    await pause(dice.magnitude(1, 3000))
    release()
  }
  await late
  if ((await later) === null) return
  if ((await etagOf(round)) === 'slow')
    wrong('fence', `a write of ${key} whose caller has gone has won over a later one`)
  count('a node sees the caller of a write go')
}

/**
 * All nodes write one object at once, and one of them is slow. Before any other trouble all
 * succeed.
 */
async function concurrent(round: Round): Promise<void> {
  const { site, slow, key } = round
  const { isHeld, release } = holdWrite(round)
  const late = put(round, slow, 'slow')
  await Promise.race([isHeld, late])
  const others = Promise.all(
    [...site.nodes, ...site.nodes].map((node, at) => put(round, node, `${at}`)),
  )
  await pause(site.world.dice.pick([0, 50, slowMs(round)]))
  release()
  const isRefused = [await late, ...(await others)].includes(null)
  if (isRefused && site.troubles === 1)
    wrong('fence', `a concurrent write of ${key} is refused in a healthy cluster`)
  if (!isRefused) site.world.count('concurrent writes all succeed')
}

function slowMs({ site }: Round): number {
  return site.world.dice.between(2500, 6000)
}

/** Holds the node's next write of the key back, on its way to the log. */
function holdWrite({ site, slow: { host, app }, key }: Round) {
  let release = (): void => {}
  const released = new Promise<void>((resolve) => (release = () => void app.after(0, resolve)))
  const isHeld = new Promise<true>((resolve) =>
    host.holds.set(key, () => {
      site.director.after(0, () => resolve(true))
      return released
    }),
  )
  return { isHeld, release }
}

function put(
  { site, key }: Round,
  node: ObjectNode,
  etag: string,
  condition: Condition = {},
  caller = WAITING,
) {
  const size = site.world.dice.pick([1, 1, INLINE_BYTES_MAX + 1])
  const payload = { size, bytes: [Buffer.alloc(size)], digest: () => ({ size, etag }) }
  const request = { bucket, key, attributes: { headers: [] }, condition }
  return at(site, node, ({ store }) => store.put(caller, request, payload))
}

/** Returns '' for an absent object, and null if the read fails. */
async function etagOf({ site, other, key }: Round): Promise<string | null> {
  const read = await at(site, other, ({ store }) =>
    store.read(ROOT, 'read', { bucket, key }, (catalog) => catalog.summary(bucket, key)?.etag),
  )
  return read === null ? null : (read.value ?? '')
}

/** Runs a request at the node, and returns null if it fails. Its caller goes on in the director. */
function at<T>(
  { director }: Site,
  node: ObjectNode,
  request: (node: ObjectNode) => Promise<T>,
): Promise<{ value: T } | null> {
  const answer = new Promise<{ value: T } | null>((resolve) =>
    node.launch('slow write', () =>
      request(node).then(
        (value) => director.after(0, () => resolve({ value })),
        (error) => {
          if (!(error instanceof ObjectError)) throw error
          director.after(0, () => resolve(null))
        },
      ),
    ),
  )
  return Promise.race([answer, pause(REQUEST_MS_MAX).then(() => null)])
}
