/** A pause of the node's own process ends no link. This needs Node's real timers. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { founding, SocketLab } from '../../../support/network/transport-lab.ts'
import { eventually } from '../../../support/wait.ts'

const lab = new SocketLab()
test.after(() => lab.close())

test('a process that stood still reads what came meanwhile before it judges its links', async () => {
  const limits = { pingMs: 100, linkTimeoutMs: 400 }
  const a = (await lab.peer({ limits })).start()
  const b = await lab.peer({ limits: { pingMs: 60_000 } })
  b.start()
  a.transport.hint({ nodeKey: b.nodeKey, url: b.url, source: 'test' })
  await eventually('linked', () => a.linkTo(b) && b.linkTo(a))
  for (let stall = 0; stall < 3; stall++) {
    let done = false
    for (const socket of b.sockets) {
      // The node has just sent a ping and has no answer yet. Then the whole process stalls, and
      // afterwards its timers run before its sockets.
      socket.once('data', () => {
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1000)
        done = true
      })
    }
    await eventually('the stall', () => done)
    const before = a.frames.length
    await eventually('a frame', () => b.transport.send(a.identity, [founding('after')]))
    await eventually('a frame after the stall', () => a.frames.length > before)
  }
  assert.equal([a.losses, b.losses], [0, 0])
})

test.run()
