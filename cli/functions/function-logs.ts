/** `raft-p2p functions logs <name>`: what a function prints, from all machines that run it. */

import type { LogLine } from '../../base/files/log-file.ts'
import { advice, onMachine, textIn } from '../../base/pure/advice.ts'
import { escapeControls } from '../../base/text/escape.ts'
import { callAdmin } from '../../client/admin/call.ts'
import {
  followLogs,
  type NodeLine,
  storedLogs,
  type WantedLines,
} from '../../functions/host/logs.ts'
import { lacksLeader } from '../../functions/host/majority.ts'
import { hostsOf } from '../../functions/host/presence.ts'
import type { Access } from '../../hosting/access.ts'
import {
  EXIT,
  type Invocation,
  report,
  switchFlag,
  textFlag,
  UsageError,
  warn,
  withClusterFlags,
} from '../command.ts'
import { timeoutOf } from '../connect/with-client.ts'
import { MOMENT_RULE, momentOf } from '../output/moment.ts'
import { onEndingSignal } from '../signals.ts'

export const NO_HOST = advice`No machine runs functions. Start a node with --functions, or run beside one: ${onMachine('a member', 'serve')}`

export async function printLogs(
  invocation: Invocation,
  access: Access,
  name: string,
): Promise<number> {
  const { stderr } = invocation.io
  const wanted = wantedOf(invocation, name)
  if ((await hostsOf(access)).length === 0)
    stderr.write(`${withClusterFlags(invocation.io, NO_HOST)}\n`)
  // A host's registration expires with its lease, so only the list of members shows that a machine
  // is down.
  const down = (await access.client.status()).members.filter(({ link }) => link === 'down')
  for (const member of down)
    stderr.write(`${escapeControls(member.name)} is down, so any lines that it has are missing\n`)
  if (switchFlag(invocation, 'follow')) return follow(invocation, access, wanted)
  const { lines, silent } = await storedLogs(access, wanted, { waitMs: timeoutOf(invocation) })
  for (const node of silent) stderr.write(`${escapeControls(node)} did not send its lines\n`)
  return report(invocation, lines, lines.map(shownLine))
}

/**
 * The fallback for a cluster without a leader. Hosts send their log lines through writes to the
 * cluster, which then fail. If that is the cause of `failure`, this prints the lines on the
 * connected node's own disk. Otherwise it throws `failure`.
 */
export async function printOwnLogs(
  invocation: Invocation,
  { client }: Access,
  name: string,
  failure: Error,
): Promise<number> {
  if (!lacksLeader(failure)) throw failure
  if (switchFlag(invocation, 'follow'))
    throw Object.assign(failure, { hint: 'Without --follow, it prints the lines of this node' })
  const [{ name: node }, lines] = await Promise.all([
    client.status(),
    callAdmin(client, 'functions.log', wantedOf(invocation, name)) as Promise<LogLine[]>,
  ]).catch(() => Promise.reject(failure))
  if (lines.length === 0) throw failure
  warn(
    invocation.io,
    advice`these are only the lines on the disk of ${node}: ${textIn(failure, 'message')}`,
  )
  const all = lines.map((line) => ({ node, ...line }))
  return report(invocation, all, all.map(shownLine))
}

export function wantedOf(invocation: Invocation, name: string): WantedLines {
  const since = textFlag(invocation, 'since')
  const sinceMs = since === null ? undefined : momentOf(since.trim(), 'start')
  if (sinceMs === null)
    throw new UsageError(`--since takes ${MOMENT_RULE}, not ${JSON.stringify(since)}`)
  return { name, sinceMs }
}

async function follow(
  invocation: Invocation,
  access: Access,
  wanted: WantedLines,
): Promise<number> {
  const end = new AbortController()
  onEndingSignal(() => end.abort())
  for await (const { node, lines } of followLogs(access, wanted, end.signal)) {
    for (const line of lines) report(invocation, { node, ...line }, [shownLine({ node, ...line })])
  }
  return EXIT.ok
}

/**
 * Formats a log line. Control characters are escaped, because a function may log untrusted input.
 */
export function shownLine({ at, node, text }: NodeLine): string {
  return escapeControls(`${at} ${node}  ${text}`, 'layout')
}
