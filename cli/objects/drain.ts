/** Plans a change of the layout, and waits for a drain to finish, for `layout` and `leave`. */

import { setTimeout as sleep } from 'node:timers/promises'
import { advice, locally, onCluster, textIn } from '../../base/pure/advice.ts'
import { callAdmin } from '../../client/admin/call.ts'
import type { Client, NodeStatus } from '../../client/client.ts'
import { listed, sizeText } from '../../diagnosis/finding.ts'
import { diskState } from '../../diagnosis/objects.ts'
import { bytesOn, copyLosses } from '../../protocol/admin/plans.ts'
import type { LayoutChange, LayoutPlan } from '../../protocol/objects.ts'
import { CommandError, failureOf, type Invocation, markDone, switchFlag, warn } from '../command.ts'
import { isAsked, offer } from '../output/confirm.ts'
import { withProgress } from '../output/progress.ts'

const POLL_MS = 500
/**
 * A drain that has moved nothing for this long is reported as stuck, if there is a visible cause
 * such as a full or unreachable disk.
 */
const STUCK_MS = 30_000
/** Without a terminal, the progress is printed this often. */
const LINE_MS = 10_000

export async function planOf(client: Client, change: LayoutChange): Promise<LayoutPlan> {
  for (let after = '', movingBytes = 0; ;) {
    const { next, ...page } = await callAdmin(client, 'layout.plan', { ...change, after })
    movingBytes += page.movingBytes
    if (next === null) return { ...page, movingBytes }
    after = next
  }
}

export async function untilDrained(
  invocation: Invocation,
  client: Client,
  members: readonly number[],
): Promise<void> {
  const { io, json } = invocation
  const total = bytesOn(await client.status(), members)
  await withProgress(invocation, { label: 'draining', unit: 'bytes', total }, async (advance) => {
    let left = total
    let movedMs = performance.now()
    let lineMs = 0
    while (left > 0) {
      if (!io.stderr.isTTY && !json && performance.now() >= lineMs) {
        io.stderr.write(`draining: ${sizeText(left)} of ${sizeText(total)} left\n`)
        lineMs = performance.now() + LINE_MS
      }
      await sleep(POLL_MS)
      const status = await client.status()
      // A node that has just restarted does not know the objects yet.
      if (status.objects === undefined || status.leaderId === null) continue
      const moved = left - bytesOn(status, members)
      advance(moved)
      left -= moved
      if (moved !== 0) movedMs = performance.now()
      else if (performance.now() > movedMs + STUCK_MS) requireWayOut(status, members, left)
    }
  })
}

function requireWayOut(
  { members, objects }: NodeStatus,
  drained: readonly number[],
  left: number,
): void {
  const causes = members.flatMap((member) => {
    const disk = objects?.disks.find(({ memberId }) => memberId === member.memberId)
    const state = diskState(member, disk)
    if (drained.includes(member.memberId) && !disk?.isDraining)
      return `${member.name} is no longer being drained`
    return ['out of reach', 'failed', 'full'].includes(state)
      ? `the disk of ${member.name} is ${state}`
      : []
  })
  if (causes.length === 0) return
  throw new CommandError(
    'unsafe',
    `the drain is stuck with ${sizeText(left)} left: ${listed(causes)}`,
    advice`It goes on in the background when it can. Follow it with: ${onCluster('layout')}`,
  )
}

/** Says what becomes of the chunks of a node that leaves. Throws if `--drain` cannot move them. */
export async function chunksOnLeaving(
  invocation: Invocation,
  client: Client,
  status: NodeStatus,
): Promise<string[]> {
  const members = [status.memberId ?? 0]
  const warnings = copyLosses(status, members).map(({ text }) => text)
  if (warnings.length === 0) return []
  if (switchFlag(invocation, 'drain')) {
    await checkDrain(client, members)
    return ['Its chunks move to the other members first.']
  }
  const refusal = await checkDrain(client, members).then(() => null, failureOf)
  return refusal === null ? warnings : [...warnings, `It cannot be drained: ${refusal.message}`]
}

function drainOf(members: readonly number[]): LayoutChange {
  return { members: members.map(String), settings: { isDraining: true } }
}

function checkDrain(client: Client, members: readonly number[]): Promise<unknown> {
  return callAdmin(client, 'layout.plan', { ...drainOf(members), after: '~' })
}

/** Drains the client's node if `--drain` or the user says so, and otherwise warns of its chunks. */
export async function drainBeforeLeaving(invocation: Invocation, client: Client): Promise<void> {
  const status = await client.status()
  const members = [status.memberId ?? 0]
  const warning = copyLosses(status, members)[0]?.text
  if (warning === undefined) return
  if (!switchFlag(invocation, 'drain')) {
    const refusal = await checkDrain(client, members).then(() => null, failureOf)
    // The confirmation prompt of `leave` has already shown this warning.
    if (refusal !== null && isAsked(invocation)) return
    if (refusal !== null)
      return warn(
        invocation.io,
        advice`${warning} It cannot be drained: ${textIn(refusal, 'message')}`,
      )
    if (!isAsked(invocation))
      return warn(
        invocation.io,
        advice`${warning} \`${locally('leave --drain')}\` moves them first.`,
      )
    if (!(await offer(invocation, warning, 'Move them to the other members first?'))) return
  }
  await callAdmin(client, 'layout.set', drainOf(members))
  markDone(invocation, 'the member is set to drain')
  await untilDrained(invocation, client, members)
}
