/** Backups in an S3 bucket, by path-style requests. It never looks for credentials by itself. */
import { request as httpRequest, type IncomingMessage } from 'node:http'
import { request as httpsRequest } from 'node:https'
import { buffer } from 'node:stream/consumers'
import aws4 from 'aws4'
import { CommandError } from '../../base/command-error.ts'
import { Element } from '../../objects/s3/xml.ts'
import { persistently } from './cluster-calls.ts'
import type { S3Access, Target } from './target.ts'

const SILENT_MS_MAX = 120_000

export class S3Target implements Target {
  readonly #url: URL
  readonly #access: S3Access
  readonly #bucket: string
  /** It is empty, or ends with a slash. */
  readonly #prefix: string

  constructor(location: string, access: S3Access) {
    this.#url = new URL(location)
    this.#access = access
    const [bucket = '', ...folders] = this.#url.pathname.split('/').filter(Boolean)
    this.#bucket = bucket
    this.#prefix = folders.map((one) => `${decodeURIComponent(one)}/`).join('')
  }

  read(path: string): Promise<Buffer | null> {
    return this.#send('GET', this.#pathOf(path))
  }

  async write(path: string, parts: readonly Uint8Array[]): Promise<void> {
    await this.#send('PUT', this.#pathOf(path), Buffer.concat(parts))
  }

  async remove(path: string): Promise<void> {
    await this.#send('DELETE', this.#pathOf(path))
  }

  async list(folder: string): Promise<Map<string, number>> {
    const sizes = new Map<string, number>()
    const query = `/${this.#bucket}?list-type=2&prefix=${encodeURIComponent(this.#prefix + folder)}`
    for (let more = ''; ; ) {
      const xml = (await this.#send('GET', query + more)) ?? Buffer.alloc(0)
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
  #send(method: string, path: string, body?: Buffer): Promise<Buffer | null> {
    return persistently(async () => {
      const [status, bytes] = await this.#exchange(method, path, body).catch(
        ({ message }: Error) => {
          throw new CommandError(
            'unreachable',
            `${this.#url.origin} cannot be reached: ${message}`,
            'Check the address of the target',
          )
        },
      )
      if (status < 300) return bytes
      const [code = '', message = ''] = ['Code', 'Message'].map(
        (name) => new RegExp(`<${name}>([^<]{0,300})`).exec(`${bytes}`)?.[1],
      )
      if (code === 'NoSuchKey' && method !== 'PUT') return null
      const what = `${this.#url} has answered ${status} ${code}: ${message}`
      if (status === 507 || /quota|StorageFull/i.test(code + message))
        throw new CommandError(
          'disk-full',
          `the target is full: ${what}`,
          'Earlier backups are unharmed',
        )
      throw new CommandError(
        status >= 500 || status === 429 ? 'unreachable' : 'io',
        what,
        'Check the bucket, and AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION',
      )
    })
  }

  async #exchange(
    method: string,
    path: string,
    body?: Buffer,
  ): Promise<[status: number, body: Buffer]> {
    const { host, origin, protocol } = this.#url
    const content = body && { body, headers: { 'Content-Type': 'application/octet-stream' } }
    const signed = aws4.sign(
      { host, method, path, service: 's3', region: this.#access.region, ...content },
      { ...this.#access, sessionToken: this.#access.sessionToken ?? '' },
    )
    const answer = await new Promise<IncomingMessage>((resolve, reject) => {
      const options = { method, path: signed.path, headers: signed.headers, timeout: SILENT_MS_MAX }
      const request = (protocol === 'https:' ? httpsRequest : httpRequest)(origin, options, resolve)
      request
        .on('error', reject)
        .on('timeout', () => request.destroy(new Error('it does not answer')))
        .end(body)
    })
    return [answer.statusCode ?? 500, await buffer(answer)]
  }
}
