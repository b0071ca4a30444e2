/**
 * Calls to the modules in test/fixtures/workers. Each gives a value, which must be the same on
 * workerd and on the product.
 */
import { once } from 'node:events'
import { type Call, type Caller, headOf } from './caller.ts'

export type Case = (caller: Caller) => Promise<unknown>
type Cases = Readonly<Record<string, Case>>

export const UPLOAD = Buffer.alloc(5_000_000, 'x')
/** As node:http takes and gives the bytes of a header. */
const NAME = Buffer.from('日本 é 🙂').toString('latin1')
const JSON_TYPE = { 'content-type': 'application/json' }
const FORM: Call = {
  headers: { 'content-type': 'application/x-www-form-urlencoded' },
  body: 'a=1&b=%C3%A9+x',
}
const MULTIPART: Call = {
  headers: { 'content-type': 'multipart/form-data; boundary=B' },
  body: [
    '--B\r\nContent-Disposition: form-data; name="a"\r\n\r\n1\r\n',
    '--B\r\nContent-Disposition: form-data; name="f"; filename="é.txt"\r\nContent-Type: text/x\r\n\r\nabc\r\n--B--\r\n',
  ],
}

function ask(route: string, ...calls: Call[]): Case {
  return async (caller) => {
    const answers = []
    for (const call of calls.length === 0 ? [{}] : calls)
      answers.push(await caller.ask(route, call))
    return answers
  }
}

/** The body of an error is the runtime's own text. */
function fails(route: string): Case {
  return async (caller) => {
    const { status, body } = await caller.ask(route)
    return { code: Number.parseInt(status, 10), leaks: body.includes('secret') }
  }
}

/** The caller sends only the start of its upload. */
function refused(route: string): Case {
  return async (caller) => {
    const headers = { 'content-length': `${UPLOAD.length}` }
    return (await caller.ask(route, { headers, body: 'the start' })).status
  }
}

export const WIRE: Cases = {
  'text has a type and a length': ask('text'),
  'bytes have no type': ask('bytes'),
  'a Blob has its type': ask('blob'),
  'JSON, with a status text': ask('json'),
  'a status text beyond Latin-1': ask('created'),
  'no body': ask('empty', ...[200, 204, 304, 404].map((status) => ({ query: `status=${status}` }))),
  'a redirect': ask('redirect'),
  'a wrong Content-Length is corrected': ask('wrongLength'),
  'HEAD has the length': ask('text', { method: 'HEAD' }),
  'HEAD has the length that the function gives': ask('headLength', { method: 'HEAD' }),
  'several cookies': ask('cookies'),
  'headers beyond Latin-1': ask(
    'unicode',
    ...['text', 'none', 'stream'].map((body) => ({
      query: `body=${body}`,
      headers: { 'x-name': NAME },
    })),
  ),
  'a cookie of 20 kB comes in': ask('header', {
    query: 'name=cookie',
    headers: { cookie: `a=${'x'.repeat(20_000)}` },
  }),
  'a cookie of 20 kB goes out': ask('bigHeader'),
  'a repeated header': ask('header', { query: 'name=a', headers: { a: ['1', '2'] } }),
  'methods and URLs': ask(
    'url',
    { method: 'DELETE', path: 'a%20b//c', query: 'x=%C3%A9&y=[1]' },
    { method: 'PROPFIND', path: 'a.b/' },
  ),
  async 'the connection is kept'(caller) {
    await caller.ask('text')
    const second = caller.start('text')
    await once(second, 'response')
    return second.reusedSocket
  },
  async 'HTTP/1.0'(caller) {
    const answer = await caller.raw('text', 'GET PATH HTTP/1.0')
    return [/content-length: 6/i.test(answer), answer.split('\r\n\r\n')[1]]
  },
  'an upgrade to h2c is ignored': ask('count', {
    headers: { connection: 'Upgrade', upgrade: 'h2c' },
    body: 'abc',
  }),

  'an upload': ask('count', { body: UPLOAD }, { body: ['a', 'bc'] }, { body: '' }),
  'an upload after Expect': ask('count', { headers: { expect: '100-continue' }, body: ['abc'] }),
  'an upload as the response': ask('echo', { body: 'abc' }, { body: ['a', 'bc'] }),
  'an upload and its clone': ask('twice', { headers: JSON_TYPE, body: '{"a":"é"}' }),
  forms: ask('form', FORM, MULTIPART),
  '401 before an upload is read': refused('refuse'),
  '413 after a part of an upload': refused('refuseLater'),
  '413 after an upload is cancelled': refused('refuseCancelled'),

  'a stream': ask('stream'),
  'a stream of fixed length': ask('fixed'),
  'a stream that fails is cut off': (caller) => caller.ask('broken').catch(({ code }) => code),
  'the headers of a stream come at once': async (caller) => headOf(await caller.open('quiet')),
  'HEAD of an endless stream': async (caller) =>
    (await caller.ask('quiet', { method: 'HEAD' })).status,
  'an event comes at once': async (caller) => `${await once(await caller.open('events'), 'data')}`,
  async 'a caller that leaves aborts request.signal'(caller) {
    const request = caller.start('signal')
    await caller.notes(1)
    request.socket?.resetAndDestroy()
    return caller.notes(2)
  },
  waitUntil: async (caller) => [await caller.ask('later'), await caller.notes(2)],
  'waitUntil reads the body': async (caller) => [
    await caller.ask('laterBody', { body: 'abc' }),
    await caller.notes(1),
  ],
  'a throw': fails('throws'),
  'a rejection': fails('rejects'),
  'no Response': fails('noResponse'),
  async 'stray errors harm no other request'(caller) {
    const other = caller.ask('waitFor')
    await caller.notes(1)
    const stray = await caller.ask('stray')
    await caller.ask('release')
    return [stray, await other]
  },
  'Content-Encoding compresses': ask('encode', { query: 'as=gzip' }, { query: 'as=br' }),
  'encodeBody: manual': ask('encoded'),

  'a response is passed on': ask('pass', { query: 'to=plain' }, { query: 'to=304' }),
  'a cookie of 20 kB is passed on': ask('pass', { query: 'to=cookie' }),
  'HEAD is passed on': ask('pass', { method: 'HEAD', query: 'to=plain' }),
  'gzip and brotli are passed on': ask('get', { query: 'to=gzip' }, { query: 'to=br' }),
  'a compressed archive is passed on': ask('get', { query: 'to=archive' }),
  'only a caller that accepts gzip gets it': ask(
    'pass',
    { query: 'to=negotiated' },
    { query: 'to=negotiated', headers: { 'accept-encoding': 'gzip, br, zstd' } },
  ),
  'a response with one more header': ask('rewrap', { query: 'to=plain' }, { query: 'to=gzip' }),
  'a response with another body': ask('rewrite', { query: 'to=plain' }, { query: 'to=br' }),
  'a redirect and its cookie are passed on': ask('pass', { query: 'to=302' }),
  'a redirect is followed otherwise': ask('describe', { query: 'to=302' }),
  'a request is passed on': ask('pass', {
    query: 'to=echo',
    headers: { cookie: 'a=1', 'x-name': NAME, ...JSON_TYPE },
    body: UPLOAD,
  }),
  'a chunked body is passed on': ask('pass', { query: 'to=echo', body: ['a', 'bc'] }),
  'an empty body is passed on': ask('pass', { query: 'to=echo', body: '' }),
  'a request with Expect is passed on': ask('pass', {
    query: 'to=echo',
    headers: { expect: '100-continue' },
    body: ['abc'],
  }),
  '401 to an upload is passed on': ask('pass', { query: 'to=401', body: 'abc' }),
  'a copy is passed on': ask('passCopy', { query: 'to=echo', body: 'abc' }),
  'fetch sends each kind of body': ask(
    'send',
    ...['text', 'search', 'stream', 'form'].map((body) => ({ query: `to=echo&body=${body}` })),
  ),
  'fetch sends a body again after 307': ask('send', { query: 'to=307&body=text' }),
  'fetch with a timeout': ask('timeout', { query: 'to=never' }),
  'cloudflare:sockets': ask('tcp'),

  async 'WebSocket: text, headers and protocol'(caller) {
    const offered = ['first', 'second']
    const { socket, next, headers } = await caller.socket('socket', { query: 'protocol' }, offered)
    socket.send('é')
    const seen = [socket.protocol, headers['set-cookie'], await next(), await next()]
    socket.close(4000, 'bye')
    return [seen, (await once(socket, 'close'))[0], await caller.notes(1)]
  },
  async 'WebSocket: bytes'(caller) {
    const seen = []
    for (const query of ['', 'buffers']) {
      const { socket, next } = await caller.socket('socket', { query })
      socket.send(Buffer.from([1, 2, 255]))
      seen.push(await next(), await next(), await next())
      socket.terminate()
    }
    return seen
  },
  async 'WebSocket: the function closes'(caller) {
    const { socket } = await caller.socket('socket')
    socket.send('close')
    return `${await once(socket, 'close')}`
  },
  async 'WebSocket: the connection breaks'(caller) {
    const { socket, next } = await caller.socket('socket')
    await next()
    socket.terminate()
    return caller.notes(1)
  },
  'WebSocket: a refusal': (caller) => caller.socket('refuse').catch(({ message }) => message),
  'WebSocket: 101 to a plain request': fails('socketUnasked'),
  async 'WebSocket: passed on'(caller) {
    const { socket, next } = await caller.socket('pass', { query: 'to=socket' })
    socket.send('hello')
    return next().finally(() => socket.terminate())
  },
  'WebSocket: opened with fetch': ask('socketClient', { query: 'to=socket' }),
  'WebSocket: opened with its constructor': ask('socketConstructor', { query: 'to=socket' }),
}

export const HONO: Cases = {
  'the runtime and env': ask('runtime'),
  'a route that does not exist': ask('nothing'),
  async 'cors, secureHeaders and etag'(caller) {
    const first = await caller.ask('headers')
    const headers = { 'if-none-match': `${first.headers.etag}` }
    return [first, await ask('headers', { headers }, { method: 'OPTIONS' })(caller)]
  },
  basicAuth: ask('auth', {}, { headers: { authorization: `Basic ${btoa('a:b')}` } }),
  bodyLimit: ask('limit', { body: ['a', 'b'] }, { body: ['12345678', '12345678'] }),
  validator: ask('form', FORM),
  async 'a signed cookie and a JWT'(caller) {
    const first = await caller.ask('login')
    const cookie = `${first.headers['set-cookie']}`.split(';')[0] as string
    return [first, await caller.ask('login', { headers: { cookie } })]
  },
  streamSSE: ask('events'),
  proxy: ask('proxy', { query: 'to=gzip' }, { query: 'to=echo', body: 'abc' }),
  async upgradeWebSocket(caller) {
    const { socket, next } = await caller.socket('socket')
    socket.send('hello')
    return next().finally(() => socket.terminate())
  },
}

export const FORMS: Cases = { 'as the default export': ask('', {}, { query: 'a=1', body: '' }) }
