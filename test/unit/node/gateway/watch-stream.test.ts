/** Watches over HTTP: server-sent events, as a browser's EventSource reads them. */
import { type ClientRequest, request as httpRequest } from 'node:http'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { TokenEpochs } from '../../../../node/gateway/access/client-tokens.ts'
import { closeLabs, http, type Lab, openLab } from '../../../support/gateway-lab.ts'
import { eventually } from '../../../support/wait.ts'

interface SentEvent {
  readonly id: string | undefined
  readonly type: string | undefined
  readonly data: string | undefined
}

const requests: ClientRequest[] = []

/** An open stream. */
class Stream {
  text = ''
  ended = false
  status = 0

  constructor(lab: Lab, query: string, headers: Record<string, string> = {}) {
    const path = `/v1/watch${query}`
    const request = httpRequest({ host: '127.0.0.1', port: lab.port, path, headers, agent: false })
    requests.push(request)
    request.on('error', () => {})
    request.on('response', (response) => {
      this.status = response.statusCode ?? 0
      response.on('error', () => {})
      response.on('data', (chunk: Buffer) => {
        this.text += chunk.toString()
      })
      response.on('end', () => {
        this.ended = true
      })
    })
    request.end()
  }

  get events(): SentEvent[] {
    const field = (block: string, name: string) =>
      new RegExp(`^${name}: (.*)$`, 'm').exec(block)?.[1]
    return this.text
      .split('\n\n')
      .filter((block) => block !== '')
      .map((block) => ({
        ...{ id: field(block, 'id'), type: field(block, 'event'), data: field(block, 'data') },
      }))
  }

  /** The events that a web page would see. */
  async shows(count: number): Promise<SentEvent[]> {
    const seen = () => this.events.filter(({ data }) => data !== undefined)
    await eventually(`${count} events in ${this.text}`, () => seen().length >= count)
    return seen()
  }
}

async function put(lab: Lab, key: string, value: string): Promise<void> {
  assert.is((await http(lab, `/v1/kv/${key}`, { method: 'PUT', body: value })).status, 200)
}

const streams = suite('GET /v1/watch')
streams.after.each(async () => {
  for (const request of requests.splice(0)) request.destroy()
  await closeLabs()
})

streams('sends changes with their revisions as ids, old and new', async () => {
  const lab = await openLab()
  await put(lab, 'a/1', 'x')
  await put(lab, 'b', 'x')
  const stream = new Stream(lab, '?prefix=a/&from=1')
  assert.equal(await stream.shows(1), [
    { id: '1', type: undefined, data: '{"type":"put","key":"a/1","value":"x","revision":1}' },
  ])
  await http(lab, '/v1/kv/a/1', { method: 'DELETE' })
  const [, deleted] = await stream.shows(2)
  assert.is(deleted?.id, '3')
  assert.equal(JSON.parse(deleted?.data ?? ''), {
    ...{ type: 'delete', key: 'a/1', value: '', revision: 3 },
  })
})

streams(
  'begins with the present, and names it, so that nothing is lost before the first event',
  async () => {
    const lab = await openLab()
    await put(lab, 'a', '1')
    const stream = new Stream(lab, '?key=a&previous=true')
    await eventually('the first id', () => stream.events[0]?.id === '1')
    await put(lab, 'ab', '2')
    await put(lab, 'a', '3')
    const [event] = await stream.shows(1)
    assert.equal(JSON.parse(event?.data ?? '').previous, { key: 'a', value: '1', revision: 1 })
    const next = new Stream(lab, '?key=a', { 'last-event-id': '1' })
    assert.is((await next.shows(1))[0]?.id, '3')
  },
)

streams('with cursors, a stream resumes after any event of a revision', async () => {
  const lab = await openLab()
  for (const key of 'abcde') await put(lab, `k/${key}`, 'x')
  await http(lab, '/v1/kv?prefix=k/', { method: 'DELETE' })
  await put(lab, 'k/f', 'x')
  const query = '?prefix=k/&cursors=true'
  const all = await new Stream(lab, `${query}&from=6`).shows(6)
  const ids = all.map(({ id }) => id ?? '')
  assert.equal(ids, ['6:1', '6:2', '6:3', '6:4', '7:0', '8:0'])
  for (const [at, id] of ids.slice(0, -1).entries()) {
    const rest = all.slice(at + 1)
    const again = new Stream(lab, `${query}&from=6`, { 'last-event-id': id })
    assert.equal(await again.shows(rest.length), rest)
    assert.equal(await new Stream(lab, `${query}&from=${id}`).shows(rest.length), rest)
  }
  const plain = await new Stream(lab, '?prefix=k/&from=6:3').shows(3)
  assert.equal(
    plain.map(({ id }) => id),
    [undefined, '6', '7'],
  )
})

streams('a node that lags behind a cursor keeps the stream open', async () => {
  const lab = await openLab()
  for (const key of 'abc') await put(lab, `k${key}`, 'x')
  const stream = new Stream(lab, '?cursors=true', { 'last-event-id': '4:2' })
  await eventually('the watch waits', () => lab.service.watches.count === 1)
  await http(lab, '/v1/kv?prefix=k', { method: 'DELETE' })
  const [event] = await stream.shows(1)
  assert.equal([event?.id, JSON.parse(event?.data ?? '').key], ['5:0', 'kc'])
})

streams('ends when the token of its caller does, and that of no other one', async () => {
  const lab = await openLab()
  const [old, next] = [0, 1].map((epoch) => {
    return {
      epoch,
      tokens: { read: `read${epoch}`, write: `write${epoch}`, admin: `admin${epoch}` },
    }
  }) as [TokenEpochs & { epoch: number }, TokenEpochs & { epoch: number }]
  lab.gateway.renewTokens(old)
  const stolen = new Stream(lab, '?prefix=a', { authorization: 'Bearer read0' })
  const local = new Stream(lab, '?prefix=a')
  await eventually('both streams', () => stolen.text !== '' && local.text !== '')
  lab.gateway.renewTokens({ ...next, earlier: old })
  await put(lab, 'a', 'before')
  await Promise.all([stolen.shows(1), local.shows(1)])
  lab.gateway.renewTokens({ ...next, earlier: null })
  await eventually('the end of the stream', () => stolen.ended)
  await put(lab, 'a', 'after')
  await local.shows(2)
  assert.is(stolen.events.at(-1)?.type, 'error')
  assert.match(stolen.text, /unauthorised/)
  assert.not.match(stolen.text, /after/)
})

streams('refuses what cannot begin, with a status', async () => {
  const lab = await openLab()
  assert.is((await http(lab, '/v1/watch?from=x')).status, 400)
  assert.is((await http(lab, `/v1/watch?prefix=${'a'.repeat(5000)}`)).status, 413)
  lab.service.machine.configure({ historyBytes: 0 })
  for (let i = 0; i < 10; i++) await put(lab, 'a', 'x'.repeat(20_000))
  const refused = await http(lab, '/v1/watch?from=1')
  assert.is(refused.status, 410)
  assert.is(refused.json.code, 'compacted')
})

streams('ends with an error when the node closes', async () => {
  const lab = await openLab()
  const stream = new Stream(lab, '')
  await eventually('the watch waits', () => lab.service.watches.count === 1)
  await lab.gateway.close()
  const [event] = await stream.shows(1)
  assert.is(event?.type, 'error')
  assert.is(JSON.parse(event?.data ?? '').code, 'closing')
  await eventually('the end', () => stream.ended)
  assert.is(lab.service.watches.count, 0)
})

streams('a client that is gone leaves no watch behind', async () => {
  const lab = await openLab()
  new Stream(lab, '')
  await eventually('the watch waits', () => lab.service.watches.count === 1)
  requests[0]?.destroy()
  await eventually('no watch', () => lab.service.watches.count === 0)
})

streams.run()
