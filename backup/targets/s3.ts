/**
 * Backups in an S3 bucket. It uses only the credentials that it is given. An object's URL is the
 * target's URL plus the file's path, in both path style and virtual-host style. Only a listing
 * needs to know which part of the URL is the bucket.
 */

import { createHash } from 'node:crypto'
import type { RequestOptions } from 'node:http'
import aws4 from 'aws4'
import { CommandError } from '../../base/command-error.ts'
import { encodePath, percentEncode } from '../../objects/s3/values.ts'
import { Element } from '../../objects/s3/xml.ts'
import { isServing } from '../damage.ts'
import { foldersOf, nullIfRefused, type Target } from '../target.ts'
import { type Answer, HttpRequests, type Request, refusal } from './http.ts'

/**
 * Error codes that are transient although their status may be below 500, such as a broken upload.
 */
const PASSING = ['RequestTimeout', 'IncompleteBody', 'BadDigest', 'OperationAborted', 'SlowDown']
/**
 * If one object answers 500 for this long while the bucket serves others, that object is broken.
 */
const BROKEN_MS = 10_000

interface S3Access {
  readonly accessKeyId: string
  readonly secretAccessKey: string
  readonly sessionToken?: string | undefined
  readonly region: string
}

type Sent = Omit<Request<unknown>, 'head' | 'read'>

export class S3Target implements Target {
  readonly #url: URL
  readonly #access: S3Access
  readonly #folders: string
  /**
   * The bucket's segment of the URL path, or '' if the bucket is in the host name. Undefined until
   * the first listing has found out.
   */
  #bucket: string | undefined
  readonly #requests: HttpRequests
  /**
   * The files whose last read has failed. They are not retried when read again, so that a command
   * waits only once for each.
   */
  readonly #failed = new Set<string>()

  constructor(location: string, access: S3Access, stop?: AbortSignal) {
    this.#url = new URL(location)
    this.#access = access
    this.#requests = new HttpRequests(this.#url, stop)
    this.#folders = foldersOf(location)
  }

  async read(path: string, { isOnce = this.#failed.has(path) } = {}): Promise<Buffer | null> {
    let isBroken = false
    const givesUp = ({ message }: Error, failingMs: number): boolean => {
      isBroken = failingMs > BROKEN_MS && message.includes(' has answered 500 ')
      return isOnce || isBroken
    }
    const answer = await this.#send('GET', this.#pathOf(path), { givesUp }).catch(async (error) => {
      if (isBroken && !(await isServing(this))) return this.#send('GET', this.#pathOf(path))
      if (!isOnce) this.#failed.add(path)
      throw error
    })
    this.#failed.delete(path)
    return answer?.bytes ?? null
  }

  async write(path: string, parts: readonly Uint8Array[]): Promise<void> {
    await this.#send('PUT', this.#pathOf(path), { body: Buffer.concat(parts) })
  }

  async remove(path: string, signal?: AbortSignal): Promise<boolean> {
    const answer = await this.#send('DELETE', this.#pathOf(path), { signal })
    return answer?.headers['x-amz-delete-marker'] !== 'true'
  }

  /**
   * The URL does not show whether the bucket is in its path or its host name, so the first listing
   * tries both.
   */
  async list(folder: string): Promise<Map<string, number>> {
    const first = this.#folders.slice(0, this.#folders.indexOf('/') + 1)
    let failure: unknown
    for (const bucket of new Set(this.#bucket === undefined ? [first, ''] : [this.#bucket])) {
      const sizes = await this.#listIn(bucket, folder).catch((error) => {
        failure ??= error
        return nullIfRefused(error)
      })
      if (sizes === null) continue
      this.#bucket = bucket
      return sizes
    }
    throw failure
  }

  async #listIn(bucket: string, folder: string): Promise<Map<string, number>> {
    const sizes = new Map<string, number>()
    const prefix = this.#folders.slice(bucket.length)
    const query = `/${encodePath(bucket.slice(0, -1))}?list-type=2&prefix=${percentEncode(prefix + folder)}`
    for (let more = ''; ;) {
      const xml = (await this.#send('GET', query + more))?.bytes ?? Buffer.alloc(0)
      const root = await Element.parseInTurns(xml, 'ListBucketResult').catch(
        ({ message }: Error) => {
          throw new CommandError('io', `${this.#url} has sent no S3 listing: ${message}`)
        },
      )
      for (const one of root.all('Contents'))
        sizes.set(one.required('Key').slice(prefix.length), Number(one.text('Size')))
      if (root.text('IsTruncated') !== 'true') return sizes
      const token = root.text('NextContinuationToken')
      if (!token)
        throw new CommandError(
          'io',
          `${this.#url} must support ListObjectsV2, but sent no continuation token`,
        )
      more = `&continuation-token=${percentEncode(token)}`
    }
  }

  #pathOf(path: string): string {
    return `/${encodePath(this.#folders + path)}`
  }

  /** Returns null for an absent object. */
  #send(method: string, path: string, sent: Sent = {}): Promise<Answer | null> {
    const head = () => this.#signed(method, path, sent.body)
    const read = (answer: Answer): Answer | null => {
      // The target may be another raft-p2p cluster. Refuse its stale reads, because a prune must
      // not act on an outdated listing (rule 71).
      if (answer.headers['raft-stale'] !== undefined)
        throw this.#failureOf(method, 503, { code: 'Stale', message: 'it has no majority' })
      if (answer.status < 300) return answer
      const field = (name: string): string =>
        new RegExp(`<${name}>([^<]{0,300})`).exec(`${answer.bytes}`)?.[1] ?? ''
      const code = field('Code')
      if (code === 'NoSuchKey' && method !== 'PUT') return null
      throw this.#failureOf(method, answer.status, { code, message: field('Message') })
    }
    return this.#requests.send({ ...sent, head, read })
  }

  #failureOf(
    method: string,
    status: number,
    { code, message }: Record<'code' | 'message', string>,
  ): CommandError {
    const what = `${this.#url} has answered ${status} ${code}: ${message.replace(/&quot;|&#34;/g, '"')}`
    if (code === 'RequestTimeTooSkewed')
      return refusal(status, what, 'Set the clock of this machine')
    const hint =
      method === 'DELETE'
        ? 'A prune needs S3 keys that may delete'
        : 'Check the bucket, and AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION'
    // S3 servers use many statuses for a full bucket or a broken upload, so go by the error code.
    if (status !== 429 && /quota|StorageFull/i.test(code + message)) return refusal(507, what, hint)
    return refusal(PASSING.includes(code) ? 503 : status, what, hint)
  }

  #signed(method: string, path: string, body: Buffer | undefined): RequestOptions {
    const content = body && {
      body,
      headers: {
        'Content-Type': 'application/octet-stream',
        // A bucket with Object Lock requires this header.
        'Content-MD5': createHash('md5').update(body).digest('base64'),
      },
    }
    const signed = aws4.sign(
      {
        host: this.#url.host,
        method,
        path,
        service: 's3',
        region: this.#access.region,
        ...content,
      },
      { ...this.#access, sessionToken: this.#access.sessionToken ?? '' },
    )
    return { method, path: signed.path, headers: signed.headers }
  }
}
