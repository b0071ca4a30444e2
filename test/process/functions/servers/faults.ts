/** Programs in which each line of a table throws an error that nothing catches. */

const SOCKET = "net.connect(PEER_PORT, '127.0.0.1')"
const ASKED = `${SOCKET}.on('connect', function () { this.write('GET / HTTP/1.0\\r\\n\\r\\n') })`
const ANYWHERE = {
  promise: 'Promise.resolve().then(FAIL)',
  timeout: 'setTimeout(FAIL)',
  microtask: 'queueMicrotask(FAIL)',
  abort: "AbortSignal.timeout(1).addEventListener('abort', FAIL)",
}

/** `FAIL` stands for a function that throws. A name with `ws` is asked for by a WebSocket. */
export const FAULTS = {
  Node: {
    ...ANYWHERE,
    handler: 'FAIL()',
    'async-handler': 'return Promise.resolve().then(FAIL)',
    'after-head': "res.write('a'); return new Promise((done) => setTimeout(done, 5)).then(FAIL)",
    'after-end': 'res.end(); return Promise.resolve().then(FAIL)',
    interval: 'const timer = setInterval(() => FAIL(clearInterval(timer)))',
    timers: "require('timers').setTimeout(FAIL)",
    printed: "try { FAIL() } catch ({ stack }) { process.stderr.write(stack + '\\n') }",
    immediate: 'setImmediate(FAIL)',
    tick: 'process.nextTick(FAIL)',
    file: "require('fs').readFile(__filename, FAIL)",
    zlib: "require('zlib').gzip('a', FAIL)",
    crypto: "require('crypto').pbkdf2('a', 'b', 1, 1, 'sha1', FAIL)",
    stream: "require('stream').Readable.from([1]).map(FAIL).resume()",
    'body-data': "return void req.on('data', FAIL).on('close', () => res.end())",
    'body-end': "return void req.resume().on('end', () => FAIL(res.end()))",
    finish: "res.on('finish', FAIL)",
    connect: `${SOCKET}.on('error', () => {}).on('connect', FAIL).end()`,
    data: `${ASKED}.on('error', () => {}).once('data', FAIL)`,
    response: "http.get('http://127.0.0.1:' + PEER_PORT, FAIL).on('error', () => {})",
    'ws-open': 'FAIL()',
    'ws-message': "socket.on('message', FAIL)",
    'ws-async': "socket.on('message', async () => FAIL())",
    'ws-close': "socket.on('close', FAIL)",
  },
  Deno: {
    promise: ANYWHERE.promise,
    timeout: ANYWHERE.timeout,
    'late-answer':
      'return new Response(new ReadableStream({ pull: () => new Promise((done) => setTimeout(done, 20)).then(FAIL) }))',
    answer: 'return new Response(new ReadableStream({ pull: FAIL }))',
    'ws-open': 'socket.onopen = FAIL',
    'ws-message': 'socket.onmessage = FAIL',
    'ws-async': "socket.addEventListener('message', async () => FAIL())",
    'ws-close': 'socket.onclose = FAIL',
  },
  Bun: {
    'ws-open': 'FAIL()',
    'ws-message': 'socket.data.message = FAIL',
    'ws-async': 'socket.data.message = async () => FAIL()',
    'ws-close': 'socket.data.close = FAIL',
  },
  Worker: {
    ...ANYWHERE,
    handler: 'FAIL()',
    task: 'res.waitUntil(Promise.resolve().then(FAIL))',
    'ws-message': "socket.addEventListener('message', FAIL)",
    'ws-async': "socket.addEventListener('message', async () => FAIL())",
  },
}

const SERVERS = {
  Node: `const http = require('http'), net = require('net')
const server = http.createServer((req, res) => run(req, res)).listen(8080)
new (require('ws').WebSocketServer)({ server }).on('connection', (socket, req) => run(req, null, socket))`,
  Deno: `Deno.serve((req) => {
  if (!req.headers.has('upgrade')) return run(req)
  const { socket, response } = Deno.upgradeWebSocket(req)
  return run(req, null, socket), response
})`,
  Bun: `Bun.serve({
  fetch: (req, server) => (server.upgrade(req, { data: { req } }) ? undefined : run(req)),
  websocket: { open: (ws) => run(ws.data.req, null, ws), message: (ws) => ws.data.message?.(), close: (ws) => ws.data.close?.() },
})`,
  Worker: `export default { async fetch(req, _, ctx) {
  ctx.waitUntil(scheduler.wait(200))
  if (!req.headers.has('upgrade')) return run(req, ctx)
  const [webSocket, socket] = Object.values(new WebSocketPair())
  return socket.accept(), run(req, ctx, socket), new Response(null, { status: 101, webSocket })
} }`,
}

/** The faults begin in line 2. After `/listen`, `/heard` lists what the process's events got. */
export function faultyProgram(runtime: keyof typeof FAULTS, peerPort: number): string {
  const lines = Object.entries(FAULTS[runtime]).map(([name, code]) => {
    const fail = `(() => { throw new Error('<${runtime} ${name}>') })`
    return `'${name}'(req, res, socket) { ${code.replace('FAIL', fail)}; return answer(res, '') },`
  })
  return `const PEER_PORT = ${peerPort}, heard = [], routes = {
${lines.join('\n')}
listen(_, res) {
  for (const name of ['uncaughtException', 'unhandledRejection']) process.on(name, (error) => heard.push(name + ' ' + error.message))
  return answer(res, '')
},
heard: (_, res) => answer(res, JSON.stringify(heard)),
exit: (_, res) => (setTimeout(() => process.exit(1)), answer(res, '')),
}
const answer = (res, text) => (res?.end ? res.end(text) : new Response(text))
const run = (req, ...more) => routes[req.url.split('/').pop()](req, ...more)
${SERVERS[runtime]}`
}
