/** An administrator's changes of the layout and of the limits of buckets. */
import { advice, onCluster, type Text } from '../../base/pure/advice.ts'
import type { Change } from '../../node/state/catalog/changes.ts'
import { blobOf, isBucketLimits, KEYS } from '../../node/state/catalog/records.ts'
import type { FileRequests } from '../../protocol/admin/table.ts'
import type { BucketLimits, MemberSettings } from '../../protocol/objects.ts'
import { errorBody } from '../../protocol/protocol.ts'
import { Layout, layoutOf } from '../chunks/placement.ts'
import { found, ObjectError, requireDone } from '../errors.ts'
import { writeFenced } from '../fence.ts'
import type { Caller, Host } from '../host.ts'
import type { ObjectStore } from '../store.ts'

const PAGE_CHUNKS = 500
/** A page of a plan ends after this time, well before the client's timeout. */
const PAGE_MS_MAX = 1000
const LIMIT_NAMES = ['quotaBytes', 'quotaObjects', 'zonesMin', 'staleReads'] as const

export async function planLayout(
  host: Host,
  memberIds: readonly number[],
  { settings, after }: FileRequests['planLayout'][0],
): Promise<FileRequests['planLayout'][1]> {
  const [before, layout] = await layoutsOf(host, memberIds, settings)
  let movingBytes: number = 0
  let next: string | null = after
  for (
    const endMs = host.nowMs() + PAGE_MS_MAX;
    next !== null && host.nowMs() < endMs;
    await host.sleep(0)
  ) {
    const from: string = next
    next = await host.read((catalog) => {
      const page = catalog.chunks('', from, PAGE_CHUNKS)
      for (const chunk of page) {
        const { length } = layout.targetsOf(chunk).filter((one) => !chunk.holders.includes(one))
        if (length > 0 && !catalog.has(KEYS.garbage(blobOf(chunk.name))))
          movingBytes += length * chunk.size
      }
      return page[PAGE_CHUNKS - 1]?.name ?? null
    })
  }
  return {
    memberIds,
    movingBytes,
    next,
    copies: [before.copiesWanted(), layout.copiesWanted()],
    zones: [before.zoneCount, layout.zoneCount],
    usableBytes: [before.usableBytes, layout.usableBytes],
  }
}

export async function setLayout(
  store: ObjectStore,
  caller: Caller,
  members: readonly number[],
  fields: MemberSettings,
): Promise<void> {
  const { host } = store
  await layoutsOf(host, members, fields)
  await changeAsAdmin(store, caller, { type: 'describeMembers', members, fields })
  await host.catchUp()
}

/** Returns the layout before and after a change, or throws why the change is refused. */
async function layoutsOf(
  host: Host,
  ids: readonly number[],
  settings: MemberSettings,
): Promise<[Layout, Layout]> {
  const before = await host.read((catalog) => layoutOf(catalog, host))
  const { self, members, store } = before
  const { capacity, isDraining } = settings
  const grows = (id: number): boolean => {
    const old = before.member(id).capacity
    return (
      ids.includes(id) && typeof old === 'number' && (capacity === 'disk' || Number(capacity) > old)
    )
  }
  const after = new Layout(
    self,
    members.map((one) => (ids.includes(one.memberId) ? { ...one, ...settings } : one)),
    capacity
      ? { ...store, isWeighted: true, full: store.full.filter((one) => !grows(one)) }
      : store,
  )
  const left = after.storingMembers.length
  const wanted = after.copiesWanted()
  if (isDraining && left < wanted)
    throw unsafe(
      `a drain needs ${wanted} other members for the copies of each chunk, but would leave ${left}; let another machine join first`,
    )
  if (isDraining && store.isHeld)
    throw unsafe(
      advice`no copy is given up while garbage collection is held; run \`${onCluster('files resume-collection')}\` first`,
    )
  if (capacity === 0 && left === 0)
    throw unsafe('at least one member must hold chunks, but none would be left')
  return [before, after]
}

export async function acceptDisk(
  { host, copies }: ObjectStore,
  member: number,
): Promise<FileRequests['acceptDisk'][1]> {
  if (!host.view().members.some((one) => one.memberId === member && one.isReachable))
    throw new ObjectError(
      'InvalidRequest',
      `member ${member} must run to accept a disk, but is out of reach`,
    )
  const wasFailed = await copies.acceptDisk(member).catch(({ message }: Error) => {
    throw new ObjectError('InvalidRequest', `member ${member} cannot use its disk: ${message}`)
  })
  return { wasFailed }
}

export async function limitBucket(
  store: ObjectStore,
  caller: Caller,
  request: FileRequests['limitBucket'][0],
): Promise<BucketLimits> {
  const { host } = store
  const { bucket } = request
  const { zoneCount } = await host.read((catalog) => layoutOf(catalog, host))
  if (request.zonesMin === 2 && zoneCount < 2)
    throw new ObjectError(
      'InvalidRequest',
      advice`the members that hold chunks must be in two zones, but are in ${zoneCount}; set them with \`${onCluster('layout set')}\``,
    )
  const given = LIMIT_NAMES.filter((name) => Boolean(request[name]) || request[name] === 0)
  const settings = Object.fromEntries(given.map((name) => [name, request[name]]))
  const remove = LIMIT_NAMES.filter((name) => request[name] !== undefined && !given.includes(name))
  await changeAsAdmin(store, caller, { type: 'configureBucket', bucket, settings, remove })
  await host.catchUp()
  return host.read((catalog) => isBucketLimits.pick(found(catalog.bucket(bucket), 'NoSuchBucket')))
}

/** No grant covers these changes, so they run in the node's name. */
async function changeAsAdmin(
  store: ObjectStore,
  { enclose: _, ...caller }: Caller,
  change: Change,
): Promise<void> {
  for (const outcome of await writeFenced(store.host, caller, change)) requireDone(outcome)
}

function unsafe(message: Text): ObjectError {
  return new ObjectError('InvalidRequest', message, errorBody('unsafe', message))
}
