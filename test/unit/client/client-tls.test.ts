/**
 * A token is sent only to a server with a trusted certificate. Any other server receives nothing.
 */
import { type AddressInfo, createServer as createTcpServer } from 'node:net'
import { createServer, type Server } from 'node:tls'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { connect, type TlsTrust } from '../../../client/node.ts'
import { fingerprintsIn, openTls } from '../../../protocol/secure/node-tls.ts'
import {
  AUTHORITY,
  CERTIFICATE,
  CERTIFICATE_KEY,
  NAMED_CERTIFICATES,
} from '../../support/network/certificate.ts'
import { failure } from '../../support/stand-in-cluster.ts'

const [NAMED, RENEWED] = NAMED_CERTIFICATES
const TOKEN = 'a-secret-token'

const trust = suite('which certificates count')
const servers: Server[] = []
trust.after(() => {
  for (const server of servers) server.close()
})

/** Keeps what it is sent after the handshake. */
async function listener(pair: { readonly cert: string; readonly key: string }) {
  const heard: string[] = []
  const server = createServer(pair, (socket) => {
    socket.on('error', () => {})
    socket.on('data', (bytes) => {
      heard.push(bytes.toString())
      socket.end('HTTP/1.1 401 no\r\ncontent-length: 0\r\n\r\n')
    })
  })
  server.on('tlsClientError', () => {})
  servers.push(server)
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  return { port: (server.address() as AddressInfo).port, heard }
}

const REFUSED: readonly (readonly [string, { cert: string; key: string }, TlsTrust, RegExp])[] = [
  ['an unknown authority', NAMED, {}, /authority is not known/],
  [
    'a certificate that signs itself',
    { cert: CERTIFICATE, key: CERTIFICATE_KEY },
    {},
    /self-signed/,
  ],
  [
    'the right authority, another name',
    NAMED,
    { ca: AUTHORITY },
    /is for node.example and not for/,
  ],
  [
    'another certificate of the same name and authority',
    NAMED,
    { fingerprints: fingerprintsIn(RENEWED.cert) },
    /authority is not known/,
  ],
  [
    'one that signs itself in place of the known one',
    { cert: CERTIFICATE, key: CERTIFICATE_KEY },
    { fingerprints: fingerprintsIn(NAMED.cert) },
    /self-signed/,
  ],
  [
    'the authority and a known certificate, but another name',
    NAMED,
    { ca: AUTHORITY, fingerprints: fingerprintsIn(RENEWED.cert) },
    /is for node.example and not for/,
  ],
]

for (const [name, pair, tls, reason] of REFUSED) {
  trust(`${name}: refused, and no byte of the request has left`, async () => {
    const { port, heard } = await listener(pair)
    const error = await failure(connect(`wss://127.0.0.1:${port}`, { token: TOKEN, tls }))
    assert.is(error.code, 'untrusted')
    assert.match(error.message, reason)
    assert.equal(heard, [])
  })
}

trust(
  'a known certificate counts under any name, and one that the authority vouches for',
  async () => {
    const accepted: readonly (readonly [{ cert: string; key: string }, TlsTrust])[] = [
      [NAMED, { fingerprints: fingerprintsIn(NAMED.cert) }],
      [NAMED, { ca: `${AUTHORITY}${NAMED.cert}` }],
      [{ cert: CERTIFICATE, key: CERTIFICATE_KEY }, { ca: CERTIFICATE }],
    ]
    for (const [pair, tls] of accepted) {
      const { port, heard } = await listener(pair)
      const error = await failure(connect(`wss://127.0.0.1:${port}`, { token: TOKEN, tls }))
      assert.is(error.code, 'unauthorised')
      assert.match(heard.join(), TOKEN)
    }
  },
)

trust('a server that never ends the handshake is given up', async () => {
  const server = createTcpServer((socket) => socket.on('error', () => {}))
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const { port } = server.address() as AddressInfo
  const error = await new Promise<Error | null>((resolve) => {
    openTls({})({ host: '127.0.0.1', port }, resolve)
  })
  server.close()
  assert.match(error?.message ?? '', /^no TLS handshake in time: /)
})

trust.run()
