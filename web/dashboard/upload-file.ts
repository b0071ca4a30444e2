/**
 * Sends one file in pieces, like `raft-p2p files put`. The node stores it only when it has all of
 * them, with the right MD5.
 */
import { md5 } from '@noble/hashes/legacy.js'
import { bytesToHex } from '@noble/hashes/utils.js'
import { type Client, RaftError } from '../../client/client.ts'
import { askFiles } from '../../client/file-requests.ts'
import { FILE_PIECE_BYTES } from '../../protocol/objects.ts'
import { isMediaType } from '../../protocol/protocol.ts'

/** The most pieces in flight. A node queues up to 32 requests. */
const WINDOW = 16
const ATTEMPTS_MAX = 3
const STALL_MS = 60_000
/** These concern one file, so the next one may succeed. */
const REFUSALS = ['bad-request', 'unauthorised', 'quota', 'disk-full', 'compare-failed']
/** From this feature level every node knows `keepsExisting`. */
const KEEPING_LEVEL = 5
const MAY_REPLACE =
  'Not stored: this node runs an earlier version, which might replace a file unasked. Upgrade it, or open the dashboard of an upgraded node'

export interface Upload {
  readonly bucket: string
  readonly key: string
  readonly file: File
}

export interface Failure {
  readonly text: string
  readonly endsAll: boolean
}

/**
 * Returns null once the file is stored. After a lost connection it starts over, unless the commit
 * may have been applied. `advance` gets the bytes that the node has so far.
 */
export async function uploadFile(
  client: Client,
  upload: Upload,
  options: { keepsExisting: boolean; signal: AbortSignal; advance: (bytes: number) => void },
  attempt = 1,
): Promise<Failure | null> {
  const { bucket, key, file } = upload
  const { keepsExisting, advance } = options
  const ended = new AbortController()
  const signal = AbortSignal.any([options.signal, ended.signal])
  const open: Promise<void>[] = []
  // Only the oldest piece can time out, so a slow line fails no upload that makes progress.
  const receive = async (): Promise<void> => {
    const timer = setTimeout(() => ended.abort(), STALL_MS)
    await open.shift()?.finally(() => clearTimeout(timer))
  }
  let [hasBegun, isCommitting] = [false, false]
  try {
    const [{ size }, hash] = [file, md5.create()]
    const mediaType = isMediaType(file.type) ? file.type : ''
    const wanted = { bucket, key, size, mediaType, keepsExisting }
    const { head } = await askFiles(client, 'create', wanted, { signal })
    hasBegun = true
    // The page may have failed over to a node of 0.4.0, which ignores the condition.
    if (keepsExisting && !head && (await client.status({ signal })).featureLevel < KEEPING_LEVEL)
      return { text: MAY_REPLACE, endsAll: true }
    for (let at = 0; at < size; at += FILE_PIECE_BYTES) {
      const body = new Uint8Array(await file.slice(at, at + FILE_PIECE_BYTES).arrayBuffer())
      hash.update(body)
      const sent = askFiles(client, 'write', {}, { body, signal, timeoutMs: Infinity }).then(() =>
        advance(at + body.length),
      )
      // `receive` reports a failure when its turn comes.
      sent.catch(() => {})
      if (open.push(sent) === WINDOW) await receive()
    }
    while (open.length > 0) await receive()
    signal.throwIfAborted()
    isCommitting = true
    await askFiles(client, 'commit', { md5: bytesToHex(hash.digest()) }, { timeoutMs: STALL_MS })
    return null
  } catch (error) {
    if (signal.aborted && !isCommitting) {
      const why = ended.signal.aborted
        ? `made no progress in ${STALL_MS / 1000} s`
        : 'was cancelled'
      return { text: `Not stored: the upload ${why}`, endsAll: true }
    }
    const failure = failureOf(error, isCommitting)
    const isUnsure = isCommitting && (error as RaftError).maybeApplied
    if (!failure.endsAll || !hasBegun || isUnsure || attempt === ATTEMPTS_MAX) return failure
  } finally {
    ended.abort()
  }
  return uploadFile(client, upload, options, attempt + 1)
}

export function failureOf(error: unknown, isCommitting = false): Failure {
  if (!(error instanceof RaftError))
    return { text: `Not stored: the browser cannot read the file (${error})`, endsAll: false }
  const { code, message, maybeApplied } = error
  if (isCommitting && maybeApplied)
    return { text: `Stored whole or not at all; check the folder: ${message}`, endsAll: true }
  if (!REFUSALS.includes(code))
    return { text: `Not stored: the upload was interrupted (${message})`, endsAll: true }
  const why = code === 'compare-failed' ? 'a file of this name has appeared meanwhile' : message
  return { text: `Not stored: ${why}`, endsAll: false }
}
