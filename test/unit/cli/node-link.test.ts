/** The link of `run` and `proxy` to one node. */
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { WebSocket, WebSocketServer } from 'ws'
import { NodeLink } from '../../../cli/proxy/node-link.ts'
import type { Socket } from '../../../client/connection/connection.ts'

test('a tick during the dial does not throw, because that would end all later dials', async () => {
  const server = new WebSocketServer({ host: '127.0.0.1', port: 0 })
  await once(server, 'listening')
  const socket = new WebSocket(`ws://127.0.0.1:${(server.address() as AddressInfo).port}`)
  const link = new NodeLink(socket as unknown as Socket, () => {})
  try {
    assert.is(socket.readyState, WebSocket.CONNECTING)
    link.tick()
    const [accepted] = await once(server, 'connection')
    const [note] = await once(accepted, 'message')
    assert.match(`${note}`, 'sentMs')
  } finally {
    link.close()
    await link.ended
    server.close()
  }
})

test.run()
