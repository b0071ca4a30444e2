/**
 * Downloads of objects, and signed URLs (*links*) for such downloads. This port also serves the
 * dashboard, whose stored data a page of the same origin could read. So an object must only ever
 * leave it as an attachment, and never with its stored headers.
 */

import { isUtf8 } from 'node:buffer'
import { type Range, rangeOf } from '../../../../base/byte-range.ts'
import type { FileRequests } from '../../../../protocol/admin/table.ts'
import { revokedLinkOf } from '../../../../protocol/notes.ts'
import { decodeMessage, encodeMessage, staleHeadersOf } from '../../../../protocol/objects.ts'
import { errorBodyOf, Refusal, refuse } from '../../requests/refusal.ts'
import type { OpenFiles } from '../../ws/client-connection.ts'
import {
  COUNT,
  inQuery,
  json,
  type Operation,
  object,
  request,
  TEXT,
} from '../openapi/openapi-parts.ts'
import type { Exchange } from '../wire/exchange.ts'
import { jsonBody } from './multi-key.ts'
import { type TicketParts, ticketFor, validMsOf } from './watch-tickets.ts'

export interface FileParts extends TicketParts {
  readonly openFiles?: OpenFiles | undefined
  readonly revokedLinks?: (() => string) | undefined
}

export const FILE_PATH = '/v1/files'
export const LINK_PATH = '/v1/files/link'
/** The maximum is that of a presigned S3 URL. */
const LINK_MS = { min: 1000, default: 3_600_000, max: 7 * 24 * 3_600_000 }
const FALLBACK = { consistency: 'fallback' } as const

export const FILE_OPERATION: Operation = {
  summary: 'an object, as an attachment',
  parameters: [
    { ...inQuery('bucket', TEXT, 'the name of the bucket'), required: true },
    { ...inQuery('key', TEXT, 'the key of the object'), required: true },
    inQuery('ticket', TEXT, `in place of a token: from POST ${LINK_PATH}`),
  ],
  answer: { 'application/octet-stream': {} },
  hasRanges: true,
  errors: ['not-found'],
}

export const LINK_OPERATION: Operation = {
  summary: 'a link that downloads one object without a token, until it expires',
  body: json(
    request(
      { bucket: TEXT, key: TEXT },
      {
        validMs: { ...COUNT, minimum: LINK_MS.min, maximum: LINK_MS.max, default: LINK_MS.default },
      },
    ),
  ),
  answer: json(object({ path: TEXT, validMs: COUNT })),
  errors: ['not-found', 'too-large'],
}

/**
 * Returns the scope that this request's *ticket*, the signed expiry time in a link, must have. The
 * scope names the file (access/tickets.ts).
 */
export function ticketScopeOf(exchange: Exchange): string {
  return exchange.operation === FILE_OPERATION ? JSON.stringify(objectInQuery(exchange)) : ''
}

export async function sendLink(parts: FileParts, exchange: Exchange): Promise<void> {
  const { bucket, key, validMs: wanted } = await jsonBody(parts.store, exchange, (body) => body)
  const validMs = validMsOf(wanted, LINK_MS)
  const session = sessionOf(parts, exchange)
  await session.ask('open', { bucket, key, ...FALLBACK }).finally(session.close)
  const ticket = ticketFor(parts, exchange, validMs, JSON.stringify({ bucket, key }))
  // The key is in the query, because a browser would resolve `..` in a path.
  const query = new URLSearchParams({ bucket: `${bucket}`, key: `${key}`, ticket })
  exchange.json({ path: `${FILE_PATH}?${query}`, validMs })
}

export async function sendFile(parts: FileParts, exchange: Exchange): Promise<void> {
  const { ask, close } = sessionOf(parts, exchange)
  try {
    const { key, size, stale, etag, range } = await openRange(ask, exchange)
    // Opening the file has made this node catch up, unless the read was stale. So it now knows of
    // every earlier revocation of a link.
    refuseRevoked(parts, exchange)
    const [start, end] = range ?? [0, size]
    if (range !== null && start >= size) {
      close()
      return exchange.reply({
        status: 416,
        headers: { 'content-range': `bytes */${size}` },
        body: '',
      })
    }
    // The first piece is read before the headers are sent, so that an object without a reachable
    // copy gets an error status.
    const ahead = [await ask('read')]
    let isInterrupted = false
    let leftBytes = end - start
    exchange.stream({
      status: range === null ? 200 : 206,
      headers: {
        'content-type': 'application/octet-stream',
        'content-disposition': `attachment; filename*=UTF-8''${encodedNameOf(key)}`,
        'content-security-policy': "sandbox; default-src 'none'",
        etag,
        'accept-ranges': 'bytes',
        ...(range && { 'content-range': `bytes ${start}-${end - 1}/${size}` }),
        ...staleHeadersOf(stale),
      },
      sizeBytes: end - start,
      next: (give) =>
        void Promise.resolve(ahead.pop() ?? ask('read')).then(
          ({ body }) => {
            const piece = body.subarray(0, leftBytes)
            leftBytes -= piece.length
            give(isInterrupted ? null : piece)
          },
          () => give(null),
        ),
      interrupt() {
        isInterrupted = true
      },
      close,
    })
  } catch (error) {
    close()
    throw error
  }
}

/**
 * Opens the object at the start of the requested range. The range depends on the object's size and
 * ETag, which only opening it reveals, and which may change before it is opened again. So this
 * repeats until the two agree.
 */
async function openRange(
  ask: ReturnType<typeof sessionOf>['ask'],
  exchange: Exchange,
): Promise<FileRequests['open'][1] & { readonly range: Range | null }> {
  for (let start = 0; ;) {
    const { head } = await ask('open', { ...objectInQuery(exchange), ...FALLBACK, start })
    const file = head as FileRequests['open'][1]
    const etag = `"${file.etag}"`
    const range = rangeOf(exchange.request, etag, file.size)
    const wanted = Math.min(range?.[0] ?? 0, file.size)
    if (wanted === start) return { ...file, etag, range }
    start = wanted
  }
}

function refuseRevoked({ revokedLinks }: FileParts, { target }: Exchange): void {
  const ticket = target.query.get('ticket')
  if (ticket === undefined) return
  const link = revokedLinkOf(Buffer.from(ticket).toString('latin1'))
  if (revokedLinks?.().split(' ').includes(link))
    throw refuse('unauthorised', 'this link was revoked; ask its sender for a new one')
}

/**
 * Opens a session with the object store. It checks the arguments and the caller's grants, as it
 * does for `raft-p2p files`.
 */
function sessionOf({ openFiles }: FileParts, { call }: Exchange) {
  const session = openFiles?.(() => 'read', call.user)
  if (session === undefined) throw refuse('bad-request', 'this node stores no files')
  return {
    ask: (type: keyof FileRequests, args: object = {}) =>
      session
        .request(encodeMessage({ ...args, type }))
        .then(decodeMessage, (error) => Promise.reject(new Refusal(errorBodyOf(error)))),
    close: () => session.close(),
  }
}

function objectInQuery({ target }: Exchange): object {
  const [bucket, key] = ['bucket', 'key'].map((name) => {
    const bytes = target.query.get(name)
    if (bytes && !isUtf8(bytes)) throw refuse('bad-request', `"${name}" must be UTF-8, but is not`)
    return bytes && Buffer.from(bytes).toString()
  })
  return { bucket, key }
}

/** Encodes the key's last segment by RFC 8187. */
function encodedNameOf(key: string): string {
  return encodeURIComponent(key.slice(key.lastIndexOf('/') + 1) || 'download').replace(
    /['()*]/g,
    (mark) => `%${mark.charCodeAt(0).toString(16)}`,
  )
}
