/** An S3 server in memory with one bucket, whose answers a test can replace by failures. */
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { buffer } from 'node:stream/consumers'

const PAGE_KEYS = 20

/** The methods that damage one object. */
export const S3_DAMAGES = ['damage', 'makeUnreadable'] as const

export class MockS3 {
  readonly #unreadable = new WeakSet<Buffer>()
  readonly objects = new Map<string, Buffer>()
  url = ''
  isVersioned = false
  /** Whether the bucket is in the host name, so that the whole path is the key. */
  isHosted = false
  /** As with Object Lock. */
  requiresMd5 = false
  /** Returns a status and a code, such as `403 AccessDenied`, or `reset`, or nothing to go on. */
  fault: (method: string, key: string) => unknown = () => null

  static async start(): Promise<MockS3> {
    const mock = new MockS3()
    const server = createServer(async (request, answer) => {
      const url = new URL(`${request.url}`, mock.url)
      const { method = '', headers } = request
      const { objects } = mock
      const key = decodeURIComponent(
        url.pathname
          .split('/')
          .slice(mock.isHosted ? 1 : 2)
          .join('/'),
      )
      const body = await buffer(request).catch(() => null)
      const fault = await mock.fault(method, key)
      const fail = (text: string) =>
        answer
          .writeHead(Number.parseInt(text, 10))
          .end(`<Error><Code>${text.slice(4)}</Code></Error>`)
      if (body === null || fault === 'reset') return request.socket.destroy()
      if (typeof fault === 'string') return fail(fault)
      // Garage checks the signature against the path as it was sent, and the signer escapes these.
      if (/[!'()*+]/.test(url.pathname)) return fail('403 AccessDenied')
      if (key === '') return answer.end(mock.#listing(url.searchParams))
      if (method === 'GET' && mock.#unreadable.has(objects.get(key) as Buffer))
        return fail('403 InvalidObjectState')
      if (method === 'GET')
        return objects.has(key) ? answer.end(objects.get(key)) : fail('404 NoSuchKey')
      if (method === 'DELETE') {
        objects.delete(key)
        return answer
          .writeHead(204, mock.isVersioned ? { 'x-amz-delete-marker': 'true' } : {})
          .end()
      }
      if (
        mock.requiresMd5 &&
        headers['content-md5'] !== createHash('md5').update(body).digest('base64')
      )
        return fail('400 InvalidRequest')
      objects.set(key, body)
      return answer.end()
    })
    server.on('connection', (socket) => socket.unref())
    await once(server.unref().listen(0, '127.0.0.1'), 'listening')
    mock.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/vault`
    return mock
  }

  keys(prefix: string): string[] {
    return [...this.objects.keys()].filter((key) => key.startsWith(prefix)).sort()
  }

  /** Changes one bit, and keeps the size. */
  damage(key = ''): void {
    const bytes = this.objects.get(key) as Buffer
    bytes.writeUInt8(bytes.readUInt8(20) ^ 1, 20)
  }

  /** Each read of the object fails, until it is written anew. */
  makeUnreadable(key = ''): void {
    this.#unreadable.add(this.objects.get(key) as Buffer)
  }

  #listing(query: URLSearchParams): string {
    const keys = this.keys(`${query.get('prefix')}`).filter(
      (key) => key > (query.get('continuation-token') ?? ''),
    )
    const rows = keys
      .slice(0, PAGE_KEYS)
      .map(
        (key) =>
          `<Contents><Key>${key}</Key><Size>${this.objects.get(key)?.length}</Size></Contents>`,
      )
    const more = `<IsTruncated>true</IsTruncated><NextContinuationToken>${keys[PAGE_KEYS - 1]}</NextContinuationToken>`
    return `<ListBucketResult>${rows.join('')}${keys.length > PAGE_KEYS ? more : ''}</ListBucketResult>`
  }
}
