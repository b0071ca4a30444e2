/** `lock list` and `lock break`, for the command line and the shell. */

import { CommandError, EXIT, UsageError } from '../../base/command-error.ts'
import { advice, onCluster } from '../../base/pure/advice.ts'
import { escapeControls } from '../../base/text/escape.ts'
import type { Claimant, Queue } from '../../client/client.ts'
import { RaftError } from '../../protocol/errors.ts'
import { jsonLine, success } from '../keys/keys.ts'
import type { Plan } from '../output/confirm.ts'
import { tableText } from '../output/tables.ts'
import type { ShellClient, View } from '../output/types.ts'

export interface BreakArguments {
  readonly name: string
  readonly token: number | null
}

export async function list(
  client: ShellClient,
  name: string | undefined,
  view: View,
): Promise<number> {
  const queues = await client.queues({ name, signal: view.signal })
  const head = ['KIND', 'NAME', 'STATE', 'TOKEN', 'LEASE', 'CALLER OR VALUE']
  await view.print(view.json ? jsonLine(queues) : tableText(view, head, queues.flatMap(rowsOf)))
  return EXIT.ok
}

function rowsOf({ kind, name, holders, waiters, count }: Queue): string[][] {
  const row = (...cells: readonly unknown[]) =>
    [kind, name, ...cells].map((one) => escapeControls(`${one}`))
  const rowOf = (state: string) => (one: Claimant) => row(state, one.token, one.lease, one.value)
  const unseen = count - holders.length - waiters.length
  return [
    ...holders.map(rowOf('holds')),
    ...waiters.map(rowOf('waits')),
    ...(unseen > 0 ? [row(`${unseen} more`, '', '', '')] : []),
  ]
}

/**
 * Looks up the lock's holder, or the holder or waiter with the fencing token `token`, and revokes
 * its lease. A caller that takes the lock between these two steps has another lease, and so is not
 * affected.
 */
export async function breakLock(
  client: ShellClient,
  { name, token }: BreakArguments,
  view: View,
): Promise<number> {
  const { signal } = view
  const claimant = await claimantOf(client, { name, token }, signal)
  const shown = `"${escapeControls(name)}"`
  await client.revokeLease(claimant.lease, { signal }).catch((error) => {
    if (!(error instanceof RaftError) || error.code !== 'not-found') throw error
    throw new CommandError(
      'not-found',
      `the holder of ${shown} has left by itself, so there is nothing to break`,
    )
  })
  const sentence = `The caller with the token ${claimant.token} has lost ${shown}`
  if (view.json) await view.print(jsonLine({ name, ...claimant }))
  else await view.print(view.isShell ? success(view, sentence) : `OK ${sentence}\n`)
  return EXIT.ok
}

export async function planBreak(client: ShellClient, given: BreakArguments): Promise<Plan> {
  const claimant = await claimantOf(client, given)
  const what = [
    `This takes "${given.name}" from ${claimant.value}, which has the token ${claimant.token}.`,
  ]
  return { what, value: { name: given.name, ...claimant }, isMinor: true }
}

async function claimantOf(
  client: ShellClient,
  { name, token }: BreakArguments,
  signal?: AbortSignal,
): Promise<Claimant> {
  const queues = await client.queues({ name, signal })
  const found = queues.flatMap(({ holders, waiters }) =>
    token === null ? holders : [...holders, ...waiters].filter((one) => one.token === token),
  )
  const shown = `"${escapeControls(name)}"`
  const [claimant, ...others] = found
  if (claimant === undefined) {
    const what = token === null ? 'holder' : `caller with the token ${token}`
    throw new CommandError(
      'not-found',
      `${shown} has no ${what}`,
      advice`See the holders and their tokens with: ${onCluster('lock list')}`,
    )
  }
  if (others.length > 0) {
    const tokens = found.slice(0, 10).map((one) => one.token)
    throw new UsageError(`${shown} has ${found.length} holders: add a token (${tokens.join(', ')})`)
  }
  return claimant
}
