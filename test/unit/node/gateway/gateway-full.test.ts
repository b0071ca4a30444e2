/** A node at its limit of clients: how the next one is refused, and who still gets in. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  type Client,
  type ConnectOptions,
  connect,
  type RaftError,
} from '../../../../client/node.ts'
import { OPERATOR_SUBPROTOCOL, SUBPROTOCOL } from '../../../../protocol/protocol.ts'
import {
  closeLabs,
  http,
  type Lab,
  openLab,
  TestClient,
  TOKENS,
  Wire,
} from '../../../support/gateway-lab.ts'
import { useTurnClock } from '../../../support/turn-clock.ts'
import { eventually } from '../../../support/wait.ts'

useTurnClock()

const full = suite('a node at its limit of clients')
const clients: Client[] = []

full.after.each(async () => {
  for (const client of clients.splice(0)) client.close()
  await closeLabs()
})

const urlOf = ({ port }: Lab): string => `ws://127.0.0.1:${port}`

async function open(urls: string | string[], options: ConnectOptions): Promise<Client> {
  const client = await connect(urls, options)
  clients.push(client)
  return client
}

/** Long enough for a round of dials. */
const REFUSAL_MS = 700

function refusalOf(urls: string | string[], options: ConnectOptions): Promise<RaftError> {
  return open(urls, { ...options, timeoutMs: REFUSAL_MS }).then(
    () => Promise.reject(new Error('the client was let in')),
    (error: RaftError) => error,
  )
}

type Role = keyof typeof TOKENS

function bearer(role: Role): Record<string, string> {
  return { authorization: `Bearer ${TOKENS[role]}` }
}

/**
 * Opens a node whose only client slot is taken. The reserve has two slots for the admin role, and
 * two more for operators.
 */
async function openFull({ requireToken = false } = {}): Promise<Lab> {
  const limits = { clientsMax: 1, sparesMax: 20, reservedMax: 4 }
  const lab = await openLab({ limits, requireToken, isSameUser: async () => true })
  await open(urlOf(lab), { token: TOKENS.write })
  return lab
}

/** The status of the answer. The connection stays open. */
async function upgrade(lab: Lab, role: Role | null, ...more: string[]): Promise<number> {
  const headers = role === null ? {} : bearer(role)
  const client = await new TestClient(lab, { headers, protocols: [SUBPROTOCOL, ...more] }).open()
  return client.refused ?? 101
}

full('the library says overloaded, also when another address is dead', async () => {
  const lab = await openLab({ limits: { clientsMax: 1 } })
  const dead = await openLab()
  await dead.gateway.close()
  await open(urlOf(lab), { token: TOKENS.write })
  const errors = await Promise.all([
    refusalOf(urlOf(lab), { token: TOKENS.write }),
    refusalOf(urlOf(lab), {}),
    refusalOf([urlOf(dead), urlOf(lab)], { token: TOKENS.read }),
    refusalOf([urlOf(lab), urlOf(dead)], { token: TOKENS.read }),
  ])
  for (const { code, retriable, maybeApplied, message } of errors) {
    assert.equal([code, retriable, maybeApplied], ['overloaded', true, false])
    assert.match(message, '--max-clients')
  }
})

full('a refused client takes another node, or the slot that becomes free', async () => {
  const lab = await openLab({ limits: { clientsMax: 1 } })
  const other = await openLab()
  const options = { token: TOKENS.write, followLeader: false }
  const first = await open(urlOf(lab), options)
  await open([urlOf(lab), urlOf(other)], options)
  assert.is(other.gateway.clientCount, 1)
  const waiting = open(urlOf(lab), options)
  setTimeout(() => first.close(), 100)
  await (await waiting).put('a', 'b')
})

full('a WebSocket that hides the status of its upgrade is closed with 1013', async () => {
  const lab = await openFull()
  for (const shown of [{ origin: 'https://app.example' }, { 'sec-fetch-mode': 'websocket' }]) {
    const page = new TestClient(lab, { headers: { ...bearer('write'), ...shown } })
    assert.is(await page.closed(), 1013)
  }
  const headers = { ...bearer('write'), origin: 'https://app.example' }
  const { status, headers: given } = await http(lab, '/v1/kv/a', { headers })
  assert.equal([status, given['access-control-allow-origin']], [429, headers.origin])
})

full('the admin token gets in, and its programs leave room for operators', async () => {
  const lab = await openFull()
  const program = await open(urlOf(lab), { token: TOKENS.admin })
  await program.put('a', 'b')
  assert.is((await http(lab, '/v1/kv/a', { headers: bearer('admin') })).text, 'b')
  const watch = new Wire(lab.port)
  watch.send(`GET /v1/watch HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer ${TOKENS.admin}\r\n\r\n`)
  await watch.shows(/^HTTP\/1.1 200 /)
  assert.is(await upgrade(lab, 'admin'), 429)
  assert.is((await http(lab, '/v1/kv/a', { headers: bearer('admin') })).status, 429)
  for (const path of ['/v1/status', '/v1/members']) {
    assert.is((await http(lab, path, { headers: bearer('admin') })).status, 200)
  }
  await open(urlOf(lab), { token: TOKENS.admin, operator: true })
  await open(urlOf(lab), { operator: true })
  assert.is(await upgrade(lab, 'admin', OPERATOR_SUBPROTOCOL), 429, 'the reserve is bounded')
  program.close()
  await eventually('a free slot', () => lab.gateway.clientCount === 4)
  assert.is(await upgrade(lab, 'admin', OPERATOR_SUBPROTOCOL), 101)
})

full('callers that have not proved the admin role hold none of the reserve', async () => {
  const lab = await openFull({ requireToken: true })
  const silent = Array.from({ length: 30 }, () => new Wire(lab.port))
  await eventually('no spare slot', () => silent.some(({ closed }) => closed))
  assert.is(await upgrade(lab, 'write', OPERATOR_SUBPROTOCOL), 429)
  assert.is(await upgrade(lab, null, OPERATOR_SUBPROTOCOL), 401)
  assert.is((await http(lab, '/v1/status', { headers: bearer('write') })).status, 429)
  for (let i = 0; i < 4; i++) assert.is(await upgrade(lab, 'admin', OPERATOR_SUBPROTOCOL), 101)
})

full('probes and metrics are answered', async () => {
  const lab = await openFull({ requireToken: true })
  const answers = await Promise.all([
    http(lab, '/healthz'),
    http(lab, '/readyz'),
    http(lab, '/metrics', { headers: bearer('read') }),
    http(lab, '/metrics'),
  ])
  assert.equal(
    answers.map(({ status }) => status),
    [200, 200, 200, 401],
  )
})

full.run()
