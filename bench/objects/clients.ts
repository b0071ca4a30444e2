/**
 * The load generator for S3: unsigned payloads on kept-alive connections. Small requests use raw
 * sockets, because node:http would cost as much as a server.
 */
import { randomBytes } from 'node:crypto'
import { connect } from 'node:net'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { crc32 } from 'node:zlib'
import aws4 from 'aws4'
import { beginRaw, type Credentials } from '../../test/support/process/s3-cluster.ts'

export interface Target {
  readonly endpoints: readonly string[]
  readonly credentials: Credentials
}

/** Resolves with the body of the answer, and rejects unless its status is 200. */
export type Send = (method: string, path: string, body?: Buffer) => Promise<Buffer>

const UNSIGNED = { 'x-amz-content-sha256': 'UNSIGNED-PAYLOAD' }
const MB = 1_000_000

function open(endpoint: string, credentials: Credentials): { send: Send; close(): void } {
  const { host, hostname, port } = new URL(endpoint)
  const socket = connect({ host: hostname, port: Number(port), noDelay: true })
  let received: Buffer = Buffer.alloc(0)
  let settle = (_: Buffer | Error): void => {}
  socket
    .on('error', (error) => settle(error))
    .on('close', () => settle(new Error(`${host} has closed the connection`)))
  socket.on('data', (piece: Buffer) => {
    received = received.length === 0 ? piece : Buffer.concat([received, piece])
    const start = received.indexOf('\r\n\r\n') + 4
    const head = received.toString('latin1', 0, start)
    if (
      start < 4 ||
      received.length < start + Number(/^content-length: (\d+)/im.exec(head)?.[1] ?? 0)
    )
      return
    settle(head.startsWith('HTTP/1.1 200') ? received.subarray(start) : new Error(`${received}`))
    received = Buffer.alloc(0)
  })
  const send: Send = (method, path, body = Buffer.alloc(0)) =>
    new Promise((resolve, reject) => {
      settle = (answer) => (answer instanceof Error ? reject(answer) : resolve(answer))
      const { headers } = aws4.sign(
        { host, method, path, service: 's3', region: 'us-east-1', headers: { ...UNSIGNED } },
        credentials,
      )
      const lines = Object.entries({ ...headers, 'content-length': body.length }).map(
        (pair) => `${pair.join(': ')}\r\n`,
      )
      socket.write(
        Buffer.concat([Buffer.from(`${method} ${path} HTTP/1.1\r\n${lines.join('')}\r\n`), body]),
      )
    })
  return { send, close: () => void socket.destroy() }
}

/**
 * Repeats `step` on connections to all nodes, for a time or a count. Returns the steps per second.
 */
export async function rateOf(
  { endpoints, credentials }: Target,
  { callers = 32, seconds = Number.POSITIVE_INFINITY, count = Number.POSITIVE_INFINITY },
  step: (send: Send, number: number) => Promise<unknown>,
): Promise<number> {
  const startMs = performance.now()
  let begun = 0
  const loop = async (_: unknown, caller: number): Promise<void> => {
    const { send, close } = open(endpoints[caller % endpoints.length] as string, credentials)
    while (begun < count && performance.now() - startMs < 1000 * seconds) await step(send, begun++)
    close()
  }
  await Promise.all(Array.from({ length: callers }, loop))
  return (1000 * begun) / (performance.now() - startMs)
}

/**
 * Uploads incompressible data in one PUT to the first node, and reads it through the last. Returns
 * both rates in MB/s.
 */
export async function roundTrip(
  { endpoints, credentials }: Target,
  path: string,
  megabytes: number,
  between = async (): Promise<unknown> => null,
): Promise<{ up: number; down: number }> {
  // Each piece begins at a random offset, so that a store which shares equal blocks finds none.
  const noise = randomBytes(16 * MB)
  const pieces = Array.from({ length: megabytes }, () =>
    noise.subarray(Math.floor(Math.random() * 15 * MB)).subarray(0, MB),
  )
  let startMs = performance.now()
  const upload = beginRaw(endpoints[0], credentials, {
    method: 'PUT',
    path,
    headers: { ...UNSIGNED, 'content-length': megabytes * MB },
  })
  const [answer] = await Promise.all([
    upload.response,
    pipeline(Readable.from(pieces), upload.request),
  ])
  if (answer.resume().statusCode !== 200)
    throw new Error(`the upload got the status ${answer.statusCode}`)
  const up = (1000 * megabytes) / (performance.now() - startMs)
  await between()
  startMs = performance.now()
  const download = beginRaw(endpoints.at(-1), credentials, { path })
  download.request.end()
  let crc = 0
  for await (const piece of await download.response) crc = crc32(piece, crc)
  const down = (1000 * megabytes) / (performance.now() - startMs)
  if (crc !== pieces.reduce((sum, piece) => crc32(piece, sum), 0))
    throw new Error('the download differs from the upload')
  return { up, down }
}
