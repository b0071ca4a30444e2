/** A small server for each runtime. All have the chat that control.ts expects. */

/** The bundler of the tests would replace this text. */
export const OWN_URL = ['import', 'meta', 'url'].join('.')

export const NODE = {
  'package.json': { scripts: { start: 'NODE_ENV=production node -r ./lib/other.js bin/www' } },
  'bin/www': `#!/usr/bin/env node
const start = require('../lib/app')
require('../lib/other')
if (require.main === module) setTimeout(start, 20)`,
  'lib/other.js': 'if (require.main === module || !module.parent) process.exit(1)',
  'lib/app.js': `const fs = require('fs'), { join } = require('node:path'), zlib = require('zlib')
const key = require('crypto').randomBytes(4)
count = 0
let tick = () => {}
setInterval(() => tick(), 20)
const server = require('http').createServer({ keepAliveTimeout: 9000 }, async (req, res) => {
  const [, route, name] = req.url.split('/').map(decodeURIComponent)
  if (route === 'events') return req.on('close', () => (count = NaN)), res.flushHeaders()
  req.setTimeout(9000), res.setTimeout(9000)
  let body = ''
  for await (const piece of req) body += piece
  if (route === 'count') return res.end(String(++count))
  if (route === 'tick') return (tick = () => { tick = () => {}; res.end('key of ' + key.length) })
  if (route === 'file') return fs.readFile(join(__dirname, '../public', name), (error, bytes) => res.end(error?.code ?? bytes))
  if (route === 'time') return res.end(String(fs.statSync('public/a.txt').mtimeMs))
  if (route === 'list') return res.end(fs.readdirSync('.', { recursive: true }).sort().join())
  if (route === 'gzip') return res.setHeader('content-encoding', 'gzip').end(zlib.gzipSync('packed'))
  if (route === 'away') return res.writeHead(302, { location: '/count', 'set-cookie': ['a=1', 'b=2'] }).end()
  if (route === 'exit') process.exit(1)
  res.end(JSON.stringify([req.method, req.url, body, req.headers['user-agent'], req.connection.remoteAddress]))
})
const sockets = new (require('ws').WebSocketServer)({ server })
sockets.on('connection', (ws) => {
  const tell = (data, binary) => sockets.clients.forEach((one) => one !== ws && one.send(data, { binary }))
  ws.on('message', (data, binary) => data == 'quit' ? ws.close(4002, 'bye') : tell(data, binary))
  ws.on('close', (code, reason) => tell(code + ' ' + reason, false))
  ws.on('pong', () => ws.send('hello')).ping()
})
module.exports = () => server.listen(process.env.PORT, '127.0.0.1')`,
  'public/a.txt': 'one',
  'public/ü #1%.txt': 'odd',
  'public/server.txt': `-----BEGIN PRIVATE KEY-----\n${'A'.repeat(64)}\n-----END PRIVATE KEY-----\n`,
  '.env': 'PASSWORD=secret',
}

export const DENO = {
  'deno.jsonc': { tasks: { start: 'deno run -A web.ts' }, imports: { '@/': './lib/' } },
  'page.txt': 'a page',
  'lib/chat.ts': `const all = new Set<WebSocket>()
if (import.meta.main) Deno.exit(1)
export function chat(request: Request): Response {
  const { socket, response } = Deno.upgradeWebSocket(request, { protocol: 'chat' })
  const tell = (data: string) => all.forEach((one) => one !== socket && one.send(data))
  socket.onopen = () => { all.add(socket); socket.send('hello') }
  socket.onmessage = ({ data }) => data === 'quit' ? socket.close(4002, 'bye') : tell(data)
  socket.addEventListener('close', ({ code, reason }) => { all.delete(socket); tell(code + ' ' + reason) })
  return response
}`,
  'web.ts': `import { chat } from '@/chat.ts'
const page = await Deno.readTextFile(new URL('page.txt', ${OWN_URL}))
const id = crypto.randomUUID()
const onError = (error) => new Response(error.name, { status: error instanceof Deno.errors.NotFound ? 404 : 500 })
if (import.meta.main) await Deno.serve({ hostname: '127.0.0.1', port: Number(Deno.env.get('PORT')), onError }, async (request, info) => {
  const { pathname } = new URL(request.url)
  if (pathname === '/chat') return chat(request)
  if (pathname.endsWith('.txt')) return new Response((await Deno.open('.' + pathname)).readable)
  return Response.json([page, id.length, info.remoteAddr.hostname, await request.text(), Deno.env.has('NONE')])
}).finished`,
}

const BUN_OPTIONS = `{
  hostname: '127.0.0.1',
  port: Bun.env.PORT,
  routes: {
    '/api/*': Response.json('none', { status: 404, headers: { 'x-own': 'a' } }),
    '/api/:kind/:id': (request) => Response.json([request.params.kind, request.params.id]),
    '/api/users/me': () => new Response('me'),
    '/api/notes': { GET: () => new Response('notes'), POST: async (request) => new Response(await request.text()) },
    '/api/off': false,
    '/away': Response.redirect('/api/notes'),
    '/count': () => new Response(String(++count)),
    '/file/:name': (request) => new Response(Bun.file(import.meta.dir + '/' + request.params.name)),
    '/page': page,
  },
  fetch(request, server) {
    if (server.upgrade(request, { data: { greeting: 'hello' } })) return void (publish = server.publish.bind(server))
    return new Response('to ' + server.requestIP(request).address)
  },
  error: (error) => new Response(error.code, { status: 418 }),
  websocket: {
    open(ws) { ws.subscribe('all'); ws.send(ws.data.greeting) },
    message(ws, data) { data === 'quit' ? ws.close(4002, 'bye') : ws.publish('all', data) },
    close(ws, code, reason) { publish('all', code + ' ' + reason) },
  },
}`
const BUN_HEAD = "import page from './page.html'\nlet count = 0, publish, name = 'a.txt'"

export const BUN = {
  'package.json': { module: 'web.ts' },
  'web.ts': `${BUN_HEAD}\nBun.serve(${BUN_OPTIONS})`,
  'exported.ts': `${BUN_HEAD}\nexport default ${BUN_OPTIONS}`,
  'page.html': '<script type="module" src="./front.ts"></script>',
  'front.ts': "const text: string = 'in the browser'; alert(text)",
  'a.txt': 'one',
}
