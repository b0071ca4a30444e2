/**
 * What the object data survives, and the findings about its copies. A copy counts only on a member
 * that the reporting node reaches.
 */
import type { NodeStatus, ObjectsStatus } from '../protocol/status.ts'
import { type Finding, finding, idOf, JOIN, listed, type Step, step } from './finding.ts'

export const CHECK_FILES = 'raft-p2p files check'
export const RESUME_COLLECTION = 'raft-p2p files resume-collection'

/**
 * Returns null before the first bucket, and on a node that is no member, which cannot judge the
 * copies.
 */
export function objectsOf({ objects, memberId }: NodeStatus): ObjectsStatus | null {
  return objects === undefined || memberId === null ? null : objects
}

/**
 * Says how many members' disks may be lost, whichever they are. Example: "the data survives the
 * loss of 2 members".
 */
export function survivalText({ unreadableChunks, fewestCopies }: ObjectsStatus): string {
  if (unreadableChunks > 0) return 'some data is unreadable'
  if (fewestCopies <= 1) return 'one more failure can lose data'
  return `the data survives the loss of ${counted(fewestCopies - 1, 'member')}`
}

/** Returns the end of the headline if the files survive fewer failures than the writes, or ''. */
export function filesCaveat(status: NodeStatus, failures: number): string {
  const { chunks = 0, fewestCopies = 0 } = objectsOf(status) ?? {}
  if (chunks === 0 || fewestCopies > failures) return ''
  if (fewestCopies === 0) return ', but some files are unreadable'
  return `, but files survive ${fewestCopies === 1 ? 'no failure' : `only ${fewestCopies - 1}`}`
}

export function counted(count: number, one: string, many = `${one}s`): string {
  return `${count.toLocaleString('en')} ${count === 1 ? one : many}`
}

export function objectFindings(status: NodeStatus): Finding[] {
  const objects = objectsOf(status)
  if (objects === null) return []
  return [unreadable, missingCopies, fullDisks, heldCollection].flatMap((find) =>
    find(status, objects),
  )
}

/** Returns the members that have copies and no link to this node. */
function absentHolders({ members }: NodeStatus, { disks }: ObjectsStatus): NodeStatus['members'] {
  return members.filter(
    ({ memberId, link }) =>
      link === 'down' && disks.some((disk) => disk.memberId === memberId && disk.bytes > 0),
  )
}

function unreadable(status: NodeStatus, objects: ObjectsStatus): Finding[] {
  const { unreadableChunks } = objects
  if (unreadableChunks === 0) return []
  const absent = absentHolders(status, objects).map(({ name }) => name)
  const problem = `${status.name} reaches no copy of ${counted(unreadableChunks, 'chunk')}, so some objects cannot be read.`
  const steps = [
    absent.length > 0
      ? step(`Bring ${listed(absent)} back`)
      : step(
          'If a former member still has the folder objects.d, let it join with that data directory',
          JOIN,
        ),
    step('List the damaged objects', CHECK_FILES),
    step('If their copies are gone for good, upload those objects again, or delete them'),
  ]
  return [finding('objects-unreadable', { severity: 'critical', problem, steps })]
}

function missingCopies(status: NodeStatus, objects: ObjectsStatus): Finding[] {
  const { copiesWanted, fewestCopies, unreadableChunks } = objects
  // The copies of unreadable chunks have their own finding, and repair cannot make them.
  const count = objects.missingCopies - unreadableChunks * copiesWanted
  if (count <= 0) return []
  const absent = status.members.filter(({ link }) => link === 'down')
  const last = fewestCopies === 1 ? ' Some chunks have only one.' : ''
  const problem = `${counted(count, 'copy of a chunk is', 'copies of chunks are')} missing.${last}`
  if (absent.length === 0) {
    // An upload is acknowledged with two of three copies, so a healthy cluster often lacks a few
    // for a moment.
    const severity = fewestCopies < 2 ? 'warning' : 'notice'
    const wait = objects.disks.some(({ isFull }) => isFull)
      ? step('Repair makes them when enough members have room')
      : step('Wait for repair. If it is too slow, restart the nodes with a higher --repair-rate')
    return [finding('copies-missing', { severity, problem, steps: [wait] })]
  }
  const canRepair = status.members.length - absent.length >= copiesWanted
  const steps: Step[] = [
    step(`Bring ${listed(absent.map(({ name }) => name))} back`),
    ...(canRepair ? [] : [step('Or give repair another machine', JOIN)]),
    ...absent.map((member) =>
      step(
        `Repair replaces the copies of ${member.name} after replace-after, or as soon as it is removed`,
        `raft-p2p members ${member.role === 'voter' ? 'replace' : 'remove'} ${idOf(status, member)}`,
      ),
    ),
  ]
  return [finding('copies-missing', { problem, steps })]
}

function fullDisks({ members }: NodeStatus, { disks, copiesWanted }: ObjectsStatus): Finding[] {
  const names = members
    .filter(({ memberId }) => disks.some((disk) => disk.memberId === memberId && disk.isFull))
    .map(({ name }) => name)
  if (names.length === 0) return []
  const isRefusing = members.length - names.length <= copiesWanted / 2
  const effect = isRefusing
    ? 'Too few members have room, so uploads fail.'
    : 'New chunks go to the other members.'
  return [
    finding('objects-disk-full', {
      severity: isRefusing ? 'critical' : 'warning',
      members: names,
      problem: `There is no room for more chunks on ${listed(names)}. ${effect}`,
      steps: [
        step('Enlarge the disk, or delete objects. Never delete files in objects.d'),
        step('Or add a machine, which takes over a share of the chunks', JOIN),
      ],
    }),
  ]
}

function heldCollection(_: NodeStatus, { isCollectionHeld }: ObjectsStatus): Finding[] {
  if (!isCollectionHeld) return []
  const problem =
    'Garbage collection is held since a restore or recovery: no chunk is deleted, so deleting objects frees no space.'
  const steps = [
    step('Let all machines join with their old data directories. Then check', CHECK_FILES),
    step(
      'If you will not restore a newer state, let the nodes delete the chunks that this one does not know',
      RESUME_COLLECTION,
    ),
  ]
  return [finding('collection-held', { problem, steps })]
}
