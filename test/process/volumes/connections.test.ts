// timeout: 300 s
// long
/** Many open connections through the replicas, as a program with WebSockets has. */
import { connect, type Socket } from 'node:net'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp, eventually } from '../../support/process/harness.ts'
import { failOver, type Machine, machinesOf, mayMount, primaryOf } from './lab.ts'

const mounted = mayMount() ? test : test.skip
test.after.each(cleanUp)

/** Each connection makes one request, and then stays open. */
function open({ host, port }: Machine, count: number): Socket[] {
  return Array.from({ length: count }, () => {
    const socket = connect({ host, port }).on('error', () => {})
    socket.resume().unref().write('GET /tree HTTP/1.1\r\nHost: notes\r\n\r\n')
    return socket
  })
}

const served = (sockets: Socket[]) => sockets.filter((one) => one.bytesRead > 0 && !one.destroyed)

mounted('the replicas share 1,024 connections, and a further one waits for its turn', async () => {
  const machines = await machinesOf(3)
  for (const one of machines) one.start()
  const primary = await primaryOf(machines)
  const [first, second] = machines.filter((one) => one !== primary) as [Machine, Machine]
  const sockets: Socket[] = []
  const add = (machine: Machine, count: number) => {
    sockets.push(...open(machine, count))
    return eventually(
      () => `${sockets.length} connections, but ${served(sockets).length} are served`,
      () => served(sockets).length === sockets.length,
    )
  }
  // A larger burst would overflow the listen backlog.
  for (const machine of [first, first, second]) await add(machine, 300)
  // A stream beyond the first 128 has a small window, which this answer exceeds many times.
  assert.is(await first.sh('yes | head -c 500000'), 'y\n'.repeat(250_000))
  await add(second, 124)

  const further = open(first, 1)
  await primary.sh('sleep 1')
  assert.is(served(further).length, 0)
  sockets.pop()?.destroy()
  await eventually('the further connection', () => served(further).length === 1)

  for (const socket of sockets.splice(0, 10)) socket.destroy()
  await failOver(machines)
  await eventually('the end of the old connections', () => served(sockets).length === 0)
})

test.run()
