/**
 * `raft-p2p repl`: the interactive shell on a cluster. Without a terminal it runs the commands from
 * stdin.
 */
import { join } from 'node:path'
import type { Client } from '../../client/client.ts'
import { findCluster } from '../../client/locate/find-cluster.ts'
import { dataRoot } from '../../directory/directory.ts'
import type { Io, Run } from '../command.ts'
import { openClient, timeoutOf } from '../connect/with-client.ts'
import type { DotCommand, ShellCluster } from '../output/types.ts'

export const repl: Run = async (invocation) => {
  const { io, json } = invocation
  const target = await findCluster(invocation)
  const client = await openClient({ ...target, role: 'admin', timeoutMs: timeoutOf(invocation) })
  // With a saved context, `invocation.flags` already includes the context's flags. Pass only its
  // name on to child commands. They refuse those flags beside `--context`, and the context's token
  // must stay out of the process list.
  const { context, token, timeout } = invocation.flags
  const given =
    context === undefined
      ? invocation.flags
      : { context, timeout, token: process.argv.some((one) => /^--token(=|$)/.test(one)) && token }
  const flags = Object.entries(given).flatMap(([name, value]) =>
    typeof value === 'string' ? `--${name}=${value}` : [],
  )
  try {
    return await attachShell(io, client, {
      keepsHistory: true,
      json,
      cluster: { flags, env: io.env },
    })
  } finally {
    client.close()
  }
}

export interface Attachment {
  readonly cluster: ShellCluster
  /**
   * The cluster's name in the prompt, which must never be a secret topic. Defaults to the masked
   * topic from the node's status.
   */
  readonly topic?: string
  /** Whether typed lines are saved to the history file. */
  readonly keepsHistory: boolean
  readonly dotCommands?: Readonly<Record<string, DotCommand>>
  readonly json: boolean
}

/** Runs the shell on this process's terminal or stdin; resolves with the exit code. */
export async function attachShell(io: Io, client: Client, how: Attachment): Promise<number> {
  const { runShell } = await import('./shell.ts')
  return runShell({
    client,
    cluster: how.cluster,
    input: io.stdin,
    output: io.stdout,
    errorOutput: io.stderr,
    topic: how.topic ?? (await client.status()).topic,
    historyFile: how.keepsHistory ? join(dataRoot(io.env), 'raft-p2p', 'shell-history') : null,
    color: io.stdout.isTTY === true && !io.env.NO_COLOR,
    dotCommands: how.dotCommands ?? {},
    json: how.json,
  })
}
