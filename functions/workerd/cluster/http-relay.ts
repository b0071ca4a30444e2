/**
 * Relays workerd's S3 requests (HTTP/1.1) to its node, and lets bucket-proxy.ts judge each one.
 * Every write that an app makes to a Durable Object waits for such requests, and a full proxy on
 * `node:http` would make it slower. So this relay parses only the head of each request. That relies
 * on how workerd behaves: it gives each body a length, and sends no request before it has the last
 * answer.
 */
import type { Socket } from 'node:net'
import { Writable } from 'node:stream'
import { AnswerParser } from '../../../hosting/http/answer-parser.ts'
import { without } from '../../../hosting/http/caller.ts'
import { HEAD_BYTES_MAX, refuseOn } from '../../../hosting/http/http-server.ts'
import type { Head } from '../../../hosting/http/pass-back.ts'

export type Edit = (body: string) => string
/**
 * An Edit passes a GET, and changes the body of its answer. An `etag` answers a small PUT as if it
 * had been stored.
 */
export type Verdict =
  'pass' | Edit | { readonly status: number; readonly text: string } | { readonly etag: string }

/** A request up to this size is judged once it is complete, and `judge` gets it as `whole`. */
const SMALL_BYTES_MAX = 2048

/** Both connections close if `judge` rejects. */
export function relayHttp(
  near: Socket,
  far: Socket,
  judge: (method: string, url: string, whole: Buffer | null) => Promise<Verdict>,
): void {
  let editor: ((bytes: Buffer) => Buffer | null) | null = null
  let begun: Buffer | null = null
  /** The bytes of the current request that have not been passed on. */
  let leftBytes = 0
  const pass = async (piece: Buffer): Promise<void> => {
    const bytes = begun === null ? piece : Buffer.concat([begun, piece])
    if (leftBytes === 0) {
      const request = requestIn(bytes)
      const isSmall = request !== null && request.sizeBytes <= SMALL_BYTES_MAX
      begun = bytes
      if (request === null || (isSmall && bytes.length < request.sizeBytes)) return
      begun = null
      const verdict = await judge(request.method, request.url, isSmall ? bytes : null)
      if (typeof verdict === 'object' && 'etag' in verdict) {
        // The node has seen no request on this connection, and would soon send a timeout, so close
        // it.
        far.destroy()
        near.end(
          `HTTP/1.1 200 OK\r\netag: "${verdict.etag}"\r\ndate: ${new Date().toUTCString()}\r\ncontent-length: 0\r\nconnection: close\r\n\r\n`,
        )
        return
      }
      if (typeof verdict === 'object') return refuseOn(near.unpipe(), verdict.status, verdict.text)
      editor = verdict === 'pass' ? null : editorOf(verdict)
      leftBytes = request.sizeBytes
    }
    leftBytes -= bytes.length
    if (leftBytes < 0) throw new Error('a request must wait for the answer to the one before')
    if (!far.write(bytes)) await new Promise((resolve) => far.once('drain', resolve))
  }
  const requests = new Writable({
    write: (piece, _, done) => void pass(piece).then(() => done(), done),
  })
  const passBack = (bytes: Buffer): void => {
    try {
      const edited = editor === null ? bytes : editor(bytes)
      if (edited !== null && !near.write(edited)) far.pause()
    } catch {
      near.destroy()
    }
  }
  for (const stream of [near, far, requests]) stream.on('error', () => near.destroy())
  near.once('close', () => far.destroy()).pipe(requests)
  near.on('drain', () => far.resume())
  far.on('data', passBack).once('end', () => near.end())
}

/** Returns null while the head is incomplete. `sizeBytes` counts the head and the body. */
function requestIn(bytes: Buffer): { method: string; url: string; sizeBytes: number } | null {
  const end = bytes.indexOf('\r\n\r\n')
  if (end === -1 && bytes.length <= HEAD_BYTES_MAX) return null
  const head = bytes.toString('latin1', 0, end)
  if (end === -1 || /\r\ntransfer-encoding:/i.test(head))
    throw new Error('a request must have a head of limited size, and a length')
  const [method = '', url = ''] = head.split(' ', 2)
  const [, length = '0'] = /\r\ncontent-length: *(\d+)/i.exec(head) ?? []
  return { method, url, sizeBytes: end + 4 + Number(length) }
}

/**
 * Returns a function that takes the pieces of an answer, and with the last returns the edited one.
 */
function editorOf(edit: Edit): (bytes: Buffer) => Buffer | null {
  const heads: Head[] = []
  const pieces: Buffer[] = []
  const parser = new AnswerParser({
    head: (one) => heads.push(one),
    piece: (one) => pieces.push(one),
  })
  return (bytes) => {
    parser.push(bytes)
    const head = parser.isComplete ? heads.pop() : undefined
    if (head === undefined) return null
    const body = edit(Buffer.concat(pieces).toString('latin1'))
    const headers = without(head.rawHeaders, ['content-length', 'transfer-encoding'])
    const lines = headers.map((text, at) => (at % 2 === 0 ? `${text}: ` : `${text}\r\n`)).join('')
    const status = `HTTP/1.1 ${head.statusCode} ${head.statusMessage}`
    return Buffer.from(
      `${status}\r\n${lines}content-length: ${body.length}\r\n\r\n${body}`,
      'latin1',
    )
  }
}
