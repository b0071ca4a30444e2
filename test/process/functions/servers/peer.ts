/** A server on loopback that deployed programs call, by HTTP, TCP or WebSocket. */
import { createServer } from 'node:http'
import { text } from 'node:stream/consumers'
import { gzipSync } from 'node:zlib'
import { WebSocketServer } from 'ws'
import { listenOnLoopback } from '../../../../base/streams.ts'

export function startPeer(): Promise<number> {
  let early = Promise.resolve('')
  const server = createServer(async (request, response) => {
    const packed = { 'content-type': 'text/plain', 'content-encoding': 'gzip' }
    if (request.url === '/gzip')
      return void response.writeHead(200, packed).end(gzipSync('a'.repeat(400)))
    if (request.url === '/silent') return
    if (request.url === '/hang-up') return void response.destroy()
    if (request.url === '/begun') return void response.write('a')
    if (request.url === '/cut') return void response.write('a', () => request.socket.end())
    if (request.url === '/echo') return void request.pipe(response)
    // A POST is answered before its body has arrived, and a GET returns that body.
    if (request.url === '/early') {
      if (request.method === 'GET') return void response.end(await early)
      early = text(request).catch(String)
      return void response.end()
    }
    const body = await text(request).catch(String)
    response.setHeader('set-cookie', ['a=1', 'b=2']).end(`${request.method} ${request.url} ${body}`)
  })
  new WebSocketServer({ server, path: '/' }).on('connection', (socket) => {
    socket.on('error', () => {}).on('message', (message) => socket.send(message))
    socket.send('hello')
  })
  return listenOnLoopback(server.unref())
}
