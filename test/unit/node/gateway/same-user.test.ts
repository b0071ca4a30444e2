/**
 * Whose process is at the other end of a loopback connection: the kernel's tables, and the ways to
 * be mistaken for another.
 */
import { readFileSync } from 'node:fs'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { createFindPeerSocket } from '../../../../node/gateway/access/peer-socket.ts'
import { createSameUser } from '../../../../node/gateway/access/same-user.ts'
import { eventually } from '../../../support/wait.ts'

const UID = process.geteuid?.() ?? 0
const isLinux = process.platform === 'linux'

const servers: Server[] = []
const sockets: Socket[] = []

interface Pair {
  readonly client: Socket
  /** The server's end, paused like that of a request with a long body. */
  readonly accepted: Socket
}

async function pair(listen = '127.0.0.1', host = listen): Promise<Pair> {
  const accepted: Socket[] = []
  const server = createServer({ pauseOnConnect: true }, (socket) => {
    socket.on('error', () => {})
    accepted.push(socket)
    sockets.push(socket)
  })
  servers.push(server)
  await new Promise<void>((resolve) => server.listen({ host: listen, port: 0 }, resolve))
  const { port } = server.address() as { port: number }
  // A socket that is bound first shares its port with no other connection, so that a successor can
  // bind it again.
  const client = connect({ host, port, ...(host === '127.0.0.1' && { localAddress: host }) })
  client.on('error', () => {})
  sockets.push(client)
  return { client, accepted: await eventually('a connection', () => accepted[0]) }
}

/** One line of /proc/net/tcp. */
function line(ends: string, { uid = UID, inode = 7 } = {}): string {
  return `   9: ${ends} 01 00000000:00000000 00:00000000 00000000 ${String(uid).padStart(5)}        0 ${inode} 1 0000000000000000 20 4 30 10 -1\n`
}

function socketAt(ends: Partial<Record<'remoteAddress' | 'localAddress', string>>): Socket {
  const socket = { remoteAddress: '127.0.0.1', localAddress: '127.0.0.1', ...ends }
  return { ...socket, remotePort: 0xabcd, localPort: 0x1e14, destroyed: false } as Socket
}

function sameUser(readTables: () => Promise<string>, uid: number | null = UID) {
  const findPeerSocket = createFindPeerSocket(async function* () {
    yield await readTables()
  })
  return createSameUser({ findPeerSocket, uid })
}

const user = suite('same user')

user.after.each(() => {
  for (const socket of sockets.splice(0)) socket.destroy()
  for (const server of servers.splice(0)) server.close()
})

user('this very process is the same user, in each form of an address', async () => {
  if (!isLinux) return
  const isSameUser = createSameUser()
  for (const [listen, host] of [
    ['127.0.0.1', '127.0.0.1'],
    ['127.0.0.2', '127.0.0.2'],
    ['::', '127.0.0.1'],
    ['::', '::ffff:127.0.0.1'],
    ['::1', '::1'],
  ] as const) {
    const { accepted } = await pair(listen, host)
    assert.is(await isSameUser(accepted), true, `${host} at ${listen}`)
  }
})

user('a program of another user, a closed socket and an unclear table are refused', async () => {
  if (new Uint8Array(Uint32Array.of(1).buffer)[0] !== 1) return
  const ask = (tables: string, uid: number | null = UID, socket = socketAt({})) =>
    sameUser(async () => tables, uid)(socket)
  const ends = '0100007F:ABCD 0100007F:1E14'
  const mapped = '0000000000000000FFFF00000100007F'
  assert.is(await ask(line(ends)), true)
  assert.is(await ask(line(`${mapped}:ABCD ${mapped}:1E14`)), true)
  assert.is(await ask(line(ends) + line(ends)), true, 'the kernel shows one socket twice')
  const six = '00000000000000000000000001000000'
  const socket = socketAt({ remoteAddress: '::1', localAddress: '::1' })
  assert.is(await ask(line(`${six}:ABCD ${six}:1E14`), UID, socket), true)
  for (const [why, tables, uid] of [
    ['no tables', '', UID],
    ['another user', line(ends, { uid: UID + 1 }), UID],
    ['closed by its process: the kernel shows user 0', line(ends, { uid: 0, inode: 0 }), 0],
    ['two sockets', line(ends) + line(ends, { inode: 8 }), UID],
    ['two users', line(ends) + line(ends, { uid: UID + 1 }), UID],
    ["the node's own end", line('0100007F:1E14 0100007F:ABCD'), UID],
    ['another port', line('0100007F:ABCE 0100007F:1E14'), UID],
    ['another address', line('0200007F:ABCD 0100007F:1E14'), UID],
    ['a user that the namespace does not know', line(ends, { uid: 65534 }), 65534],
    ['a system without users', line(ends), null],
  ] as const) {
    assert.is(await ask(tables, uid), false, why)
  }
  assert.is(await ask(line(ends), UID, socketAt({ remoteAddress: 'fe80::1' })), false)
})

user('a port that another process has taken over proves nothing', async () => {
  if (!isLinux) return
  const { client, accepted } = await pair()
  const { localPort = 0, remotePort = 0 } = client
  let successor: Socket | null = null
  const readTables = async (): Promise<string> => {
    if (successor === null) {
      // A stranger sends its request and is gone; the node has not read that far. Then a program of
      // the node's user gets the port.
      client.resetAndDestroy()
      await eventually('the end of the stranger', () => client.closed)
      successor = connect({ host: '127.0.0.1', port: remotePort, localPort })
      sockets.push(successor)
      await eventually('the successor', () => successor?.readyState === 'open')
    }
    return readFileSync('/proc/net/tcp', 'latin1')
  }
  assert.is(await sameUser(readTables)(accepted), false)
  assert.ok(successor !== null)
})

user('many connections share one look at the tables, and each asks once', async () => {
  let reads = 0
  const readTables = async (): Promise<string> => {
    reads++
    await new Promise((resolve) => setTimeout(resolve, 5))
    return line('0100007F:ABCD 0100007F:1E14')
  }
  const isSameUser = sameUser(readTables)
  const asked = Array.from({ length: 100 }, () => socketAt({}))
  const answers = await Promise.all(asked.map(isSameUser))
  assert.ok(answers.every((answer) => answer))
  assert.is(reads, 1)
  // A line may have come after the read began: these wait for the next one.
  const late = [isSameUser(socketAt({}))]
  await new Promise((resolve) => setTimeout(resolve, 1))
  late.push(isSameUser(socketAt({})), isSameUser(socketAt({})))
  assert.equal(await Promise.all(late), [true, true, true])
  assert.is(reads, 3)
  await Promise.all(asked.map(isSameUser))
  assert.is(reads, 3)
})

user('a line counts whole, wherever the pieces of the table end', async () => {
  const text =
    line('0100007F:0001 0100007F:1E14') +
    line('0100007F:ABCD 0100007F:1E14', { uid: 1234, inode: 5678 })
  for (let at = 0; at <= text.length; at++) {
    const find = createFindPeerSocket(async function* () {
      yield* [text.slice(0, at), text.slice(at)]
    })
    assert.equal(await find(socketAt({})), { uid: 1234, inode: 5678 }, `cut at ${at}`)
  }
})

user('the connections that waited for one read go on over several turns', async () => {
  const isSameUser = sameUser(async () => line('0100007F:ABCD 0100007F:1E14'))
  let admitted = 0
  for (let count = 0; count < 40; count++)
    void isSameUser(socketAt({})).then((isSame) => (admitted += Number(isSame)))
  const counts = new Set<number>()
  for (let turn = 0; turn < 5; turn++) {
    await new Promise(setImmediate)
    counts.add(admitted)
  }
  assert.equal([...counts], [16, 32, 40])
})

user.run()
