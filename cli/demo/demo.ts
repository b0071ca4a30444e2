/**
 * `raft-p2p demo`: three real nodes on this machine with the shell attached. It removes its
 * processes and files when it ends. After a kill -9 of the demo, the nodes that still run do that
 * instead (lifeline.ts).
 */

import { rmSync } from 'node:fs'
import { locally, plain } from '../../base/pure/advice.ts'
import type { Client } from '../../client/client.ts'
import { findCluster, flagsToReach } from '../../client/locate/find-cluster.ts'
import { dashboardLink } from '../cluster/dashboard.ts'
import { CommandError, type Io, type Run } from '../command.ts'
import { openClient } from '../connect/with-client.ts'
import { alignedLines } from '../output/tables.ts'
import { attachShell } from '../shell/repl.ts'
import type { DotCommand } from '../shell/shell.ts'
import { DemoCluster } from './demo-cluster.ts'

/**
 * How long to wait for the first leader. The nodes wait 2 s for further nodes before they form the
 * cluster, and a loaded machine may take several times that.
 */
const LEADER_MS_MAX = 30_000
const CALL_MS = 10_000

export const demo: Run = async ({ io, json }) => {
  const isInteractive = io.stdin.isTTY === true && io.stdout.isTTY === true
  if (isInteractive) io.stdout.write('Starting three nodes on this machine ...\n')
  const starting = DemoCluster.start()
  const interrupted = endOnSignal(starting)
  const cluster = await starting
  // Clean up synchronously if the process exits without awaiting `cluster.close()`.
  process.once('exit', () => {
    cluster.abandon()
    rmSync(cluster.folder, { recursive: true, force: true })
  })
  try {
    return await Promise.race([interrupted, attach({ io, json, isInteractive }, cluster)])
  } finally {
    await cluster.close()
  }
}

/**
 * Resolves at the first SIGINT, SIGTERM or SIGHUP, but not before the cluster has finished
 * starting. A second signal exits immediately.
 */
function endOnSignal(starting: Promise<DemoCluster>): Promise<number> {
  return new Promise((resolve) => {
    let count = 0
    const signalled = (): void => {
      count++
      if (count > 1) process.exit(1)
      // A failed start is reported by `demo`, not here.
      void starting.then(
        () => resolve(0),
        () => {},
      )
    }
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, signalled)
  })
}

interface Surface {
  readonly io: Io
  readonly json: boolean
  readonly isInteractive: boolean
}

async function attach({ io, json, isInteractive }: Surface, cluster: DemoCluster): Promise<number> {
  // Authenticating with the topic gives the shell the admin role, and keeps working when a node
  // restarts on a new port.
  const { proof } = await findCluster({ flags: { data: cluster.directory }, io: { env: {} } })
  const client = await openClient({
    urls: cluster.urls,
    token: null,
    proof,
    role: 'admin',
    timeoutMs: CALL_MS,
  })
  try {
    await client.get('demo', { timeoutMs: LEADER_MS_MAX })
    if (isInteractive) io.stdout.write(await welcome(cluster, client, io))
    return await attachShell(io, client, {
      topic: 'demo',
      cluster: cluster.reach,
      keepsHistory: false,
      dotCommands: demoCommands(cluster, client),
      json,
    })
  } finally {
    client.close()
  }
}

async function welcome(cluster: DemoCluster, client: Client, io: Io): Promise<string> {
  const flags = await flagsToReach(cluster.directory, io)
  return [
    '',
    ...nodeLines(cluster),
    '',
    `Dashboard: ${await dashboardLink(client, cluster.urls, 'admin')}`,
    `From another terminal: ${plain(locally(`status${flags}`))}`,
    'For S3: BUCKET CREATE photos, then BUCKET ACCESS photos. For a Workers app: DEPLOY ./my-app',
    '',
    'Try: PUT pizzatoppings pepperoni cheddar, then .kill leader, then GET pizzatoppings.',
    'All commands: .help. Ctrl-C ends the demo and removes every trace.',
    '',
    '',
  ].join('\n')
}

function nodeLines(cluster: DemoCluster): string[] {
  const rows = cluster.nodes.map(({ name, state, url, s3Url, pid }) => [
    name,
    state,
    String(pid ?? '-'),
    url ?? '-',
    s3Url ?? '-',
  ])
  return alignedLines(['NODE', 'STATE', 'PID', 'URL', 'S3'], rows)
}

function demoCommands(cluster: DemoCluster, client: Client): Record<string, DotCommand> {
  const names = cluster.nodes.map(({ name }) => name)
  const all = ['leader', ...names]
  /**
   * Builds a shell command such as `.kill`, which takes a node's name or `leader`. `act` returns
   * the message to print.
   */
  const about = (
    usage: string,
    help: string,
    act: (name: string) => string | Promise<string>,
  ): DotCommand => ({
    usage,
    help,
    complete: (words) => (words.length > 1 ? [] : all),
    run: async ([name, ...more]) => {
      if (name === undefined || more.length > 0) {
        throw new CommandError('usage', `name one node: ${all.join(', ')}`)
      }
      return act(name === 'leader' ? await leaderName(client) : name)
    },
  })
  const choice = all.join('|')
  return {
    '.nodes': { help: 'the three nodes', run: async () => nodeLines(cluster) },
    '.kill': about(`.kill ${choice}`, 'kill -9 a node', async (name) => {
      await cluster.kill(name)
      return `killed ${name}; bring it back with .restart ${name}`
    }),
    '.pause': about(`.pause ${choice}`, 'freeze a node', (name) => {
      cluster.pause(name)
      return `paused ${name}; let it go on with .resume ${name}`
    }),
    '.resume': about(`.resume ${names.join('|')}`, 'let a frozen node go on', (name) => {
      cluster.resume(name)
      return `resumed ${name}`
    }),
    '.restart': about(`.restart ${choice}`, 'start a node again with its data', async (name) => {
      await cluster.restart(name)
      return `restarted ${name}`
    }),
  }
}

async function leaderName(client: Client): Promise<string> {
  const { members } = await client.status()
  const leaderId = client.leader()?.leaderId ?? null
  const leader = members.find(({ memberId, isLeader }) =>
    leaderId === null ? isLeader : memberId === leaderId,
  )
  if (leader === undefined)
    throw new CommandError(
      'no-leader',
      'no node leads at the moment: wait for an election, or name a node',
    )
  return leader.name
}
