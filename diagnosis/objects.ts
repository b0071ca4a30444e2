/**
 * How many failures the stored files survive, and the findings about their copies. A copy counts
 * only if the reporting node can reach its member.
 */

import { onCluster } from '../base/pure/advice.ts'
import { counted } from '../base/pure/amounts.ts'
import type { BucketLimits } from '../protocol/objects.ts'
import type { DiskStatus, MemberStatus, NodeStatus, ObjectsStatus } from '../protocol/status.ts'
import {
  durationText,
  type Finding,
  finding,
  idOf,
  inviteStep,
  listed,
  memberOf,
  namesOf,
  type Step,
  shellWord,
  sizeText,
  step,
} from './finding.ts'
import { raiseStateStep, stateLimitText } from './memory.ts'
import { isMissed } from './often-away.ts'

export const CHECK_FILES = onCluster('files check')
export const SALVAGE_FILES = onCluster('files salvage')
export const RESUME_COLLECTION = onCluster('files resume-collection')

/**
 * Returns the status of the object store. It is null before the first bucket exists, and on a node
 * that is not a member, which cannot judge the copies.
 */
export function objectsOf({ objects, memberId }: NodeStatus): ObjectsStatus | null {
  return objects === undefined || memberId === null ? null : objects
}

/**
 * Says how many members' disks may be lost, whichever they are. Example: "the data survives the
 * loss of 2 members".
 */
export function survivalText({
  unreadableChunks,
  fewestCopies,
  oneCopyBytes,
  isListingChunks,
}: ObjectsStatus): string {
  if (unreadableChunks > 0)
    return isListingChunks ? 'some data is not found yet' : 'some data is unreadable'
  const single = oneCopyBytes ? `; ${sizeText(oneCopyBytes)} have one copy` : ''
  if (fewestCopies <= 1) return `one more failure can lose data${single}`
  return `the data survives the loss of ${counted(fewestCopies - 1, 'member')}`
}

/**
 * Returns a clause for the headline if the files survive fewer failures than the quorum does, and
 * otherwise ''.
 */
export function filesCaveat(status: NodeStatus, failures: number): string {
  const {
    chunks = 0,
    fewestCopies = 0,
    unreadableChunks = 0,
    isListingChunks,
  } = objectsOf(status) ?? {}
  if (chunks === 0 || fewestCopies > failures || isListingChunks) return ''
  if (unreadableChunks > 0) return ', but some files are unreadable'
  return `, but files survive ${fewestCopies <= 1 ? 'no failure' : `only ${fewestCopies - 1}`}`
}

/**
 * Describes the free space, as in "1.2 TiB for files, limited by the disk of n3". Returns null
 * while that is unknown.
 */
export function roomText(status: NodeStatus): string | null {
  const { room, disks = [], soleHolders = [] } = objectsOf(status) ?? {}
  if (room?.bytes == null) return null
  const metadata = `${sizeText(room.metadataBytes)} for metadata`
  if (room.limit === 'max-state')
    return `${metadata}, or about ${sizeText(room.bytes)} of such files, limited by ${stateLimitText(status)}`
  const meanwhile = room.limit === 'chunks' ? degradedSpaceText(status, room.bytes) : null
  if (meanwhile !== null) return `${meanwhile}; ${metadata}`
  const names = disks
    .filter(({ memberId }) => room.memberIds.includes(memberId))
    // A member that is down counts as having no space. Do not name it as the limit if the others
    // have space for all copies.
    .filter(({ memberId }) => room.bytes === 0 || memberOf(status, memberId)?.link !== 'down')
    .map(({ memberId, fault }) => {
      const member = memberOf(status, memberId)
      return `${member?.name}${member?.link === 'down' ? ' (down)' : fault ? ' (failed)' : ''}`
    })
  const limit =
    names.length === 0
      ? 'too few members that hold chunks'
      : `${room.limit === 'log' ? "the log's reserve" : 'the space'} on ${listed(names)}`
  const aloneBytes = disks.find(({ memberId }) => soleHolders.includes(memberId))?.roomBytes
  const alone =
    room.bytes === 0 && room.limit === 'chunks' && aloneBytes
      ? `, and ${sizeText(aloneBytes)} with one copy`
      : ''
  return `${sizeText(room.bytes)} for files with all copies, limited by ${limit}${alone}; ${metadata}`
}

/**
 * Describes the free space while members are down, when uploads still succeed but cannot get all
 * their copies. Returns null in any other case.
 */
function degradedSpaceText(status: NodeStatus, roomBytes: number): string | null {
  const objects = objectsOf(status)
  if (objects === null || roomBytes > 0) return null
  const usable = usableOf(status, objects)
  const present = usable.filter(({ link }) => link !== 'down')
  const down = usable.filter(({ link }) => link === 'down')
  if (down.length === 0 || !takeUploads(present, objects)) return null
  const leastBytes = Math.min(
    ...objects.disks
      .filter(({ memberId }) => present.some((one) => one.memberId === memberId))
      .map((disk) => disk.roomBytes ?? 0),
  )
  if (leastBytes === 0) return null
  const names = `${listed(down.map(({ name }) => name))} ${down.length > 1 ? 'are' : 'is'}`
  return `${sizeText(leastBytes)} for files, with ${counted(present.length, 'copy', 'copies')} while ${names} down`
}

/** Example: "50 GiB, 1,000 objects, 2 zones". */
export function limitsText({
  quotaBytes,
  quotaObjects,
  zonesMin,
  staleReads,
}: BucketLimits): string {
  const texts = [
    quotaBytes !== undefined && sizeText(quotaBytes),
    quotaObjects !== undefined && counted(quotaObjects, 'object'),
    zonesMin === 2 && '2 zones',
    staleReads === true && 'stale reads when cut off',
  ]
  return texts.filter(Boolean).join(', ') || 'none'
}

export function diskState(
  { link, isOftenAway }: MemberStatus,
  disk: Partial<DiskStatus> = {},
): string {
  if (isOftenAway && !disk.isDraining) return 'often away'
  if (link === 'down') return 'out of reach'
  if (disk.fault) return 'failed'
  if (disk.isDraining) return disk.bytes ? 'draining' : 'drained'
  if (disk.capacityBytes === 0) return disk.bytes ? 'draining' : 'no chunks'
  return disk.isFull ? 'full' : 'has room'
}

export function objectFindings(status: NodeStatus): Finding[] {
  const objects = objectsOf(status)
  if (objects === null) return []
  return [
    unreadable,
    failedDisks,
    blockedUploads,
    blockedBuckets,
    missingCopies,
    fullDisks,
    fullState,
    heldCollection,
  ].flatMap((find) => find(status, objects))
}

/** Returns the members that have copies and no link to this node. */
function absentHolders({ members }: NodeStatus, { disks }: ObjectsStatus): NodeStatus['members'] {
  return members.filter(
    ({ memberId, link }) =>
      link === 'down' && disks.some((disk) => disk.memberId === memberId && disk.bytes > 0),
  )
}

function failedOf(status: NodeStatus, { disks }: ObjectsStatus): string[] {
  return namesOf(
    status,
    disks.filter(({ fault }) => fault).map(({ memberId }) => memberId),
  )
}

/** Returns the members that can take new copies, whether or not they are in reach. */
function usableOf({ members }: NodeStatus, { disks }: ObjectsStatus): MemberStatus[] {
  const usable = disks.filter(
    (one) => !one.isFull && !one.fault && !one.isDraining && one.capacityBytes !== 0,
  )
  return members.filter(
    ({ memberId, isOftenAway }) => !isOftenAway && usable.some((one) => one.memberId === memberId),
  )
}

function takeUploads(
  members: readonly MemberStatus[],
  { copiesWanted, soleHolders = [] }: ObjectsStatus,
): boolean {
  return (
    members.length > copiesWanted / 2 ||
    members.some(({ memberId }) => soleHolders.includes(memberId))
  )
}

/** Returns the names of the members whose single failure would make uploads fail. */
export function neededForUploads(status: NodeStatus): string[] {
  const objects = objectsOf(status)
  if (objects === null) return []
  const present = usableOf(status, objects).filter((one) => !isMissed(one))
  return present
    .filter(
      (member) =>
        !takeUploads(
          present.filter((one) => one !== member),
          objects,
        ),
    )
    .map(({ name }) => name)
}

function failedDisks(status: NodeStatus, objects: ObjectsStatus): Finding[] {
  const usable = usableOf(status, objects)
  const isRefusing = !takeUploads(usable, objects)
  const effect = isRefusing
    ? 'Too few disks are left, so uploads fail.'
    : usable.length < objects.copiesWanted
      ? 'No other member can take its copies.'
      : 'Its copies are made on other members.'
  return objects.disks.flatMap(({ memberId, fault }) => {
    const member = memberOf(status, memberId)
    if (fault === undefined || member === undefined || member.isOftenAway) return []
    return finding('objects-disk-failed', {
      severity: isRefusing ? 'critical' : 'warning',
      members: [member.name],
      problem: `${member.name} cannot use its disk for chunks, ${fault}. Nothing is written there. ${effect}`,
      steps: [
        step(`On ${member.name}, mount or repair the disk. The node then uses it again by itself`),
        step(
          'If you have replaced the disk, and the new one is mounted',
          onCluster(`layout accept-disk ${idOf(status, member)}`),
        ),
      ],
    })
  })
}

function fullState(status: NodeStatus, { room }: ObjectsStatus): Finding[] {
  const effect = 'Uploads fail.'
  if (room?.limit === 'log') {
    const members = namesOf(status, room.memberIds)
    const problem = `The rest of the data directory's disk on ${listed(members)} is reserved for the log. ${effect}`
    return [
      finding('objects-state-full', {
        members,
        problem,
        steps: [step('Enlarge the disk, or delete objects')],
      }),
    ]
  }
  // The finding `quota` covers a state that refuses keys too.
  if (room?.metadataBytes !== 0 || status.alarms.some(({ kind }) => kind === 'quota')) return []
  const problem = `The metadata of files has filled its share of the room that the keys leave in the state. ${effect}`
  const steps = [raiseStateStep(status, 'Delete keys or objects')]
  return [finding('objects-state-full', { problem, steps })]
}

function unreadable(status: NodeStatus, objects: ObjectsStatus): Finding[] {
  const { unreadableChunks } = objects
  if (unreadableChunks === 0) return []
  if (objects.isListingChunks) {
    const problem = `${status.name} is listing its disk after a restore or recovery, and has yet to find ${counted(unreadableChunks, 'chunk')}.`
    const steps = [step('Wait. Each object can be read as soon as its chunks are found')]
    return [finding('objects-unreadable', { severity: 'notice', problem, steps })]
  }
  const absent = [
    ...absentHolders(status, objects).map(({ name }) => name),
    ...failedOf(status, objects).map((name) => `the disk of ${name}`),
  ]
  const problem = `${status.name} reaches no copy of ${counted(unreadableChunks, 'chunk')}, so some objects cannot be read.`
  const steps = [
    ...(objects.isCollectionHeld
      ? [
          step(
            'After a restore or recovery, first wait until each node has listed the chunks on its disk',
          ),
        ]
      : []),
    absent.length > 0
      ? step(`Bring ${listed(absent)} back`)
      : inviteStep(
          'If a former member still has the folder objects.d, let it join with that data directory',
          'that machine, with --data and the directory added',
        ),
    step('List the damaged objects', CHECK_FILES),
    step(
      'If you have a backup, it may have the chunks',
      onCluster(`backup refill${status.backup?.target ? '' : ' <target> --key-file <file>'}`),
    ),
    step(
      'If their copies are gone for good, go back to their newest complete versions',
      SALVAGE_FILES,
    ),
    step('Upload the other objects again, or delete them'),
    ...(status.points?.count
      ? [step('Lost chunks that no object uses go with their restore points', onCluster('points'))]
      : []),
  ]
  return [finding('objects-unreadable', { problem, steps })]
}

function missingCopies(status: NodeStatus, objects: ObjectsStatus): Finding[] {
  const { copiesWanted, fewestCopies, unreadableChunks, oneCopyBytes } = objects
  // The copies of unreadable chunks have their own finding, and repair cannot make them.
  const count = objects.missingCopies - unreadableChunks * copiesWanted
  if (count <= 0) return []
  const absent = status.members.filter(isMissed)
  const usable = usableOf(status, objects)
  const some = fewestCopies === 1 ? ' Some chunks have only one in reach.' : ''
  const last = oneCopyBytes
    ? ` ${sizeText(oneCopyBytes)} of files or restore points have only one.`
    : some
  const listing = oneCopyBytes
    ? [step('List the files that have one copy', onCluster('files check --one-copy'))]
    : []
  const problem = `${counted(count, 'copy of a chunk is', 'copies of chunks are')} missing.${last}`
  const { repair } = objects
  if (absent.length === 0 && repair && usable.length >= copiesWanted) {
    const { bytesLeft, bytesPerSecond } = repair
    const left =
      bytesPerSecond === 0
        ? 'the time left is not known yet'
        : `at ${sizeText(bytesPerSecond)}/s that takes about ${durationText(Math.max(1000, (1000 * bytesLeft) / bytesPerSecond))}`
    const progress = `Files are being copied: ${sizeText(bytesLeft)} are left, and ${left}.${last}`
    return [finding('copies-missing', { severity: 'notice', problem: progress, steps: listing })]
  }
  if (absent.length === 0) {
    // An upload is acknowledged with two of three copies, so a healthy cluster often lacks a few
    // for a moment.
    const severity = fewestCopies < 2 ? 'warning' : 'notice'
    const wait =
      usable.length < copiesWanted
        ? step('Repair makes them when enough members have room on a working disk')
        : step('Wait for repair. If this stays, the warnings in the logs of the members say why')
    return [finding('copies-missing', { severity, problem, steps: [wait, ...listing] })]
  }
  const canRepair = usable.filter((one) => !isMissed(one)).length >= copiesWanted
  const steps: Step[] = [
    step(`Bring ${listed(absent.map(({ name }) => name))} back`),
    ...(canRepair ? [] : [inviteStep('Or give repair another machine')]),
    ...absent.map((member) =>
      step(
        `Repair replaces the copies of ${member.name} after repair-after, or as soon as it is removed`,
        onCluster(
          `members ${member.role === 'voter' ? 'replace' : 'remove'} ${idOf(status, member)}`,
        ),
      ),
    ),
    ...listing,
  ]
  return [finding('copies-missing', { problem, steps })]
}

const ADD_CAPACITY = step('Or give another member room for files', onCluster('layout'))

function unmarkingSteps(status: NodeStatus): Step[] {
  return status.members
    .filter(({ isOftenAway }) => isOftenAway)
    .map((one) =>
      step(
        `If ${one.name} should count again`,
        onCluster(`members away ${idOf(status, one)} --off`),
      ),
    )
}

function blockedBuckets(status: NodeStatus, { bucketsWithoutZone = [] }: ObjectsStatus): Finding[] {
  if (status.leaderId === null) return []
  return bucketsWithoutZone.map((bucket) =>
    finding('uploads-blocked', {
      subject: bucket,
      problem: `Uploads to ${bucket} fail: it requires two zones, but no second one that counts is in reach.`,
      steps: [
        step('Start a member in another zone'),
        ...unmarkingSteps(status),
        step(
          'Or accept new files in one zone',
          onCluster(`bucket set ${shellWord(bucket, '<bucket>')} --zones 1`),
        ),
      ],
    }),
  )
}

/**
 * Reports uploads that fail because members are away or out of reach. If full or failed disks alone
 * stop uploads, their own findings say so.
 */
function blockedUploads(status: NodeStatus, objects: ObjectsStatus): Finding[] {
  const usable = usableOf(status, objects)
  const isKept = status.members.some(
    ({ memberId, isOftenAway }) =>
      !isOftenAway &&
      objects.disks.some((one) => one.memberId === memberId && one.capacityBytes !== 0),
  )
  const unmarking = unmarkingSteps(status)
  if (!isKept && unmarking.length > 0) {
    const problem = 'Uploads fail, because only members that are often away have room for files.'
    return [finding('uploads-blocked', { problem, steps: [...unmarking, ADD_CAPACITY] })]
  }
  const members = usable.filter(isMissed).map(({ name }) => name)
  const present = usable.filter((one) => !isMissed(one))
  if (status.leaderId === null || takeUploads(present, objects) || !takeUploads(usable, objects))
    return []
  return [
    finding('uploads-blocked', {
      members,
      problem: `Uploads and larger writes of apps fail without ${listed(members)}, because too few other members can take their copies.`,
      steps: [step(`Bring ${listed(members)} back`), ADD_CAPACITY],
    }),
  ]
}

function fullDisks(status: NodeStatus, objects: ObjectsStatus): Finding[] {
  const { disks } = objects
  const names = status.members
    .filter(
      ({ memberId, isOftenAway }) =>
        !isOftenAway &&
        disks.some((disk) => disk.memberId === memberId && disk.isFull && !disk.fault),
    )
    .map(({ name }) => name)
  if (names.length === 0) return []
  const isRefusing = !takeUploads(usableOf(status, objects), objects)
  const effect = isRefusing
    ? 'Too few members have room, so uploads fail.'
    : 'New chunks go to the other members.'
  return [
    finding('objects-disk-full', {
      // Only a notice while files still fit, because a small disk in a zone of its own is expected
      // to fill up before the others.
      severity: isRefusing ? 'critical' : objects.room?.bytes ? 'notice' : 'warning',
      members: names,
      problem: `There is no room for more chunks on ${listed(names)}. ${effect}`,
      steps: [
        step(
          'Enlarge the disk or the capacity, or delete objects. Never delete files in objects.d',
        ),
        step(
          'If another program has filled that disk, first free 1 MB on it, or delete an object above 256 KiB: small objects give their space back only then',
        ),
        inviteStep('Or give a share to another machine'),
      ],
    }),
  ]
}

function heldCollection(_: NodeStatus, { isCollectionHeld }: ObjectsStatus): Finding[] {
  if (!isCollectionHeld) return []
  const problem =
    'Garbage collection is held since a restore or recovery: no chunk is deleted, so deleting objects frees no space.'
  const steps = [
    step(
      'Let all machines join, with their old data directories if they have any. Then check',
      CHECK_FILES,
    ),
    step(
      'If you will not restore a newer state, let the nodes delete the chunks that this one does not know',
      RESUME_COLLECTION,
    ),
  ]
  return [finding('collection-held', { problem, steps })]
}

export { counted }
