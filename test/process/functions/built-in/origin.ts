/** The server to which functions pass requests on. */
import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { buffer } from 'node:stream/consumers'
import { brotliCompressSync, gzipSync } from 'node:zlib'
import { WebSocketServer } from 'ws'

const TEXT = 'from the origin'
const SEEN = ['host', 'cookie', 'content-type', 'transfer-encoding', 'x-name', 'x-new']

export async function startOrigin(): Promise<{ url: string; close: () => void }> {
  const server = createServer((request, response) => void answer(request, response).catch(() => {}))
  const sockets = new WebSocketServer({ server, path: '/socket' })
  sockets.on('connection', (socket) =>
    socket.on('message', (data) => socket.send(`origin ${data}`)),
  )
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const close = (): void => {
    for (const socket of sockets.clients) socket.terminate()
    server.close().closeAllConnections()
  }
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, close }
}

async function answer(request: IncomingMessage, response: ServerResponse): Promise<unknown> {
  const { method, headers, url } = request
  const body = await buffer(request)
  const send = (status: number, more: object, content: string | Buffer = TEXT): unknown =>
    response
      .writeHead(status, { ...more, 'content-length': Buffer.byteLength(content) })
      .end(Buffer.from(content))
  const gzip = { 'content-encoding': 'gzip' }
  if (url === '/plain') return send(200, { 'content-type': 'text/x', 'set-cookie': ['a=1', 'b=2'] })
  if (url === '/gzip') return send(200, gzip, gzipSync(TEXT))
  if (url === '/archive') return send(200, gzip, gzipSync(gzipSync(TEXT)))
  if (url === '/br') return send(200, { 'content-encoding': 'br' }, brotliCompressSync(TEXT))
  if (url === '/negotiated') {
    return headers['accept-encoding']?.includes('gzip')
      ? send(200, gzip, gzipSync(TEXT))
      : send(200, {})
  }
  if (url === '/302') return send(302, { location: '/plain', 'set-cookie': 'session=1' })
  if (url === '/307') return send(307, { location: '/echo' })
  if (url === '/401') return send(401, { 'www-authenticate': 'Basic' })
  if (url === '/304') return response.writeHead(304, { etag: '"a"' }).end()
  if (url === '/cookie') return send(200, { 'set-cookie': `a=${'x'.repeat(20_000)}` })
  if (url === '/never') return
  const seen = SEEN.map((name) => `${headers[name]}`.replace(/boundary=.*/, 'boundary'))
  const hasRightLength = headers['content-length'] === `${body.length}`
  const content = `${seen}`.includes('boundary') ? body.includes('name="a"') : body.length
  return send(200, {}, JSON.stringify({ method, seen, content, hasRightLength }))
}
