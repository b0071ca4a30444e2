/**
 * The S3 requests of the soak. Each is recorded in a history whose values are ETags, and each body
 * that is read is compared with its upload.
 */
import { strict as assert } from 'node:assert'
import { hash } from 'node:crypto'
import { CHUNK_BYTES, INLINE_BYTES_MAX } from '../../../node/state/catalog/records.ts'
import type { Operation } from '../../sim/history.ts'
import { type Credentials, type RawRequest, raw } from '../../support/process/s3-cluster.ts'

export const BUCKET = 'soak'

/** What is kept of uploaded data. */
export interface Version {
  readonly etag: string
  readonly size: number
  readonly digest: string
  /** The digests of the files that its chunks must be. */
  readonly chunks: readonly string[]
}

/**
 * Where a request goes. With `expected` a write is conditional: on that ETag, or with null on the
 * absence of the key.
 */
export interface Target {
  readonly endpoint: string
  readonly key: string
  readonly expected?: string | null
}

type Answer = Awaited<ReturnType<typeof raw>>

export const digestOf = (bytes: Uint8Array): string => hash('sha256', bytes)
const nowUs = (): number => Math.floor(performance.now() * 1000)

export class SoakBucket {
  readonly history: Operation[] = []
  /** All that was ever sent, by its ETag. */
  readonly versions = new Map<string, Version>()
  /** How often each kind of request has had each outcome. */
  readonly counts = new Map<string, number>()
  readonly #credentials: Credentials

  constructor(credentials: Credentials) {
    this.#credentials = credentials
  }

  /**
   * Returns null if the connection failed, or if the cluster could not serve the request. Any other
   * error must be among `allowed`.
   */
  async send(
    kind: string,
    endpoint: string,
    request: RawRequest,
    allowed: readonly string[] = [],
  ): Promise<Answer | null> {
    const path = `/${BUCKET}${request.path}`
    const answer = await raw(endpoint, this.#credentials, { ...request, path }).catch(
      (error: NodeJS.ErrnoException) => {
        if (!/^(ECONNREFUSED|ECONNRESET|EPIPE)$/.test(`${error.code}`)) throw error
        return null
      },
    )
    const label = `${kind} ${answer?.status ?? 'lost'}`
    this.counts.set(label, 1 + (this.counts.get(label) ?? 0))
    if (answer === null || answer.status === 503) return null
    if (answer.status >= 300 && !['InsufficientStorage', ...allowed].includes(`${answer.code}`))
      assert.fail(`${kind} of ${endpoint}${path}: ${answer.status} ${answer.body}`)
    return answer
  }

  /** Returns the version, null for an absent key, or undefined without an answer. */
  async get({ endpoint, key }: Target): Promise<Version | null | undefined> {
    const callUs = nowUs()
    const answer = await this.send('get', endpoint, { path: `/${key}` }, ['NoSuchKey'])
    if (answer === null || answer.status === 507) return undefined
    const output = answer.status === 404 ? null : `${answer.headers.etag}`
    this.#record({ op: 'get', key, callUs, output })
    if (output === null) return null
    const version = this.versions.get(output)
    assert.equal(digestOf(answer.body), version?.digest, `${endpoint} has served a wrong ${key}`)
    return version
  }

  /** This and the other writes return whether they were acknowledged. */
  put(target: Target, body: Buffer): Promise<boolean> {
    const isInline = body.length <= INLINE_BYTES_MAX
    const version = this.#describe(`"${hash('md5', body)}"`, [body], isInline)
    const request = { method: 'PUT', path: `/${target.key}`, body }
    return this.#write(isInline ? 'inline put' : 'chunked put', target, version, request)
  }

  /** Each part goes through the node that `endpointOf` picks. An upload that fails stays open. */
  async putParts(
    target: Target,
    parts: readonly Buffer[],
    endpointOf: () => string,
  ): Promise<boolean> {
    const begin = { method: 'POST', path: `/${target.key}?uploads` }
    const begun = await this.send('create upload', target.endpoint, begin)
    if (begun?.status !== 200) return false
    const path = `/${target.key}?uploadId=${/<UploadId>(.*?)</.exec(`${begun.body}`)?.[1]}`
    let list = ''
    for (const [at, body] of parts.entries()) {
      const request = { method: 'PUT', path: `${path}&partNumber=${at + 1}`, body }
      const sent = await this.send('part', endpointOf(), request)
      if (sent?.status !== 200) return false
      list += `<Part><PartNumber>${at + 1}</PartNumber><ETag>${sent.headers.etag}</ETag></Part>`
    }
    const hashes = Buffer.concat(parts.map((part) => hash('md5', part, 'buffer')))
    const version = this.#describe(`"${hash('md5', hashes)}-${parts.length}"`, parts, false)
    const body = `<CompleteMultipartUpload>${list}</CompleteMultipartUpload>`
    return this.#write('complete upload', target, version, { method: 'POST', path, body })
  }

  /** The source must never have had another version. It may have been deleted. */
  copy(target: Target, source: string, version: Version): Promise<boolean> {
    const headers = { 'x-amz-copy-source': `/${BUCKET}/${source}` }
    return this.#write('copy', target, version, { method: 'PUT', path: `/${target.key}`, headers })
  }

  async delete({ endpoint, key }: Target): Promise<boolean> {
    const callUs = nowUs()
    const answer = await this.send('delete', endpoint, { method: 'DELETE', path: `/${key}` })
    if (answer?.status !== 507)
      this.#record({ op: 'delete', key, callUs, status: answer === null ? 'unknown' : 'ok' })
    return answer?.status === 204
  }

  async #write(
    kind: string,
    { endpoint, key, expected }: Target,
    { etag }: Version,
    request: RawRequest,
  ): Promise<boolean> {
    const isConditional = expected !== undefined
    const headers = { ...request.headers }
    if (expected === null) headers['if-none-match'] = '*'
    else if (isConditional) headers['if-match'] = expected
    const allowed = [
      ...(isConditional ? ['PreconditionFailed'] : []),
      ...(expected || kind === 'copy' ? ['NoSuchKey'] : []),
    ]
    const callUs = nowUs()
    const label = isConditional ? `conditional ${kind}` : kind
    const answer = await this.send(label, endpoint, { ...request, headers }, allowed)
    // These errors say nothing about the key: a copy's 404 may be about its source.
    if (answer?.status === 507 || (answer?.status === 404 && kind === 'copy')) return false
    const status = answer === null ? 'unknown' : answer.status === 200 ? 'ok' : 'fail'
    const op = isConditional ? 'cas' : 'put'
    this.#record({ op, key, callUs, status, value: etag, expected: expected ?? null })
    return status === 'ok'
  }

  #record(given: Pick<Operation, 'op' | 'key' | 'callUs'> & Partial<Operation>): void {
    const returnUs = given.status === 'unknown' ? null : nowUs()
    const nothing = { value: null, expected: null, output: null }
    this.history.push({ client: 0, status: 'ok', returnUs, ...nothing, ...given })
  }

  #describe(etag: string, blobs: readonly Buffer[], isInline: boolean): Version {
    const chunks = blobs.flatMap((blob) =>
      Array.from({ length: isInline ? 0 : Math.ceil(blob.length / CHUNK_BYTES) }, (_, at) =>
        digestOf(blob.subarray(at * CHUNK_BYTES, (at + 1) * CHUNK_BYTES)),
      ),
    )
    const body = Buffer.concat(blobs)
    const version = { etag, size: body.length, digest: digestOf(body), chunks }
    this.versions.set(etag, version)
    return version
  }
}
