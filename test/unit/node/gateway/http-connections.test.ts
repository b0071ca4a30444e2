/**
 * The life of an HTTP connection: pipelined and split requests, a client that goes, a node that
 * stops, and idle time.
 */
import { setImmediate as nextTurn } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { closeLabs, openLab, Wire } from '../../../support/gateway-lab.ts'
import { useTurnClock } from '../../../support/turn-clock.ts'
import { eventually } from '../../../support/wait.ts'

useTurnClock()

function requestOf(line: string, headers: readonly string[] = [], body = ''): string {
  const length = body === '' ? [] : [`Content-Length: ${body.length}`]
  return [`${line} HTTP/1.1`, 'Host: localhost', ...headers, ...length, '', body].join('\r\n')
}

const bytesOf = (text: string): Buffer => Buffer.from(text, 'latin1')

/** Sends the request, and returns its whole answer. */
async function ask(wire: Wire, request: string): Promise<string> {
  wire.text = ''
  wire.socket.write(bytesOf(request))
  return eventually('a whole answer', () => {
    const bodyStart = wire.text.indexOf('\r\n\r\n') + 4
    const length = Number(/content-length: (\d+)/.exec(wire.text)?.[1] ?? 0)
    return bodyStart >= 4 && wire.text.length >= bodyStart + length && wire.text
  })
}

const test = suite('HTTP connections')
test.after.each(closeLabs)

test('requests that come during a write wait for it', async () => {
  const { service, port } = await openLab()
  const wire = new Wire(port)
  wire.socket.setNoDelay()
  await ask(wire, requestOf('PUT /v1/kv/a', [], 'first'))
  const read = requestOf('GET /v1/kv/a')
  for (const [value, behind] of Object.entries({ second: read, third: read + read })) {
    service.holding = true
    wire.text = ''
    wire.send(requestOf('PUT /v1/kv/a', [], value))
    await eventually('the write', () => service.held.length > 0)
    await new Promise((sent) => wire.socket.write(behind, sent))
    await nextTurn()
    await nextTurn()
    assert.is(service.held.length, 1)
    service.release()
    await wire.shows(new RegExp(`revision(.*${value}){${behind.length / read.length}}$`, 's'))
  }
})

test('a request in two pieces is read whole, wherever it is cut', async () => {
  const { port } = await openLab()
  const put = requestOf('PUT /v1/kv/a', [], 'value')
  for (const cut of [1, 20, put.length - 6, put.length - 5, put.length - 1]) {
    const wire = new Wire(port)
    await ask(wire, requestOf('DELETE /v1/kv/a'))
    await new Promise((sent) => wire.socket.write(put.slice(0, cut), sent))
    await nextTurn()
    await nextTurn()
    assert.match(await ask(wire, put.slice(cut)), '{"revision"')
    assert.match(await ask(wire, requestOf('GET /v1/kv/a')), /value$/)
  }
})

test('a client that goes gives up its request', async () => {
  const { service, port } = await openLab()
  service.holding = true
  for (const [before, leave] of (['destroy', 'resetAndDestroy'] as const).entries()) {
    const wire = new Wire(port)
    wire.send(requestOf('GET /v1/kv/a'))
    await eventually('the read', () => service.held.length > before)
    wire.socket[leave]()
    await eventually('its end', () => service.cancelled > before && wire.closed)
  }
})

test('a node that stops answers, and closes the connection', async () => {
  const { service, gateway, port } = await openLab()
  service.holding = true
  const wire = new Wire(port)
  wire.send(requestOf('GET /v1/kv/a'))
  await eventually('the read', () => service.held.length > 0)
  await Promise.all([gateway.close(), wire.ended()])
  assert.match(wire.text, /^HTTP\/1.1 503 .*connection: close.*"closing"/s)
  assert.not.match(wire.text, /keep-alive/i)
})

test('an idle connection is closed, but not one that waits for an answer or streams', async () => {
  const { service, port } = await openLab({ limits: { keepAliveMs: 1 } })
  const waiting = new Wire(port)
  const watching = new Wire(port)
  const idle = new Wire(port)
  const read = requestOf('GET /v1/kv/a')
  await ask(watching, read)
  await ask(watching, requestOf('GET /v1/watch?key=a'))
  await ask(waiting, read)
  service.holding = true
  const answer = ask(waiting, read)
  await eventually('the read', () => service.held.length > 0)
  await ask(idle, requestOf('GET /v1/kv/%'))
  await idle.ended()
  service.release()
  assert.match(await answer, '404')
  assert.not.ok(watching.closed)
})

test.run()
