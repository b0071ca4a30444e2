/**
 * Texts and steps for members that have come back with empty disks. A node puts the same words into
 * its alarms and errors.
 */
import { advice, locally, type Text } from '../base/pure/advice.ts'
import type { LostQuorum, MemberStatus, NodeStatus } from '../protocol/status.ts'
import { listed, nodeWords, type Step, shellWord, step } from './finding.ts'

type Node = Pick<MemberStatus, 'nodeId' | 'name' | 'url'>

/**
 * Pairs each member that is gone with the new node that has its key, its address or its name. Each
 * new node is used once.
 */
export function successorsOf<Old extends Node, New extends Node>(
  gone: readonly Old[],
  newcomers: readonly New[],
): Map<Old, New> {
  const successors = new Map<Old, New>()
  const free = new Set(newcomers)
  for (const field of ['nodeId', 'url', 'name'] as const) {
    for (const old of gone.filter((one) => !successors.has(one) && one[field] !== null)) {
      const successor = [...free].find((one) => one[field] === old[field])
      if (successor === undefined) continue
      successors.set(old, successor)
      free.delete(successor)
    }
  }
  return successors
}

/**
 * Returns sentences that name the voters that have lost their data, those that are missing, and the
 * nodes that wait for admission.
 */
export function absenceText({ lostDisks, missing, waiting }: LostQuorum): string {
  const lost =
    lostDisks.length > 1
      ? `${listed(lostDisks)} have lost their data: they run with empty disks, as new nodes without a vote.`
      : `${listed(lostDisks)} has lost its data: it runs with an empty disk, as a new node without a vote.`
  return [
    lostDisks.length > 0 && lost,
    missing.length > 0 && `Missing: ${listed(missing)}.`,
    waiting.length > 0 && `${listed(waiting)} cannot be admitted without a quorum.`,
  ]
    .filter((sentence) => sentence !== false)
    .join(' ')
}

/** Returns the problem and the remedy in one text. */
export function lostQuorumText(lost: LostQuorum): Text {
  const remedy = lost.isFinal
    ? advice`Unless the disks come back, stop all nodes and run \`${locally('recover')}\` on ${survivorText(lost)}.`
    : `Bring ${listed(lost.missing)} back.`
  return advice`The quorum is lost, so nothing can be written and no node admitted. ${absenceText(lost)} ${remedy}`
}

/** Returns the steps for a quorum that cannot come back. */
export function recoverSteps(status: NodeStatus, lost: LostQuorum): Step[] {
  const { lostDisks, missing, survivor } = lost
  const steps = [
    step(
      `If the volumes of ${listed(lostDisks)} are merely unmounted: stop these nodes, mount them, and start the nodes. Nothing is lost then`,
    ),
    step(
      `Otherwise stop all nodes, and make a new cluster on ${survivorText(lost)}. Writes that only the lost disks had are gone`,
      locally(`recover ${survivor === null ? '<name>' : nodeWords(status, survivor)}`),
    ),
    step(`Start ${survivor ?? 'that node'} as before`),
    ...[...lostDisks, ...missing].map((name) =>
      step(
        `On ${name}, archive the data, and start the node as this says`,
        locally(`rejoin ${shellWord(name, '<name>')}`),
      ),
    ),
    step('Do the same on any further machine'),
  ]
  if (missing.length === 0) return steps
  return [
    step(`If you can, bring ${listed(missing)} back first: the longest log may be there`),
    ...steps,
  ]
}

function survivorText({ survivor }: LostQuorum): string {
  return survivor ?? 'the survivor with the longest log'
}
