/** What an EventSource needs of a watch: tickets, and refusals after which it tries again. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { TokenEpochs } from '../../../../node/gateway/access/client-tokens.ts'
import { holderOfTicket, issueTicket, RENEWAL_MS } from '../../../../node/gateway/access/tickets.ts'
import { Refusal } from '../../../../node/gateway/requests/refusal.ts'
import { errorBody } from '../../../../protocol/protocol.ts'
import { closeLabs, http, type Lab, openLab, TOKENS, Wire } from '../../../support/gateway-lab.ts'

const PAGE = { accept: 'text/event-stream', origin: 'https://app.example' }

function epochOf(epoch: number): TokenEpochs & { readonly epoch: number } {
  return { epoch, tokens: { read: `read${epoch}`, write: `write${epoch}`, admin: `admin${epoch}` } }
}

function askTicket(lab: Lab, token: string, body = '') {
  const headers = { authorization: `Bearer ${token}` }
  return http(lab, '/v1/watch/ticket', { method: 'POST', headers, body })
}

async function watchStatus(lab: Lab, ticket: string): Promise<number> {
  return (await http(lab, `/v1/watch?ticket=${ticket}`, { method: 'HEAD' })).status
}

const source = suite('EventSource')
source.after.each(closeLabs)

source('a refusal that will pass is a stream that ends, and keeps the last id', async () => {
  const lab = await openLab()
  const headers = { ...PAGE, authorization: `Bearer ${TOKENS.read}`, 'last-event-id': '7' }
  for (const code of ['no-leader', 'not-founded', 'closing', 'timeout', 'overloaded'] as const) {
    lab.service.readChanges = () => errorBody(code, 'why')
    const answer = await http(lab, '/v1/watch', { headers })
    const data = JSON.stringify(errorBody(code, 'why'))
    assert.equal([answer.status, answer.headers['content-type']], [200, 'text/event-stream'])
    assert.is(answer.text, `retry: 500\nid: 7\nevent: error\ndata: ${data}\n\n`)
    assert.is(answer.headers['access-control-allow-origin'], PAGE.origin)
  }
  assert.is((await http(lab, '/v1/watch?from=1')).status, 429, 'other clients get the status')
  lab.service.failure = errorBody('no-leader', 'why')
  assert.is((await http(lab, '/v1/kv/a', { headers })).status, 503, 'so do other routes')
  lab.service.readChanges = () => errorBody('compacted', 'why')
  assert.is((await http(lab, '/v1/watch', { headers })).status, 410, 'and what will not pass')
})

source('a ticket opens watches at every node, and nothing else', async () => {
  const first = await openLab()
  const second = await openLab({ requireToken: true })
  const { ticket, validMs } = (await askTicket(first, TOKENS.admin)).json
  assert.equal([await watchStatus(second, ticket), validMs], [200, 60_000])
  for (const call of ['GET /v1/kv', 'GET /v1/status', 'PUT /v1/kv/a', 'POST /v1/watch/ticket']) {
    const [method = '', path] = call.split(' ')
    assert.is((await http(second, `${path}?ticket=${ticket}`, { method })).status, 401, call)
  }
  assert.is((await askTicket(second, ticket)).status, 401, 'it is no token')
  for (const wrong of ['', TOKENS.read, `9${ticket}`, `0${ticket}`, ticket.slice(0, -1), '%FF']) {
    assert.is(await watchStatus(first, wrong), 401, wrong)
  }
  assert.is(await watchStatus(await openLab(epochOf(0)), ticket), 401, 'another cluster')
  for (const validMs of [999, 600_001, '5000']) {
    assert.is((await askTicket(first, TOKENS.read, JSON.stringify({ validMs }))).status, 400)
  }
})

source('a ticket and its stream end with the token that asked for it', async () => {
  const lab = await openLab({ ...epochOf(1), earlier: epochOf(0) })
  const old = await askTicket(lab, 'write0')
  const fresh = await askTicket(lab, 'read1')
  const wire = new Wire(lab.port)
  wire.send(`GET /v1/watch?ticket=${old.json.ticket} HTTP/1.1\r\nHost: node.example\r\n\r\n`)
  await wire.shows(/x-accel-buffering: no.*\nid: 0~\S+\n/s)
  lab.gateway.renewTokens({ ...epochOf(1), earlier: null })
  await wire.shows(/event: error\ndata: {"code":"unauthorised"/)
  wire.socket.destroy()
  assert.is(await watchStatus(lab, old.json.ticket), 401)
  assert.is(await watchStatus(lab, fresh.json.ticket), 200)
  const behind = await openLab(epochOf(0))
  behind.service.ready = false
  assert.is(await watchStatus(behind, fresh.json.ticket), 503, 'it may not know the epoch yet')
})

source('an expired ticket resumes with a recent event id of its own stream only', () => {
  const valid = epochOf(0)
  let nowMs = 1000
  const show = (ticket: string, lastEventId: string, epochs = valid) =>
    holderOfTicket(epochs, { ticket, lastEventId, origin: null }, () => nowMs)
  const [ticket = '', other = ''] = [2000, 2001].map((endsMs) => issueTicket(valid, 0, endsMs))
  const holder = show(ticket, '')
  if (holder instanceof Refusal) throw holder
  nowMs = 2000
  assert.match((show(ticket, '17') as Refusal).message, 'expired')
  nowMs = 86_400_000
  const id = `17${holder.idSuffix?.()}`
  nowMs += RENEWAL_MS - 1
  assert.not.instance(show(ticket, id), Refusal)
  assert.instance(show(other, id), Refusal)
  assert.instance(show(id.slice('17~'.length), ''), Refusal, 'a renewal is no ticket')
  assert.instance(show(ticket, id, epochOf(1)), Refusal)
  nowMs++
  assert.instance(show(ticket, id), Refusal)
})

source('a parameter of a watch is honoured or refused', async () => {
  const lab = await openLab()
  for (const body of ['1', '2']) await http(lab, '/v1/kv/a', { method: 'PUT', body })
  const wire = new Wire(lab.port)
  wire.send(
    'GET /v1/watch?from=2&previous=True HTTP/1.1\r\nHost: localhost\r\nLast-Event-ID:\r\n\r\n',
  )
  await wire.shows(/"previous":{"key":"a","value":"1"/)
  wire.socket.destroy()
  for (const query of ['previous=maybe', 'key=a&prefix=b']) {
    assert.is((await http(lab, `/v1/watch?${query}`)).status, 400, query)
  }
})

source.run()
