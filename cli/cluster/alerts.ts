/**
 * `raft-p2p alerts`. It writes the webhook's note, and the nodes send the alerts (node/alerts/).
 */
import type { Client } from '../../client/client.ts'
import { durationText } from '../../diagnosis/finding.ts'
import { noteValue } from '../../protocol/notes.ts'
import { isWebhook, sendAlert, WEBHOOK_NOTE, type Webhook } from '../../protocol/webhook.ts'
import { CommandError, type Run, report, UsageError } from '../command.ts'
import { changeNote, readNote } from '../connect/notes.ts'
import { durationOf, OPERATOR, withClient } from '../connect/with-client.ts'

/** A restart or an upgrade takes less than this, and so alerts nobody. */
const AFTER_MS = 60_000
const NONE = 'No webhook gets alerts. Set one with: raft-p2p alerts set <url>'

export const alerts: Run = async (invocation) => {
  const [action = 'show', url] = invocation.args
  // No error quotes an argument, because the URL is a secret.
  if (
    !['show', 'set', 'test', 'off'].includes(action) ||
    (action === 'set') !== (url !== undefined)
  )
    throw new UsageError('alerts takes nothing, set <url>, test or off')
  const given =
    url === undefined
      ? null
      : { url: url.trim(), afterMs: Math.round(durationOf(invocation, 'after') ?? AFTER_MS) }
  if (given !== null && !isWebhook(given))
    throw new UsageError('a webhook must be an http:// or https:// URL of at most 2048 characters')
  const [isChange, isTested] = [
    action === 'set' || action === 'off',
    action === 'set' || action === 'test',
  ]
  const work = async (client: Client): Promise<number> => {
    const stored = noteValue(await readNote(client, WEBHOOK_NOTE), isWebhook)
    const webhook = isChange ? given : stored
    if (isTested) await sendTest(client, webhook)
    if (isChange)
      await changeNote(client, WEBHOOK_NOTE, () =>
        webhook === null ? '' : JSON.stringify(webhook),
      )
    if (webhook === null) return report(invocation, null, [NONE])
    const [{ host }, { afterMs }] = [new URL(webhook.url), webhook]
    return report(invocation, { host, afterMs }, [
      `${host} gets a message when a warning has lasted ${durationText(afterMs)}, and one when it has ended.`,
      ...(isTested ? ['A test message was delivered.'] : []),
    ])
  }
  return withClient(invocation, 'admin', work, OPERATOR)
}

async function sendTest(client: Client, webhook: Webhook | null): Promise<void> {
  if (webhook === null) throw new CommandError('not-found', NONE)
  const { clusterId } = await client.status()
  const message = `The alerts of cluster ${clusterId?.slice(0, 8)} arrive here.`
  await sendAlert(webhook.url, {
    state: 'test',
    kind: 'test',
    severity: 'notice',
    members: [],
    clusterId,
    title: 'TEST from raft-p2p',
    message,
  }).catch((error: Error) => {
    throw new CommandError('webhook', error.message, 'Nothing was changed')
  })
}
