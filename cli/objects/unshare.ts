/** `files unshare`: revokes one of the file links that the dashboard creates. */

import { advice, onCluster } from '../../base/pure/advice.ts'
import { callAdmin } from '../../client/admin/call.ts'
import { holderOfTicket } from '../../node/gateway/access/tickets.ts'
import { Refusal } from '../../node/gateway/requests/refusal.ts'
import { NOTE_CHARS_MAX, REVOKED_LINKS_NOTE, revokedLinkOf } from '../../protocol/notes.ts'
import { CommandError, EXIT, type Run, report, UsageError } from '../command.ts'
import { changeNote } from '../connect/notes.ts'
import { withClient } from '../connect/with-client.ts'
import { mayProceed } from '../output/confirm.ts'
import { pathText } from './paths.ts'

/**
 * An expired link stays on the list of revoked links for this long, because a node's clock may be
 * behind.
 */
const KEPT_MS = 24 * 3_600_000

export const unshare: Run = async (invocation) => {
  const query = new URLSearchParams(/\?([^#\s]*)/.exec(invocation.args[0] ?? '')?.[1])
  const [bucket, key, ticket] = ['bucket', 'key', 'ticket'].map((name) => query.get(name))
  if (!bucket || !key || !ticket)
    throw new UsageError(
      'a link must have "bucket", "key" and "ticket" in its query, but this one has not',
      "Put the whole link in quotes. A presigned S3 URL ends only with its user's keys",
    )
  return withClient(invocation, 'admin', async (client) => {
    // Verify the link first. Revoking a mistyped link would succeed, and leave the real one
    // working.
    const { token: read } = await callAdmin(client, 'token', { role: 'read' })
    const shown = { ticket, lastEventId: '', origin: null, scope: JSON.stringify({ bucket, key }) }
    const holder = holderOfTicket({ tokens: { read, write: '', admin: '' } }, shown)
    if (holder instanceof Refusal)
      throw new CommandError('not-found', holder.message.replace(/;.*/, ''))
    const path = pathText({ bucket, key })
    const what = [`This revokes one link to ${path}.`]
    if (!(await mayProceed(invocation, { what, isMinor: true }))) return EXIT.ok
    await changeNote(client, REVOKED_LINKS_NOTE, (text) => withLink(text, revokedLinkOf(ticket)))
    return report(invocation, { bucket, key }, [`This link to ${path} is revoked.`])
  })
}

function withLink(text: string, link: string): string {
  const kept = text.split(' ').filter((one) => Number.parseInt(one, 10) + KEPT_MS > Date.now())
  const next = [...new Set([...kept, link])].join(' ')
  if (next.length <= NOTE_CHARS_MAX) return next
  throw new CommandError(
    'too-large',
    `${kept.length} links are revoked and have not expired, which is the limit`,
    advice`End all links and tokens instead: ${onCluster('token rotate --revoke')}`,
  )
}
