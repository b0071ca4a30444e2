/** Backups in an S3 bucket, by path-style requests. It never looks for credentials by itself. */
import { createHash } from 'node:crypto'
import { setMaxListeners } from 'node:events'
import { request as httpRequest, type IncomingMessage } from 'node:http'
import { request as httpsRequest } from 'node:https'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import aws4 from 'aws4'
import { CommandError } from '../base/command-error.ts'
import { Element } from '../objects/s3/xml.ts'
import { FIRST_CONTACT_MS, persistently } from './cluster-calls.ts'
import { LinePace } from './line-pace.ts'
import { bucketAndPrefixOf, type S3Access, type Target } from './target.ts'

const SILENT_MS_MAX = 120_000
/** These come with a status below 500, but say that the line has failed, not the request. */
const PASSING = ['RequestTimeout', 'IncompleteBody', 'BadDigest', 'OperationAborted', 'SlowDown']

interface Answer {
  readonly head: IncomingMessage
  readonly bytes: Buffer
}

interface Sent {
  readonly body?: Buffer
  readonly signal?: AbortSignal | undefined
}

export class S3Target implements Target {
  readonly #url: URL
  readonly #access: S3Access
  readonly #bucket: string
  readonly #prefix: string
  readonly #stop: AbortSignal | undefined
  readonly #pace = new LinePace()
  #hasAnswered = false

  constructor(location: string, access: S3Access, stop?: AbortSignal) {
    this.#url = new URL(location)
    this.#access = access
    this.#stop = stop
    // Each request in flight listens to the signal.
    if (stop) setMaxListeners(0, stop)
    ;[this.#bucket, this.#prefix] = bucketAndPrefixOf(location)
  }

  async read(path: string): Promise<Buffer | null> {
    return (await this.#send('GET', this.#pathOf(path)))?.bytes ?? null
  }

  async write(path: string, parts: readonly Uint8Array[]): Promise<void> {
    await this.#send('PUT', this.#pathOf(path), { body: Buffer.concat(parts) })
  }

  async remove(path: string, signal?: AbortSignal): Promise<boolean> {
    const answer = await this.#send('DELETE', this.#pathOf(path), { signal })
    return answer?.head.headers['x-amz-delete-marker'] !== 'true'
  }

  async list(folder: string): Promise<Map<string, number>> {
    const sizes = new Map<string, number>()
    const query = `/${this.#bucket}?list-type=2&prefix=${encodeURIComponent(this.#prefix + folder)}`
    for (let more = ''; ; ) {
      const xml = (await this.#send('GET', query + more))?.bytes ?? Buffer.alloc(0)
      const root = await Element.parseInTurns(xml, 'ListBucketResult').catch(
        ({ message }: Error) => {
          throw new CommandError('io', `${this.#url} has sent no S3 listing: ${message}`)
        },
      )
      for (const one of root.all('Contents'))
        sizes.set(one.required('Key').slice(this.#prefix.length), Number(one.text('Size')))
      if (root.text('IsTruncated') !== 'true') return sizes
      const token = root.text('NextContinuationToken')
      if (!token)
        throw new CommandError(
          'io',
          `${this.#url} must support ListObjectsV2, but sent no continuation token`,
        )
      more = `&continuation-token=${encodeURIComponent(token)}`
    }
  }

  #pathOf(path: string): string {
    return `/${this.#bucket}/${(this.#prefix + path).split('/').map(encodeURIComponent).join('/')}`
  }

  /** Returns null for an absent object. */
  #send(
    method: string,
    path: string,
    { body, signal = this.#stop }: Sent = {},
  ): Promise<Answer | null> {
    const attempt = async (): Promise<Answer | null> => {
      const answer = await this.#exchange(method, path, { signal, ...(body && { body }) }).catch(
        ({ message }: Error) => {
          throw new CommandError(
            'unreachable',
            `${this.#url.origin} cannot be reached: ${message}`,
            'Check the address of the target',
          )
        },
      )
      this.#hasAnswered = true
      const { statusCode: status = 500 } = answer.head
      // A prune must not decide on an old listing (rule 71).
      if (answer.head.headers['raft-stale'] !== undefined)
        throw this.#failureOf(method, 503, { code: 'Stale', message: 'it has no majority' })
      if (status < 300) return answer
      const [code = '', message = ''] = ['Code', 'Message'].map(
        (name) => new RegExp(`<${name}>([^<]{0,300})`).exec(`${answer.bytes}`)?.[1],
      )
      if (code === 'NoSuchKey' && method !== 'PUT') return null
      throw this.#failureOf(method, status, { code, message })
    }
    return persistently(attempt, {
      signal,
      givesUp: (_, failingMs) => !this.#hasAnswered && failingMs > FIRST_CONTACT_MS,
    })
  }

  #failureOf(
    method: string,
    status: number,
    { code, message }: Record<'code' | 'message', string>,
  ): CommandError {
    const what = `${this.#url} has answered ${status} ${code}: ${message.replace(/&quot;|&#34;/g, '"')}`
    if (status === 507 || (status !== 429 && /quota|StorageFull/i.test(code + message)))
      return new CommandError(
        'disk-full',
        `the target is full: ${what}`,
        'Earlier backups are unharmed',
      )
    if ((status >= 500 && status !== 501) || [408, 429].includes(status) || PASSING.includes(code))
      return new CommandError('unreachable', what, 'Repeat the command when the target works again')
    if (code === 'RequestTimeTooSkewed')
      return new CommandError('io', what, 'Set the clock of this machine')
    return new CommandError(
      'io',
      what,
      method === 'DELETE'
        ? 'A prune needs S3 keys that may delete'
        : 'Check the bucket, and AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION',
    )
  }

  async #exchange(method: string, path: string, { body, signal }: Sent): Promise<Answer> {
    const { host, origin, protocol } = this.#url
    const content = body && {
      body,
      headers: {
        'Content-Type': 'application/octet-stream',
        // A bucket with Object Lock requires it.
        'Content-MD5': createHash('md5').update(body).digest('base64'),
      },
    }
    const signed = aws4.sign(
      { host, method, path, service: 's3', region: this.#access.region, ...content },
      { ...this.#access, sessionToken: this.#access.sessionToken ?? '' },
    )
    const head = await new Promise<IncomingMessage>((resolve, reject) => {
      const options = {
        method,
        path: signed.path,
        headers: signed.headers,
        timeout: SILENT_MS_MAX,
        signal,
      }
      const request = (protocol === 'https:' ? httpsRequest : httpRequest)(origin, options, resolve)
      request
        .on('error', reject)
        .on('timeout', () => request.destroy(new Error('it does not answer')))
      if (body === undefined) request.end()
      else Readable.from(this.#pace.pieces(body), { highWaterMark: 1 }).pipe(request)
    })
    const { remoteAddress, remotePort } = head.socket ?? {}
    if (remoteAddress && remotePort) this.#pace.peer = { host: remoteAddress, port: remotePort }
    return { head, bytes: await buffer(head) }
  }
}
