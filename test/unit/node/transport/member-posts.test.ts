/** A post arrives whole, and its receipt tells the truth. */
import { randomBytes } from 'node:crypto'
import { setImmediate as turn } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { StreamFrame } from '../../../../node/frames.ts'
import { MemberPosts } from '../../../../node/transport/member-posts.ts'

const N1 = { memberId: 1, nodeKey: 'a', storageId: 'a' }
const N2 = { memberId: 2, nodeKey: 'b', storageId: 'b' }
const LARGE = randomBytes(200_000)

function linked({
  knownToN2 = [N1, N2],
  isLost = (_: number): boolean => false,
  refusedWrite = 0,
} = {}) {
  const writes = [] as (readonly StreamFrame[])[]
  const got = [] as Uint8Array[]
  const send = (to: object, frames: readonly StreamFrame[]) => {
    const isUp = writes.push(frames) !== refusedWrite
    for (const frame of frames.filter((_, at) => isUp && !isLost(at)))
      (to === N2 ? n2 : n1).receive(to === N2 ? N1 : N2, frame)
    return isUp
  }
  const n1 = new MemberPosts({ send, members: () => [N1, N2] })
  const n2 = new MemberPosts({ send, members: () => knownToN2 })
  n2.handler = async (post) => got.push(Buffer.concat(post))
  const post = (...pieces: Buffer[]) => n1.post(2, pieces).then(() => 'done', String)
  return { n1, n2, writes, got, post }
}

test('the posts of one turn share a write, and so do their receipts', async () => {
  const { post, writes, got } = linked()
  const head = Buffer.from('head')
  assert.equal(await Promise.all([post(head, LARGE), post(head)]), ['done', 'done'])
  assert.equal(got, [Buffer.concat([head, LARGE]), head])
  assert.is(writes.length, 2)
})

test('the sender learns why a post has failed', async () => {
  assert.match(await linked({ refusedWrite: 1 }).post(LARGE), 'cannot be reached')
  assert.match(await linked({ knownToN2: [N2] }).post(LARGE), 'only members')
  for (const lost of [0, 1]) {
    const { post, got } = linked({ isLost: (at) => at === lost })
    assert.match(await post(LARGE), 'was lost')
    assert.equal(got, [])
  }
  assert.match(await linked().post(Buffer.alloc(5e6)), 'but has 5000000')
  const { n2, post } = linked()
  n2.handler = () => assert.unreachable('ENOSPC') as never
  assert.match(await post(LARGE), 'ENOSPC')
})

test('a receipt outwaits a full queue', async () => {
  assert.is(await linked({ refusedWrite: 2 }).post(LARGE), 'done')
})

test('a lost link fails its posts, and their receipts never reach a later link', async () => {
  const { n1, n2, post, writes } = linked()
  n2.handler = async () => [n1.linkDown(N2), n2.linkDown(N1)]
  assert.match(await post(LARGE), 'link to the member was lost')
  await turn().then(turn)
  assert.is(writes.length, 1)
})

test.run()
