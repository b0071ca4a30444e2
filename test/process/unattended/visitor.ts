/** Requests as a visitor of a domain sends them, each on a new connection to loopback. */
import { once } from 'node:events'
import { type IncomingMessage, request as plainRequest } from 'node:http'
import { request } from 'node:https'
import { buffer } from 'node:stream/consumers'
import type { TLSSocket } from 'node:tls'
import { AUTHORITY } from '../../support/network/certificate.ts'

export async function open(
  url: string,
  { ca = AUTHORITY, address = '127.0.0.1', body = '' as string | Buffer, headers = {} } = {},
) {
  const { protocol, host, hostname } = new URL(url)
  const options = {
    hostname: address,
    servername: hostname,
    ca,
    agent: false,
    method: body ? 'PUT' : 'GET',
    headers: { host, ...headers },
  }
  const [answer] = await once(
    (protocol === 'https:' ? request : plainRequest)(url, options).end(body),
    'response',
  )
  return answer as IncomingMessage
}

export async function visit(...args: Parameters<typeof open>) {
  const answer = await open(...args)
  const serial = (answer.socket as TLSSocket).getPeerCertificate?.().serialNumber
  const body = await buffer(answer)
  return { status: answer.statusCode, headers: answer.headers, serial, body, text: `${body}` }
}

export function hasOwnNetwork(): boolean {
  if (!process.env.TEST_OWN_NETWORK) console.log('SKIP network namespaces: not permitted here')
  return Boolean(process.env.TEST_OWN_NETWORK)
}
