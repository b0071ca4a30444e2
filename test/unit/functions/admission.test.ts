/** The limit on a body without progress spares all callers who are not at fault. */
import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { connect } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { listenOnLoopback } from '../../../base/streams.ts'
import { Admission } from '../../../hosting/http/admission.ts'
import { HttpServer } from '../../../hosting/http/http-server.ts'

const LARGE = 'content-length: 9000000\r\n\r\n'

for (const [name, rest, isCut] of [
  ['a body that has stopped', `${LARGE}a`, true],
  ['a function that reads slowly', LARGE + 'a'.repeat(1e6), false],
  ['a quiet event stream', 'content-length: 1\r\n\r\na', false],
  ['a quiet WebSocket', 'connection: upgrade\r\nupgrade: websocket\r\n\r\n', false],
] as const) {
  test(`${name} is ${isCut ? 'cut' : 'kept'}`, async () => {
    const admission = new Admission({
      descriptorsMax: () => 99,
      forwards: true,
      isProxy: () => false,
      crowded() {},
    })
    const { server } = new HttpServer({
      admission,
      request() {},
      upgrade() {},
      handOverFor: () => null,
    })
    const caller = connect(await listenOnLoopback(server), '127.0.0.1').on('error', () => {})
    caller.write(`GET / HTTP/1.1\r\nhost: a\r\n${rest}`)
    const [{ socket }] = (await once(server, rest.includes('upgrade') ? 'upgrade' : 'request')) as [
      IncomingMessage,
    ]
    for (let sweeps = 0; sweeps < 30; sweeps++) await sleep(1).then(() => admission.sweep())
    const { destroyed } = socket
    for (const one of [caller, socket]) one.destroy()
    server.close()
    assert.is(destroyed, isCut)
  })
}

test.run()
