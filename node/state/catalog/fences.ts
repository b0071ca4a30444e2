/**
 * Refuses a change that another change of the same thing has overtaken (rule 65). Pure.
 *
 * A change carries `seen`, the version counter of its node's catalog. Example: n1 is cut off while
 * it forwards a PUT. The client gives up, and stores a newer version through n2. When n1's PUT
 * arrives, the object's version is above its `seen`.
 *
 * A deleted object, a part and the settings of a bucket have no version. Their last change is noted
 * in one of a fixed number of *slots*, so a collision only causes a needless refusal.
 */
import { KEPT_FENCE_LEVEL } from '../../../protocol/levels.ts'
import { type Catalog, headOf } from './catalog.ts'
import type { Change, ChangeType } from './changes.ts'
import { isEmpty } from './conditions.ts'
import { databaseFolderOf, OWNER_FILE } from './database-files.ts'
import { KEYS, type ObjectSummary } from './records.ts'
import { addTo } from './rows.ts'

const SLOTS = 1024

/** The changes after which their object has a version. */
const OF_OBJECTS = [
  'putInline',
  'putBlob',
  'copy',
  'revive',
  'completeUpload',
  'tag',
  'setAcl',
] as const
const OF_BUCKETS = ['createBucket', 'configureBucket', 'setPublicPrefix', 'deleteBucket'] as const
const FENCED = [...OF_OBJECTS, ...OF_BUCKETS, 'delete', 'putPart', 'describeMembers'] as const

export type FencedChange = Change<(typeof FENCED)[number]>

export function isFenced(change: Change): change is FencedChange {
  return (FENCED as readonly ChangeType[]).includes(change.type)
}

export function isOvertaken(catalog: Catalog, change: Change): boolean {
  if (!isFenced(change) || change.seen === undefined) return false
  const seen = change.seen
  const hasVersions = change.type === 'delete' || isOfObject(change)
  return rowsOf(change).some((row) => {
    const object = hasVersions ? catalog.table.get(row) : null
    return (
      (object ? headOf<ObjectSummary>(object).version : catalog.counter(slotOf(row)).count) > seen
    )
  })
}

/** Records an applied change in its slots, unless the version of its object already shows it. */
export function raiseFences(catalog: Catalog, change: Change): void {
  if (!isFenced(change) || change.seen === undefined || isOfObject(change)) return
  const version = addTo(catalog, KEYS.versions, 1)
  for (const slot of new Set(rowsOf(change).map(slotOf)))
    addTo(catalog, slot, version - catalog.counter(slot).count)
}

function isOfObject({ type }: Change): boolean {
  return (OF_OBJECTS as readonly ChangeType[]).includes(type)
}

/** Returns the `fence` of the row that this change writes (ObjectSummary). */
export function keptFenceOf(
  change: Change<'putInline' | 'putBlob' | 'copy' | 'completeUpload'>,
  level: number,
): number | undefined {
  // A copy of an object onto itself depends on that object, as a condition does.
  const source = 'source' in change ? change.source : undefined
  const readsItself = source?.bucket === change.bucket && source.key === change.key
  const isUnconditional = isEmpty(change.condition) && !readsItself
  return level >= KEPT_FENCE_LEVEL && isUnconditional ? change.seen : undefined
}

/**
 * Whether the change may be acknowledged without being applied, because it would have left no
 * trace. Its request must have been open since the catalog had the version `since`. It then counts
 * as applied just before the write that has replaced its object, or, if it deletes an absent
 * object, as applied now. Either way the row is above `since`, so it still refuses the earlier
 * writes that the same caller has given up.
 *
 * The replacing write must have its fence above `since` too, which shows that its caller was still
 * waiting then. Otherwise it might be one of those earlier writes, and would win over the newer.
 */
export function isSuperseded(catalog: Catalog, change: FencedChange, since: number): boolean {
  if (!replacesWhole(change) || !isOvertaken(catalog, { ...change, seen: since })) return false
  const object = catalog.table.get(rowsOf(change)[0] as string)
  return object ? (headOf<ObjectSummary>(object).fence ?? 0) > since : change.type === 'delete'
}

/** Whether the change stores or deletes one object unconditionally, and does nothing else. */
function replacesWhole(change: FencedChange): boolean {
  if (change.type === 'delete') {
    const { objects, folder } = change
    return folder === undefined && objects.length === 1 && isEmpty(objects[0]?.condition ?? {})
  }
  if (change.type !== 'putInline' && change.type !== 'putBlob') return false
  const { bucket, key, condition, source, absorbs } = change
  return isEmpty(condition) && !source && !absorbs && databaseFolderOf(bucket, key) === null
}

function rowsOf(change: FencedChange): string[] {
  if (change.type === 'delete')
    return change.objects.map(({ key }) => KEYS.object(change.bucket, key))
  if (change.type === 'putPart') return [KEYS.part(change.upload, change.number)]
  if (change.type === 'describeMembers') return change.members.map(KEYS.member)
  if (!('key' in change)) return [KEYS.bucket(change.bucket)]
  const { type, bucket, key } = change
  // A database's folder may be deleted and begun again, with files of the same names
  // (database-files.ts). So a write to it is also overtaken by any change of OWNER_FILE, which
  // names the workerd instance that owns the database.
  const folder = type.startsWith('put') ? databaseFolderOf(bucket, key) : null
  const keys = folder === null ? [key] : [key, folder + OWNER_FILE]
  return keys.map((one) => KEYS.object(bucket, one))
}

/** The hash is FNV-1a. */
function slotOf(row: string): string {
  let hash = 0x811c9dc5
  for (let at = 0; at < row.length; at++) hash = Math.imul(hash ^ row.charCodeAt(at), 0x01000193)
  return KEYS.fence((hash >>> 8) % SLOTS)
}
