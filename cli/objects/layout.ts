/** `layout`: shows and changes the members' zones and capacities. */

import { advice, onCluster } from '../../base/pure/advice.ts'
import { escapeControls } from '../../base/text/escape.ts'
import { callAdmin } from '../../client/admin/call.ts'
import type { Client } from '../../client/client.ts'
import { listed, namesOf, sizeText } from '../../diagnosis/finding.ts'
import { diskState, roomText } from '../../diagnosis/objects.ts'
import { zoneText } from '../../diagnosis/zone-loss.ts'
import { CAPACITY, type Kind, ZONE } from '../../options/kinds.ts'
import { layoutLosses, linesOf } from '../../protocol/admin/plans.ts'
import type { LayoutChange, MemberSettings } from '../../protocol/objects.ts'
import {
  type Invocation,
  markDone,
  type Run,
  report,
  switchFlag,
  textFlag,
  UsageError,
} from '../command.ts'
import { confirmOnTerminal } from '../output/confirm.ts'
import { alignedLines } from '../output/tables.ts'
import { planOf, untilDrained } from './drain.ts'
import { withFiles } from './requests.ts'

export const showLayout: Run = (invocation) =>
  withFiles(invocation, 'admin', (client) => show(invocation, client))

export const setLayout: Run = async (invocation) => {
  const settings = {
    ...settingOf(invocation, 'zone', ZONE),
    ...settingOf(invocation, 'capacity', CAPACITY),
  }
  if (Object.keys(settings).length === 0)
    throw new UsageError('layout set needs --zone or --capacity, but neither was given')
  return changeMembers(invocation, settings)
}

export function setDraining(isDraining: boolean): Run {
  return (invocation) => changeMembers(invocation, { isDraining })
}

function changeMembers(invocation: Invocation, settings: MemberSettings): Promise<number> {
  const members = [...invocation.args]
  return withFiles(invocation, 'admin', (client) =>
    change(invocation, client, { members, settings }),
  )
}

function settingOf(invocation: Invocation, flag: string, kind: Kind<unknown>): MemberSettings {
  const text = textFlag(invocation, flag)
  if (text === null) return {}
  const value = kind.read(text)
  if (value === null)
    throw new UsageError(`--${flag} takes ${kind.wanted}, not ${JSON.stringify(text)}`)
  return { [flag]: value }
}

async function show(invocation: Invocation, client: Client): Promise<number> {
  const status = await client.status()
  const { objects, zones = [] } = status
  const disks = objects?.disks ?? (await callAdmin(client, 'layout.disks', {}))
  const members = status.members.map((member) => {
    const { memberId, name } = member
    const disk = disks.find((one) => one.memberId === memberId)
    const zone = zones.find((one) => one.memberIds.includes(memberId))?.name ?? null
    return { memberId, name, zone, state: diskState(member, disk), ...disk }
  })
  const rows = members.map(({ memberId, name, zone, capacityBytes, bytes, roomBytes, state }) => [
    ...[`${memberId}`, name, zone ?? '-'],
    ...[capacityBytes, bytes, roomBytes].map((one) => (one === undefined ? '-' : sizeText(one))),
    state,
  ])
  const room = roomText(status)
  const notes = [
    ...members.flatMap(({ name, fault }) => (fault ? `Disk of ${name}: ${fault}` : [])),
    ...(room === null ? [] : [`Room: ${room}`]),
    ...zones.map((one) => `Zone ${zoneText(status, one)}`),
    ...(objects?.isWeighted === false
      ? [
          advice`All members get equal shares, as before the upgrade. To go by their capacities: ${onCluster(`layout set ${status.memberId} --capacity disk`)}`,
        ]
      : []),
  ]
  const table = alignedLines(['ID', 'NAME', 'ZONE', 'CAPACITY', 'USED', 'ROOM', 'STATE'], rows)
  const lines = [...table, ...(notes.length > 0 ? ['', ...notes] : [])]
  return report(
    invocation,
    { members, zones, room: objects?.room ?? null },
    lines.map((line) => escapeControls(line)),
  )
}

async function change(
  invocation: Invocation,
  client: Client,
  wanted: LayoutChange,
): Promise<number> {
  const dryRun = switchFlag(invocation, 'dry-run')
  const plan = await planOf(client, wanted)
  const { memberIds, movingBytes } = plan
  const status = await client.status()
  const names = escapeControls(listed(namesOf(status, memberIds)))
  const repair = status.objects?.missingCopies ? ', including the copies that are missing now' : ''
  const losses = layoutLosses(plan)
  const effects = [
    movingBytes === 0
      ? 'This moves no data.'
      : `This copies ${sizeText(movingBytes)} between the members${repair}.`,
    ...capacityLines(plan.usableBytes),
    ...linesOf(losses),
  ]
  if (dryRun)
    return report(invocation, { ...plan, dryRun, losses }, [...effects, 'Nothing was changed.'])
  if (!invocation.json) report(invocation, null, effects)
  if (movingBytes > 0 || losses.length > 0)
    await confirmOnTerminal(invocation, invocation.json ? effects : [])
  await callAdmin(client, 'layout.set', { ...wanted, members: memberIds.map(String) })
  markDone(invocation, `the layout of ${names} is changed`)
  if (wanted.settings.isDraining) await untilDrained(invocation, client, memberIds)
  return report(invocation, { ...plan, dryRun, losses }, [
    wanted.settings.isDraining
      ? advice`No chunks are left on ${names}, and none go there until: ${onCluster(`layout undrain ${memberIds.join(' ')}`)}`
      : advice`The layout of ${names} is changed. See it with: ${onCluster('layout')}`,
  ])
}

function capacityLines([before, after]: readonly [number | null, number | null]): string[] {
  if (after === null) return []
  const old = before === null ? null : sizeText(before)
  const next = sizeText(after)
  const change =
    old === null
      ? `is then ${next}`
      : old === next
        ? `stays ${next}`
        : `goes from ${old} to ${next}`
  return [`The usable capacity, with all copies, ${change}.`]
}
