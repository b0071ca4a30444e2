/** A local node may replace its token between the lookup of its pass and the handshake. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Socket } from '../../../client/connection/connection.ts'
import { localWebSocket } from '../../../client/connection/local-web-socket.ts'
import { TOKEN_SUBPROTOCOL_PREFIX } from '../../../protocol/protocol.ts'

const url = 'ws://127.0.0.1:1/v1/client'
const REFUSAL = 'Unexpected server response: 401'

/** Each lookup finds the next of `stored`, and then stays at the last. Only `new` is accepted. */
async function dial(...stored: string[]): Promise<{ sent: string[]; events: string[] }> {
  const sent: string[] = []
  const events: string[] = []
  const open = (_: string, protocols: string[]): Socket => {
    const token = `${protocols.at(-1)}`.slice(TOKEN_SUBPROTOCOL_PREFIX.length)
    const socket = {} as Socket
    sent.push(token)
    setImmediate(() => {
      if (token === 'new') return socket.onopen?.()
      socket.onerror?.({ message: REFUSAL })
      socket.onclose?.({ code: 1006, reason: '' })
    })
    return socket
  }
  const passAt = async () => {
    const token = (stored.length > 1 ? stored.shift() : stored[0]) as string
    return { url, token, fingerprint: undefined }
  }
  const socket = new (localWebSocket(open, { passAt, onlyWithPass: [url] }))(url, []) as Socket
  socket.onerror = ({ message }) => void events.push(`${message}`)
  await new Promise<void>((resolve) => {
    socket.onopen = () => resolve(void events.push('open'))
    socket.onclose = () => resolve(void events.push('close'))
  })
  return { sent, events }
}

test('a token that was replaced during the handshake is followed by the new one', async () => {
  assert.equal(await dial('interim', 'new'), { sent: ['interim', 'new'], events: ['open'] })
})

test('the refusal of the present token is reported, once', async () => {
  assert.equal(await dial('wrong'), { sent: ['wrong'], events: [REFUSAL, 'close'] })
})

test.run()
