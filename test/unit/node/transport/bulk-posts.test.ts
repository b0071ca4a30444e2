/** Bulk lines over real sockets, beside a link that is a function call. */
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo, Socket } from 'node:net'
import tls from 'node:tls'
import { crc32 } from 'node:zlib'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { StreamFrame } from '../../../../node/frames.ts'
import { BulkPosts } from '../../../../node/transport/bulk/bulk-posts.ts'
import { BulkConnections } from '../../../../node/transport/bulk/connection.ts'
import type { Link } from '../../../../node/transport/transport.ts'
import { eventually } from '../../../support/wait.ts'

const MIB = 1024 * 1024
const NOISE = randomBytes(3 * MIB)
const ends: (() => unknown)[] = []
test.after.each(() => {
  for (const end of ends.splice(0)) end()
})

async function listen(onUpgrade: (...all: never[]) => unknown): Promise<string> {
  const server = createServer().on('upgrade', onUpgrade as () => void)
  ends.push(() => server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return `ws://127.0.0.1:${(server.address() as AddressInfo).port}`
}

/** The first member has dialled the link. */
async function pair(link: Partial<Link> = {}, delayMs = 0, scheme = 'ws') {
  const members = [1, 2].map((memberId) => ({ memberId, nodeKey: `${memberId}`, storageId: 's' }))
  const seen = { linkBytes: 0, sockets: [] as Socket[], sums: new Set<string>(), members }
  const url = await listen((request, socket: Socket) => {
    seen.sockets.push(socket)
    nodes[1]?.connections.take(request, socket, () => {})
  })
  const nodes: BulkPosts[] = members.map((self, at) => {
    const own = {
      carrier: 'direct',
      leastRttMs: 1,
      url: at === 0 ? url.replace('ws', scheme) : null,
      ...link,
    }
    const links = [{ ...own, hello: members[1 - at] } as unknown as Link]
    const send = (_: unknown, frames: readonly StreamFrame[]) => {
      for (const { body } of frames) seen.linkBytes += body.length
      setTimeout(() => frames.map((frame) => nodes[1 - at]?.receive(self, frame)), delayMs)
      return true
    }
    const node = new BulkPosts({ send, links: () => links, members: () => seen.members })
    node.handler = async ([head, ...rest]) => {
      // A buffer must not be used again while its handler runs.
      await new Promise((resolve) => setTimeout(resolve, 2))
      if (`${Buffer.from(head ?? [])}` === 'full') throw new Error('ENOSPC')
      seen.sums.add(`${Buffer.from(head ?? [])} ${crc32(Buffer.concat(rest))}`)
    }
    ends.push(() => node.close())
    return node
  })
  let count = 0
  /** Returns whether the post has gone around the link. */
  const post = async (from: number, size = 2 * MIB, head = `${++count}`): Promise<boolean> => {
    const body = NOISE.subarray(count, count + size)
    const before = seen.linkBytes
    await nodes[from]?.post(2 - from, [Buffer.from(head), body])
    assert.ok(seen.sums.has(`${head} ${crc32(body)}`), 'a receipt follows the very bytes')
    return seen.linkBytes - before < size
  }
  const opened = (from: number) => eventually('a line', () => post(from))
  return { nodes, seen, post, opened }
}

test('posts of either end move to a line, and arrive whole', async () => {
  const { post, opened } = await pair()
  for (const from of [0, 1]) {
    await opened(from)
    const sizes = [2 * MIB, 200_000, MIB + 1, 2 * MIB, 2 * MIB + 100, MIB]
    for (const _ of [1, 2]) await Promise.all(sizes.map((size) => post(from, size)))
    await opened(from)
    assert.not(await post(from, 1000), 'a small post stays on the link')
  }
})

test('a distant, punched or slow link keeps its posts', async () => {
  for (const [link, delayMs] of [
    [{ leastRttMs: 5 }, 0],
    [{ carrier: 'punched' }, 0],
    [{}, 30],
  ] as const) {
    const { post, seen } = await pair(link, delayMs)
    for (let count = 0; count < 4; count++) assert.not(await post(0, 200_000))
    assert.is(seen.sockets.length, 0)
  }
})

test('a link with TLS keeps its posts, whichever end sends', async () => {
  const { post, seen } = await pair({}, 0, 'wss')
  for (const from of [0, 1, 0, 1, 0, 1]) assert.not(await post(from))
  assert.is(seen.sockets.length, 0)
})

test('the posts of a broken line go over the link, and a refusal keeps its text', async () => {
  const { post, opened, seen } = await pair()
  await opened(0)
  const posts = [post(0), post(0)]
  seen.sockets[0]?.destroy()
  assert.equal(await Promise.all(posts), [false, false])
  await opened(1)
  assert.is(await post(1, MIB, 'full').catch(({ message }) => message), 'ENOSPC')
})

test('a line ends with its link, and takes nothing from a former member', async () => {
  const { nodes, post, opened, seen } = await pair()
  await opened(0)
  await opened(1)
  const [first, second] = seen.members
  const posting = post(0).catch(({ message }) => message)
  seen.members = [second] as typeof seen.members
  assert.is(await posting, 'only members may send posts')
  nodes[1]?.linkDown(first as (typeof seen.members)[number])
  await eventually('closed lines', () => seen.sockets.every(({ destroyed }) => destroyed))
})

test('neither end accepts one that knows only the ticket', async () => {
  const key = randomBytes(32)
  const failureOf = (opening: Promise<unknown>) => opening.then(() => null, String)
  const impostor = await listen((_, socket: Socket) => {
    socket.write('HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: x\r\n\r\n')
    const options = { isServer: true, pskCallback: () => randomBytes(32) }
    new tls.TLSSocket(socket, options).on('error', () => socket.destroy())
  })
  assert.ok(await failureOf(new BulkConnections().dial(impostor, key)))

  const accepting = new BulkConnections()
  const expected = failureOf(accepting.expect(key))
  let ticket: unknown
  const overheard = await listen((request: { headers: object }, socket: Socket) => {
    ticket ??= request.headers
    if (ticket === request.headers) return socket.destroy()
    accepting.take({ headers: ticket } as never, socket, () => assert.unreachable())
  })
  await failureOf(new BulkConnections().dial(overheard, key))
  assert.ok(await failureOf(new BulkConnections().dial(overheard, randomBytes(32))))
  assert.ok(await expected)
})

test.run()
