/**
 * The `elect` command, for the command line and the shell: shows the elected process, or makes this
 * process a candidate.
 */

import { CommandError, EXIT } from '../../base/command-error.ts'
import { escapeControls } from '../../base/text/escape.ts'
import type { Elected, LockOptions } from '../../client/client.ts'
import { jsonLine, success } from '../keys/keys.ts'
import { tellingOutages } from '../output/outages.ts'
import type { ShellClient, View } from '../output/types.ts'

/** Prints the value of the elected process. */
export async function showElected(client: ShellClient, name: string, view: View): Promise<number> {
  const { value: leader } = await client.elected(name, { signal: view.signal }).next()
  if (leader === null)
    throw new CommandError('not-found', `"${escapeControls(name)}" has no leader`)
  if (view.json) await view.print(jsonLine(leader))
  else await view.print(`${view.isTerminal ? escapeControls(leader.value) : leader.value}\n`)
  return EXIT.ok
}

/**
 * Prints the value of the elected process, or that there is none, and then one line after each
 * change.
 */
export async function watchElected(client: ShellClient, name: string, view: View): Promise<number> {
  try {
    await tellingOutages(client, view, async () => {
      for await (const leader of client.elected(name, { signal: view.signal })) {
        await view.print(changeLine(leader, view))
      }
    })
  } catch (error) {
    // Ctrl-C is how a watch ends.
    if (view.signal?.aborted !== true) throw error
  }
  return EXIT.ok
}

function changeLine(leader: Elected | null, { json }: View): string {
  if (json) return jsonLine(leader ?? { value: null, token: null })
  if (leader === null) return 'no leader\n'
  return `leader ${escapeControls(leader.value)}  (token ${leader.token})\n`
}

/**
 * Waits until this process is elected, says so, and stays elected until the command is cancelled.
 * Throws if the leadership is lost before that.
 */
export async function standForElection(
  client: ShellClient,
  { name, value, ...options }: { readonly name: string; readonly value: string } & LockOptions,
  view: View,
): Promise<number> {
  const leadership = await client.elect(name, value, { ...options, signal: view.signal })
  const { signal, token } = leadership
  const ended = new Promise((resolve) => signal.addEventListener('abort', resolve))
  const where = escapeControls(name)
  const shown = escapeControls(value)
  const untilCancelled = `"${shown}" leads "${where}" until Ctrl-C`
  if (view.json) await view.print(jsonLine({ value, token }))
  else if (view.isShell) await view.print(success(view, untilCancelled))
  else await view.print(`OK ${where} = ${shown}  (token ${token})\n`)
  if (!signal.aborted) await ended
  await leadership.resign()
  if (view.signal?.aborted !== true) throw signal.reason
  return EXIT.ok
}
