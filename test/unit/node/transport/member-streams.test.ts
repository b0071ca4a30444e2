// long
/** Streams between members: all bytes in order or an error, over links that delay, lose and end. */

import { createHash } from 'node:crypto'
import type { Duplex } from 'node:stream'
import { buffer, text } from 'node:stream/consumers'
import { finished } from 'node:stream/promises'
import { setImmediate as turn } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { StreamFrame } from '../../../../node/frames.ts'
import type { PeerIdentity } from '../../../../node/raft/types.ts'
import { Dice } from '../../../../node/testing/dice.ts'
import {
  MemberStreams,
  STREAMS_MAX,
  TUNNEL_PROTOCOL,
  WINDOW_BYTES,
} from '../../../../node/transport/member-streams.ts'
import { randomTopic } from '../../../../protocol/secure/topic.ts'
import { createNode, type LocalNode } from '../../../../server/node.ts'
import { within } from '../../../support/stand-in-cluster.ts'
import { temporaryDirectory } from '../../../support/storage/storage.ts'

const TOPIC = randomTopic()

const [N1, N2] = ['1', '2'].map((digit) => ({
  nodeKey: digit.repeat(64),
  storageId: digit.repeat(32),
})) as [PeerIdentity, PeerIdentity]

/** Connects two ends. A frame for which `carries` returns false is lost. */
function pair(carries: (frame: StreamFrame) => boolean = () => true) {
  const frames: StreamFrame[] = []
  const queue = { isFull: false }
  const end = (self: PeerIdentity, to: () => MemberStreams) =>
    new MemberStreams({
      send: (_peer, frame) => {
        if (queue.isFull) return false
        frames.push(frame)
        if (carries(frame)) setImmediate(() => to().receive(self, frame))
        return true
      },
      memberIdOf: (peer) => [N1, N2].indexOf(peer) + 1,
    })
  const n1: MemberStreams = end(N1, () => n2)
  const n2: MemberStreams = end(N2, () => n1)
  return { n1, n2, frames, queue }
}

function hashOf(bytes: Uint8Array): string {
  return createHash('sha256').update(bytes).digest('hex')
}

async function errorOf(call: Promise<unknown>): Promise<string> {
  return within(call.then(() => 'no error', String))
}

async function settle(): Promise<void> {
  for (let at = 0; at < 50; at++) await turn()
}

/** Both ends of a stream from n1 to n2. */
async function opened({ n1, n2 }: ReturnType<typeof pair>): Promise<[Duplex, Duplex]> {
  const far = new Promise<Duplex>((resolve) => n2.handle('x', resolve))
  return [await n1.connect(N2, 'x'), await far]
}

/** Builds a frame for the first stream of n1. */
function resetOf(reason: string, isOpener: boolean): StreamFrame {
  const body = new TextEncoder().encode(reason)
  return { type: 'stream', streamId: 1, isOpener, event: 'reset', at: 0, body }
}

const ANSWER = Buffer.alloc(300_000, 'an answer; ')

const streams = suite('streams between members')

streams('what one end writes the other reads, in both directions', async () => {
  const { n1, n2 } = pair()
  n2.handle('upper', async (stream, from) => {
    stream.end(`${from} says ${(await text(stream)).toUpperCase()}`)
  })
  const stream = await n1.connect(N2, 'upper')
  stream.write('hel')
  stream.end('lo')
  assert.is(await text(stream), '1 says HELLO')
})

streams('a reader that waits stops the writer, and goes on where it was', async () => {
  const { n1, n2, frames } = pair()
  let far: Duplex | null = null
  n2.handle('bulk', (stream) => {
    far = stream
  })
  const bytes = Buffer.alloc(5 * WINDOW_BYTES + 17, 'a part of a large file; ')
  const near = await n1.connect(N2, 'bulk')
  near.end(bytes)
  for (let at = 0; at < 100; at++) await turn()
  const sent = frames.reduce(
    (sum, { event, body }) => sum + (event === 'data' ? body.length : 0),
    0,
  )
  assert.is(sent, WINDOW_BYTES)
  assert.is(hashOf(await buffer(far as unknown as Duplex)), hashOf(bytes))
})

streams('slow readers get everything in both directions, and no reset is sent', async () => {
  for (let seed = 1; seed <= 40; seed++) {
    const dice = new Dice(seed)
    const link = pair()
    const ends = await opened(link)
    const written = ends.map(() => Buffer.alloc(dice.magnitude(1, 3_000_000) - 1, `${seed}; `))
    const read = ends.map(async (end, at) => {
      end.end(written[at])
      const hash = createHash('sha256')
      for await (const piece of end) {
        hash.update(piece)
        for (let turns = dice.below(4); turns > 0; turns--) await turn()
      }
      return hash.digest('hex')
    })
    assert.equal(await Promise.all(read), written.map(hashOf).reverse(), `seed ${seed}`)
    await settle()
    assert.not.ok(
      link.frames.some(({ event }) => event === 'reset'),
      `seed ${seed}`,
    )
  }
})

streams('a late `more` gets no answer', async () => {
  const link = pair()
  const [near, far] = await opened(link)
  near.end()
  far.resume().end(ANSWER)
  await settle()
  const before = link.frames.length
  link.n2.receive(N1, { ...resetOf('', true), event: 'more', at: 2 * WINDOW_BYTES })
  assert.is(link.frames.length, before)
})

streams('what has arrived behind both ends outlives a reset, and the link', async () => {
  const link = pair()
  const [near, far] = await opened(link)
  near.end()
  far.end(ANSWER)
  await settle()
  link.n1.receive(N2, resetOf('this stream has ended', false))
  link.n1.linkDown(N2)
  assert.is(hashOf(await buffer(near)), hashOf(ANSWER))
})

streams('a member may close as soon as it has written everything', async () => {
  for (const isOpener of [true, false]) {
    const link = pair()
    const [near, far] = await opened(link)
    const [writer, reader] = isOpener ? [near, far] : [far, near]
    writer.end(ANSWER, () => writer.destroy())
    await settle()
    const resets = link.frames.filter(({ event }) => event === 'reset')
    assert.is(resets.length, isOpener ? 1 : 0)
    if (!isOpener) link.n1.receive(N2, resetOf('the member has closed the stream', false))
    assert.is(hashOf(await buffer(reader)), hashOf(ANSWER))
    assert.is(reader.destroyed, true)
  }
})

streams('a write to a member that has closed is an error', async () => {
  for (const isOpener of [true, false]) {
    for (const bytesBefore of [0, 2 * WINDOW_BYTES]) {
      const [near, far] = await opened(pair())
      const [closer, writer] = isOpener ? [near, far] : [far, near]
      const failed = errorOf(finished(writer))
      writer.write(Buffer.alloc(bytesBefore))
      await settle()
      closer.end('bye', () => closer.destroy())
      await settle()
      writer.write('more')
      assert.match(await failed, /has closed the stream|stream has ended/)
    }
  }
})

streams('an abort is an error, before the end and behind it', async () => {
  for (const ends of [false, true]) {
    const [near, far] = await opened(pair())
    far.write(ANSWER)
    if (ends) far.end()
    await settle()
    far.destroy(ends ? new Error('the disk is full') : undefined)
    await settle()
    assert.match(await errorOf(buffer(near)), ends ? 'the disk is full' : 'has closed the stream')
  }
})

streams('a reset that found the queue of the link full is sent later', async () => {
  const link = pair()
  const [near, far] = await opened(link)
  far.write(ANSWER)
  link.queue.isFull = true
  far.write(ANSWER)
  await settle()
  link.queue.isFull = false
  assert.match(await errorOf(buffer(near)), 'this stream has ended')
})

streams(
  'a stream that has ended both ways is not open, even if its handler never reads',
  async () => {
    const { n1, n2 } = pair()
    n2.handle('x', (stream) => void stream.end('an answer'))
    for (let at = 0; at < 2 * STREAMS_MAX; at++) {
      const stream = await n1.connect(N2, 'x')
      assert.is(await text(stream.end()), 'an answer')
    }
  },
)

streams('a reader may wait for more bytes at once than the window has', async () => {
  const [near, far] = await opened(pair())
  far.write(Buffer.alloc(3 * WINDOW_BYTES))
  const read = new Promise<Buffer>((resolve) => {
    near.on('readable', () => {
      const bytes = near.read(2 * WINDOW_BYTES) as Buffer | null
      if (bytes !== null) resolve(bytes)
    })
  })
  assert.is((await within(read)).length, 2 * WINDOW_BYTES)
})

streams('a lost frame is an error at the reader, never a gap', async () => {
  for (let seed = 1; seed <= 200; seed++) {
    const dice = new Dice(seed)
    const lost = dice.between(1, 12)
    let count = 0
    const { n1, n2 } = pair(({ event }) => event !== 'data' || ++count !== lost)
    const read = new Promise<Buffer | Error>((resolve) => {
      n2.handle('bulk', (stream) => void buffer(stream).then(resolve, resolve))
    })
    const near = await n1.connect(N2, 'bulk')
    const pieces = Array.from({ length: dice.between(1, 12) }, (_, at) => Buffer.alloc(100, at))
    for (const piece of pieces) near.write(piece)
    near.end()
    const got = await read
    if (pieces.length < lost) assert.equal(got, Buffer.concat(pieces), `seed ${seed}`)
    else assert.match(String(got), 'a part of the data was lost', `seed ${seed}`)
  }
})

streams('both ends hear of a lost link, and of an end that gives up', async () => {
  const { n1, n2 } = pair()
  const far = new Promise<Duplex>((resolve) => n2.handle('x', resolve))
  const near = await n1.connect(N2, 'x')
  near.destroy(new Error('the disk is full'))
  assert.match(await errorOf(text(await far)), 'the disk is full')

  const second = await n1.connect(N2, 'x')
  n1.linkDown(N2)
  assert.match(await errorOf(text(second)), 'the link to the member was lost')
})

streams('a member opens so many streams, to protocols that have a handler', async () => {
  const { n1, n2 } = pair()
  assert.match(await errorOf(n1.connect(N2, 'y')), 'the member has no handler for "y"')
  n2.handle('y', () => {})
  for (let at = 0; at < STREAMS_MAX; at++) await n1.connect(N2, 'y')
  assert.match(await errorOf(n1.connect(N2, 'y')), `${STREAMS_MAX} streams are open already`)
})

streams('tunnels have a limit of their own, and leave room for other streams', async () => {
  const { n1, n2 } = pair()
  n2.handle(TUNNEL_PROTOCOL, () => {})
  n2.handle('y', (stream) => void stream.end('an answer'))
  for (let at = 0; at < 128; at++) await n1.connect(N2, TUNNEL_PROTOCOL)
  assert.match(await errorOf(n1.connect(N2, TUNNEL_PROTOCOL)), '128 streams are open already')
  assert.is(await text((await n1.connect(N2, 'y')).end()), 'an answer')
})

streams('a member that breaks the rules loses the stream', async () => {
  const { n1, n2 } = pair()
  const breaks = [
    { event: 'data', at: 1, body: new Uint8Array(1) },
    { event: 'data', at: 0, body: new Uint8Array(WINDOW_BYTES + 1) },
    { event: 'end', at: 1, body: new Uint8Array() },
  ] as const
  for (const [position, given] of breaks.entries()) {
    const far = new Promise<Duplex>((resolve) => n2.handle('z', resolve))
    await n1.connect(N2, 'z')
    n2.receive(N1, { type: 'stream', streamId: position + 1, isOpener: true, ...given })
    assert.match(await errorOf(text(await far)), /was lost|more than it may/)
  }
})

streams('frames in any order end a stream at worst', async () => {
  const events = ['open', 'accept', 'more', 'data', 'end', 'reset'] as const
  for (let seed = 1; seed <= 300; seed++) {
    const dice = new Dice(seed)
    const { n1, n2 } = pair()
    for (const end of [n1, n2]) end.handle('x', (stream) => stream.pipe(stream))
    for (let count = 0; count < 30; count++) {
      const frame = {
        type: 'stream',
        streamId: 100 + dice.below(3),
        isOpener: dice.chance(500_000),
      } as const
      const at = dice.pick([0, 1, WINDOW_BYTES, Number.MAX_SAFE_INTEGER])
      const body = new TextEncoder().encode(dice.pick(['', 'x', 'another text']))
      n2.receive(N1, { ...frame, event: dice.pick(events), at, body })
      if (dice.below(4) === 0) await turn()
    }
    const sound = await within(n1.connect(N2, 'x'))
    sound.end(`seed ${seed}`)
    assert.is(await within(text(sound)), `seed ${seed}`)
  }
})

streams('two programs send each other files over the link of their nodes', async () => {
  const options = { topic: TOPIC, expect: 2, listen: '127.0.0.1:0' }
  const alone = { dht: 'off', lan: false, local: false } as const
  const nodes: LocalNode[] = []
  try {
    for (const peers of [[], () => [nodes[0]?.url as string]]) {
      const given = { ...options, ...alone, data: temporaryDirectory() }
      const known = typeof peers === 'function' ? { peers: peers() } : {}
      nodes.push(await createNode({ ...given, ...known }, { log: false }))
    }
    const [n1, n2] = nodes as [LocalNode, LocalNode]
    await within(Promise.all([n1.ready(), n2.ready()]), 30_000)
    const bytes = Buffer.alloc(20_000_000, 'a large file; ')
    for (const node of nodes) node.handle('file', (stream) => void stream.end(bytes))
    for (const { memberId } of n1.members) {
      const stream = await n1.connect(memberId, 'file')
      stream.end()
      assert.is(hashOf(await buffer(stream)), hashOf(bytes), `from member ${memberId}`)
    }
    assert.match(await errorOf(n1.connect(9, 'file')), 'there is no member 9')
  } finally {
    for (const node of nodes) await node.stop()
  }
})

streams.run()
