/**
 * Reports on stderr when a command that waits for changes loses the cluster, and when the cluster
 * is back. The client retries silently, so an outage would otherwise look like a period without
 * changes.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { failureOf } from '../../base/command-error.ts'
import { escapeControls } from '../../base/text/escape.ts'
import { specOf } from '../../diagnosis/kinds.ts'
import type { ShellClient, View } from './types.ts'

const PAUSE_MS = 1000
/**
 * The timeout of the status request that probes for an outage. It is longer than the client needs
 * to fail over to another node.
 */
const ANSWER_MS_MAX = 3000
/** Error codes that come from a node that answers, and so do not indicate an outage. */
const ANSWERED: readonly string[] = ['unauthorised', 'forbidden-origin', 'bad-request']

export async function tellingOutages<T>(
  client: ShellClient,
  view: Pick<View, 'remark'>,
  work: () => Promise<T>,
): Promise<T> {
  const done = new AbortController()
  const monitoring = monitorNode(client, view, done.signal)
  try {
    return await work()
  } finally {
    done.abort()
    await monitoring
  }
}

async function monitorNode(
  client: ShellClient,
  { remark }: Pick<View, 'remark'>,
  signal: AbortSignal,
): Promise<void> {
  let isTold = false
  for (;;) {
    await sleep(PAUSE_MS, undefined, { signal }).catch(() => {})
    const outage = signal.aborted ? null : await outageOf(client, signal)
    if (signal.aborted) return
    if (outage !== null && !isTold)
      remark(`${escapeControls(outage)}. Waiting; Ctrl-C ends the command.`)
    if (outage === null && isTold) remark('The cluster is back, and the command goes on.')
    isTold = outage !== null
  }
}

async function outageOf(client: ShellClient, signal: AbortSignal): Promise<string | null> {
  try {
    const { name, alarms } = await client.status({ signal, timeoutMs: ANSWER_MS_MAX })
    const isCutOff = alarms.some(({ kind }) => specOf(kind).isOutage)
    return isCutOff ? `${name} has no leader, and learns of no changes` : null
  } catch (error) {
    const { code, message } = failureOf(error)
    return ANSWERED.includes(code) ? null : `No node answers: ${message.replace(/\.$/, '')}`
  }
}
