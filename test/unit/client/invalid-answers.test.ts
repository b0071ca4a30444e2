/** A decoder's error reaches the caller with what was read and what to check. */

import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { WebSocketServer } from 'ws'
import { ClientCall } from '../../../client/connection/call.ts'
import { connect } from '../../../client/node.ts'
import { ByteReader } from '../../../protocol/bytes.ts'
import { failure } from '../../support/stand-in-cluster.ts'
import { useTurnClock } from '../../support/turn-clock.ts'

useTurnClock()

const messages = suite('messages about invalid answers')

messages('the answer to a call cannot be decoded', async () => {
  const answer = new Promise((resolve, reject) => {
    const call = new ClientCall({
      request: { type: 'status' },
      order: 0,
      madeMs: 0,
      timeoutMs: 1,
      read: ({ body }) => new ByteReader(body).u8(),
      resolve,
      reject,
      owner: { released() {} },
    })
    call.resolve({ index: 0, body: new Uint8Array(0) })
  })
  assert.match((await failure(answer)).message, /answer cannot be decoded: .+ same version/)
})

messages('another kind of WebSocket service answers', async () => {
  const service = new WebSocketServer({ host: '127.0.0.1', port: 0 })
  service.on('connection', (socket) => socket.send('hello'))
  await once(service, 'listening')
  try {
    const url = `ws://127.0.0.1:${(service.address() as AddressInfo).port}`
    const { message } = await failure(connect(url, { timeoutMs: 500 }))
    assert.match(message, /does not speak this protocol: .+ address of a raft-p2p node/)
  } finally {
    service.close()
  }
})

messages.run()
