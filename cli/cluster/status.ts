/** status, members and leader: what the connected node knows of its cluster. */

import { CommandError, EXIT } from '../../base/command-error.ts'
import { advice, locally, onMachine, type Text } from '../../base/pure/advice.ts'
import { escapeControls } from '../../base/text/escape.ts'
import type { Client, NodeStatus } from '../../client/client.ts'
import {
  admitCommand,
  awaitsAdmission,
  diagnose,
  needsInvitationText,
} from '../../diagnosis/diagnosis.ts'
import { hasAlarm } from '../../diagnosis/hosts.ts'
import { lostQuorumText } from '../../diagnosis/lost-disks.ts'
import { isMissed, roleText } from '../../diagnosis/often-away.ts'
import { linkText } from '../../diagnosis/reach.ts'
import { jsonWithClusterFlags } from '../command.ts'
import type { AsAdmin } from '../functions/last-errors.ts'
import { jsonLine } from '../keys/keys.ts'
import { tableText } from '../output/tables.ts'
import type { ShellClient, View } from '../output/types.ts'
import { leaderName, statusScreen } from './status-screen.ts'
import { versionsText } from './versions.ts'

/**
 * Prints the status screen. The exit code is 4 (unavailable) if the diagnosis calls the cluster
 * `down`, and otherwise 0. With `isCheck`, it is 1 if the cluster is up but not fully healthy.
 */
export async function showStatus(
  client: ShellClient,
  view: View,
  isCheck = false,
  asAdmin: AsAdmin = (work) => work(client as Client),
): Promise<number> {
  let status = await client.status({ signal: view.signal })
  if (diagnose(status).findings.some(({ kind }) => kind === 'function-down'))
    status = await (await import('../functions/last-errors.ts')).withLastErrors(status, asAdmin)
  await view.print(view.json ? statusJson(status, view) : statusScreen(status, view))
  const { health } = diagnose(status)
  if (health === 'down') return EXIT.unavailable
  // The diagnosis reports a lost link only after a delay, so check the links directly too.
  const isLinked = health === 'healthy' && !status.members.some(isMissed)
  // Missing copies that are being restored are not a finding. But a script that restarts the
  // members in turn must wait until each file has two copies, or none is missing.
  const { missingCopies = 0, fewestCopies = 0 } = status.objects ?? {}
  const isWhole = isLinked && (missingCopies === 0 || fewestCopies >= 2)
  return isCheck && !isWhole ? EXIT.error : EXIT.ok
}

/** Returns the line of `status --json`: the node's status, and its diagnosis in further fields. */
export function statusJson(status: NodeStatus, view: Pick<View, 'addClusterFlags'> = {}): string {
  return `${jsonWithClusterFlags(view, { ...status, ...diagnose(status) })}\n`
}

export async function showMembers(client: ShellClient, view: View): Promise<number> {
  const status = await client.status({ signal: view.signal })
  refuseOutsider(status)
  await view.print(view.json ? jsonLine(status.members) : membersText(status, view))
  if (view.json) return EXIT.ok
  const versions = versionsText(status)
  if (versions !== null) view.remark(`Version ${escapeControls(versions)}`)
  for (const { name, nodeId } of status.applicants ?? []) {
    view.remark(
      advice`Admit ${escapeControls(name)} if \`${locally('key')}\` on its machine prints this key:`,
    )
    view.remark(advice`  ${admitCommand(nodeId)}`)
  }
  return EXIT.ok
}

export async function showLeader(client: ShellClient, view: View): Promise<number> {
  return printLeader(await client.status({ signal: view.signal }), view)
}

export async function printLeader(status: NodeStatus, view: View): Promise<number> {
  const { leaderId, leaderUrl, term } = status
  if (view.json) {
    await view.print(jsonLine({ leaderId, leaderUrl, term }))
    return leaderId === null ? EXIT.unavailable : EXIT.ok
  }
  refuseOutsider(status)
  if (leaderId === null) {
    const what = `${status.name} knows no leader at the moment (term ${term})`
    throw new CommandError('no-leader', what)
  }
  const where = leaderUrl === null ? '' : ` at ${leaderUrl}`
  const text = `${leaderName(status)} (member ${leaderId})${where}, term ${term}`
  await view.print(`${escapeControls(text)}\n`)
  return EXIT.ok
}

/**
 * Throws `not-founded` when the node is in no cluster yet, waits for admission or loads the state:
 * it knows neither members nor leader.
 */
function refuseOutsider(status: NodeStatus): void {
  const { clusterId, founding } = status
  if (clusterId === null) {
    const here = founding === null ? '' : `: ${founding.have} of ${founding.need} nodes are here`
    throw new CommandError('not-founded', `the cluster is not founded yet${here}`)
  }
  if (status.memberId !== null || status.members.length > 0) return
  const hint = 'It knows no members yet: ask another node with --data DIR or --connect URL'
  throw new CommandError('not-founded', waitingText(status), hint)
}

function waitingText(status: NodeStatus): Text {
  const { name, nodeId, lostQuorum } = status
  if (!awaitsAdmission(status)) return `${name} has not loaded the state yet`
  if (hasAlarm(status, 'not-invited'))
    return advice`${needsInvitationText(status)} On a member, run: ${onMachine('a member', 'invite')}`
  if (lostQuorum !== undefined)
    return advice`${name} waits for admission. ${lostQuorumText(lostQuorum)}`
  return advice`${name} waits for admission: the leader admits it by itself, or an operator does on a member: ${admitCommand(nodeId, false)}`
}

function membersText({ members, applicants = [] }: NodeStatus, view: View): string {
  const rows = members.map((member) =>
    [
      String(member.memberId),
      member.name,
      roleText(member),
      linkText(member),
      member.lag === null ? '-' : String(member.lag),
      member.rttMs === null ? '-' : `${member.rttMs.toFixed(1)} ms`,
      member.url ?? '-',
      member.nodeId.slice(0, 12),
    ].map((cell) => escapeControls(cell)),
  )
  for (const { name, url, nodeId, ...carried } of applicants) {
    const cells = [
      '-',
      name,
      'waits',
      linkText({ link: 'direct', ...carried }),
      '-',
      '-',
      url ?? '-',
      nodeId.slice(0, 12),
    ]
    rows.push(cells.map((cell) => escapeControls(cell)))
  }
  const head = ['ID', 'NAME', 'ROLE', 'LINK', 'LAG', 'RTT', 'URL', 'KEY']
  // With borders, the shell's table is too wide for the KEY column on a terminal of 80 columns.
  const count = view.isShell && view.isTerminal ? head.length - 1 : head.length
  return tableText(
    view,
    head.slice(0, count),
    rows.map((row) => row.slice(0, count)),
  )
}
